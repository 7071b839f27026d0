package sim

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// An application holds more locks than one command can name, or end. Its agent is restarted, and then the
// leader is gone. The application keeps every lock. When it is killed, all of them are free.
func TestStoryManyLocks(t *testing.T) {
	needs.Long(t)
	story(t, func(c *Cluster) {
		f := c.Forwarders[0]
		a := c.open(f, "a", 10*time.Second)
		handles := make([]*Handle, command.EndedMax+100)
		var taken sync.WaitGroup
		for worker := range 200 {
			taken.Go(func() {
				for i := worker; i < len(handles); i += 200 {
					handles[i] = c.lock(a, fmt.Sprint("many/", i))
				}
			})
		}
		taken.Wait()
		held := func(when string) {
			time.Sleep(12 * time.Second) // longer than the holder deadline without a renewal
			for _, h := range handles {
				if !h.Valid() {
					c.Fatal("%s: lost %s", when, h.Name)
				}
			}
		}
		f.Host.Crash()
		f.Host.Restart()
		held("after a restart of the agent")
		l := c.Leader()
		l.Host.Crash()
		held("after the death of the leader")
		l.Host.Restart()
		a.Kill()
		b := c.open(c.Forwarders[1], "b", 10*time.Second)
		for i := 0; i < len(handles); i += 1000 {
			c.lock(b, handles[i].Name)
		}
	}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
}
