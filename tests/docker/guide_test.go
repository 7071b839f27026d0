//go:build docker

package docker

import (
	"os"
	"testing"
)

const (
	heldToken = `token: +(\d+)`
	// application starts a container beside the agent's, as the guide says.
	application = "docker run --volume raftlock-socket:/run/raftlock:ro --group-add 65532 --env RAFTLOCK_SOCKET=/run/raftlock/raftlock.sock --network none "
	// inAgent runs the CLI in the agent's container.
	inAgent = "docker exec raftlock raftlock "
)

func (s shell) startAgentCommand() string { return s.blocks("TestAgentInAContainer", 2)[0] }

// startCluster starts the guide's agent, founds its cluster, and takes a lock.
func (s shell) startCluster() {
	s.Helper()
	s.run(s.startAgentCommand())
	s.await("raftlock admin init", inAgent+"status")
	s.want("state: +held", s.blocks("TestAgentInAContainer", 2)[1])
}

func TestAgentOnTheHost(t *testing.T) {
	s := newShell(t)
	steps := s.blocks(t.Name(), 3)
	socketUnit, restart, startApplication := steps[0], steps[1], steps[2]

	s.run("mkdir /run/units/raftlock.socket.d")
	if err := os.WriteFile("/run/units/raftlock.socket.d/override.conf", []byte(socketUnit), 0o644); err != nil {
		t.Fatal(err)
	}
	s.run("systemctl daemon-reload") // as "systemctl edit" does
	s.run(restart)
	s.run(startApplication)
	s.run("docker exec --detach my-app raftlock run job -- sleep 1000")
	token := s.await(heldToken, "raftlock --socket /run/raftlock.sock get job")
	s.want(`\njob .* `+token+` `, "raftlock ls")
	s.want(`^/run/raftlock/raftlock.sock$`, "docker exec my-app find /run ! -type d")

	s.run(restart)
	s.await("with 1 hold ", "raftlock status")
	s.want(`token: +`+token+`\n`, "docker exec my-app raftlock get job")

	s.run("docker kill my-app; raftlock run --wait 15s job -- true") // half of the TTL
}

// A holder keeps its lock while the agent's container restarts, and while it is replaced.
func TestAgentInAContainer(t *testing.T) {
	s := newShell(t)
	s.needImage()
	s.startCluster()
	s.run(application + "--detach --name holder my-app raftlock run job -- sleep 1000")
	token := s.await(heldToken, inAgent+"get job")
	for _, restart := range []string{
		"docker restart raftlock",
		"docker stop raftlock; docker rm raftlock\n" + s.startAgentCommand(),
	} {
		s.run(restart)
		s.await("with 1 hold ", inAgent+"status")
		s.want(`token: +`+token+`\n`, "docker exec holder raftlock get job")
	}

	s.run("docker rm --force holder; systemctl restart docker")
	s.await("healthy: +yes", inAgent+"status")
}

func TestAgentsOnTheHostsNetwork(t *testing.T) {
	s := newShell(t)
	s.needImage()
	s.run(`docker run --rm raftlock key new | install -m 600 -o 65532 /dev/stdin /tmp/cluster.key
		for n in 1 2 3; do
			ip address add 10.0.0.$n dev lo
			docker run --detach --name host$n --network host --volume /tmp/cluster.key:/etc/raftlock/cluster.key:ro \
				--env RAFTLOCK_KEY_FILE=/etc/raftlock/cluster.key --env RAFTLOCK_NAME=host$n --env RAFTLOCK_BIND=10.0.0.$n \
				--env RAFTLOCK_JOIN=10.0.0.1,10.0.0.2,10.0.0.3 --env RAFTLOCK_EXPECT=3 raftlock
		done`)
	s.await("Its first voters: host1, host2, host3", "docker exec host1 raftlock admin init")
	s.run("docker exec host1 raftlock admin init --yes")
	s.await(`(?s)healthy: +yes.*3 voters, 3 there`, "docker exec host1 raftlock status")
	s.want("held by .* on host2", "docker exec host2 raftlock run job -- raftlock get job")
}
