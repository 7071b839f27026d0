//go:build docker

package docker

import (
	"strings"
	"testing"
)

func TestCompose(t *testing.T) {
	const (
		released    = "docker compose -f deploy/docker/compose.yaml "
		inForwarder = "docker compose exec -T forwarder raftlock "
		fiveVoters  = `(?s)healthy: +yes.*5 voters, 5 there`
		leaderName  = `leader: +(voter\d)`
	)
	s := newShell(t)
	steps := s.blocks(t.Name(), 2)
	start, remove := steps[0], steps[1]

	s.run("docker image rm --force raftlock")
	if out := s.run(start); strings.Contains(out, "Pulling") {
		t.Errorf("Compose asked a registry for the image:\n%s", out)
	}
	s.await(fiveVoters, inForwarder+"status")
	s.want(`keys: +[0-9a-f]{8}`, inForwarder+"status")
	s.want("^0$", "docker wait raftlock-app-1")
	s.want("held by uid:1000", "docker compose logs app")
	token := s.want(`(\d+)$`, inForwarder+"acquire kept --owner test --ttl 10m")
	wantKept := func() { s.Helper(); s.await(`token: +`+token+`\n`, inForwarder+"get kept") }

	t.Log("the leader is killed")
	leader := s.want(leaderName, inForwarder+"status")
	s.run("docker compose kill " + leader)
	s.run(inForwarder + "run --wait 1m other -- raftlock get other")
	if s.await(leaderName, inForwarder+"status") == leader {
		t.Errorf("%s still leads", leader)
	}
	wantKept()
	s.run("docker compose start " + leader)
	s.await(fiveVoters, inForwarder+"status")

	t.Log("down, and up with the file in deploy/docker")
	s.run("docker compose down")
	s.run(released + "up --build --detach")
	s.await(fiveVoters, released+"exec -T forwarder raftlock status")
	wantKept()

	s.run(remove)
	s.want("^$", "docker ps --all --quiet; docker volume ls --quiet --filter label=com.docker.compose.project")
}
