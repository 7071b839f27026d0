//go:build docker

package docker

import (
	"context"
	"fmt"
	"log"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// hold makes this binary an application of one process, which holds a lock until it is killed.
func hold(name string) {
	session, err := raftlock.NewSession(context.Background(), raftlock.WithTTL(2*time.Minute))
	if err == nil {
		_, err = session.Lock(context.Background(), name)
	}
	if err != nil {
		log.Fatal(err)
	}
	time.Sleep(time.Hour)
}

// The lock of a killed container is free long before its TTL ends.
func TestKilledHolder(t *testing.T) {
	const (
		process = "tests hold %s"
		run     = "raftlock run --ttl 2m %s -- sleep 1000"
	)
	s := newShell(t)
	s.needImage()
	s.startCluster()
	for i, c := range []struct{ name, holder, before string }{
		{"one process", process, ""},
		{"run", run, ""},
		{"one process, after the agent has restarted", process, "docker restart raftlock"},
		{"run, after the agent has restarted", run, "docker restart raftlock"},
		{"run, after the agent was killed", run, "docker kill raftlock; docker start raftlock"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := shell{t}
			job := fmt.Sprint("job", i)
			holder := s.run(application + "--detach my-app " + fmt.Sprintf(c.holder, job))
			s.await(heldToken, inAgent+"get "+job)
			if c.before != "" {
				s.run(c.before)
				s.await(`sessions: 1 here`, inAgent+"status")
			}
			s.await("process: +running", inAgent+"get "+job)
			s.run("docker kill " + holder)
			killed := time.Now()
			s.run(inAgent + "run --wait 20s " + job + " -- raftlock get " + job)
			t.Logf("the next job had ended after %v", time.Since(killed).Round(time.Millisecond))
		})
	}
}

// The kernel kills the background holder when the main script ends, so the lock stays for its TTL.
func TestHoldWarnsInTheMainScript(t *testing.T) {
	s := newShell(t)
	s.needImage()
	s.startCluster()
	t.Log(s.want(`.*raftlock run.*`, application+`my-app sh -ec 'raftlock hold job --pid $$; true'`))
}
