package sim

import (
	"context"
	"sync"
	"testing"
	"time"
)

// pace is an application that locks and unlocks a lock in a loop.
type pace struct {
	c    *Cluster
	done chan struct{}

	mu      sync.Mutex // guards the rest
	last    time.Duration
	longest time.Duration
}

func (p *pace) turned() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.c.W.Now()
	p.longest, p.last = max(p.longest, now-p.last), now
}

// pause returns the longest time without a grant since the last call of pause.
func (p *pace) pause() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	longest := max(p.longest, p.c.W.Now()-p.last)
	p.longest = 0
	return longest
}

// One voter is down when the leader of an idle cluster stops. The leader hands over to a
// voter that runs, whichever voter is down.
func TestStoryHandOverBesideADeadVoter(t *testing.T) {
	for i := range 5 {
		story(t, func(c *Cluster) {
			leader, down := c.Leader(), c.Voters[i]
			if down == leader {
				return
			}
			a := c.open(c.Forwarders[0], "a", 10*time.Second)
			time.Sleep(5 * time.Second)
			down.Host.Crash()
			time.Sleep(500 * time.Millisecond)
			c.must("hand over", leader.Agent().HandOver(context.Background()))
			leader.Host.Crash()
			began := c.W.Now()
			c.lock(a, "x")
			if took := c.W.Now() - began; took > 500*time.Millisecond {
				t.Errorf("%s is down, the leader stops, and nobody is granted a lock for %v", down.Host.Name, took)
			}
		})
	}
}

// Agents are restarted one after another. The operator either waits until the last agent
// serves again, or does not wait. Meanwhile an application of another agent locks and
// unlocks all the time, and never has to wait longer than a moment.
func TestStoryPlannedRestarts(t *testing.T) {
	const most = 500 * time.Millisecond
	for _, v := range []struct {
		name  string
		apart time.Duration
	}{
		{"one after another", 2 * time.Second},
		{"the next one at once", 0},
	} {
		t.Run(v.name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				stop, cancel := context.WithCancel(context.Background())
				defer cancel()
				p := c.paced(c.open(c.Forwarders[0], "a", 10*time.Second), stop)
				time.Sleep(time.Second)
				p.pause()
				led := 0
				for range 2 * len(c.Voters) {
					// Every second restart is a restart of the leader.
					m := c.Voters[led%len(c.Voters)]
					if led++; led%2 == 0 {
						m = c.WaitLeader(10 * time.Second)
					}
					leads := c.Leader() == m
					if err := m.Agent().HandOver(stop); err != nil {
						c.Fatal("%s hands over: %v", m.Host.Name, err)
					}
					time.Sleep(500 * time.Millisecond) // the agent still says goodbye to the others
					m.Host.Crash()
					time.Sleep(200 * time.Millisecond)
					m.Host.Restart()
					time.Sleep(v.apart)
					if got := p.pause(); got > most {
						t.Errorf("%s restarts (it led: %v), and nobody is granted a lock for %v", m.Host.Name, leads, got)
					} else {
						t.Logf("%s restarts (it led: %v): %v", m.Host.Name, leads, got)
					}
				}
				cancel()
				<-p.done
			})
		})
	}
}

// The leader's process is killed again and again. The kernel of its host refuses connections
// then, so nobody waits for a heartbeat timeout, and an application of another agent hardly
// notices.
func TestStoryKilledLeader(t *testing.T) {
	const most = 500 * time.Millisecond
	story(t, func(c *Cluster) {
		stop, cancel := context.WithCancel(context.Background())
		defer cancel()
		p := c.paced(c.open(c.Forwarders[0], "a", 10*time.Second), stop)
		for range 2 * len(c.Voters) {
			time.Sleep(3 * time.Second) // until the voter that restarted has verified its log
			m := c.WaitLeader(10 * time.Second)
			term := m.Agent().Node().Term()
			p.pause()
			m.Host.Crash()
			next := c.WaitLeader(10 * time.Second)
			time.Sleep(most)
			if got, now := p.pause(), next.Agent().Node().Term(); got > most || now != term+1 {
				c.W.Fail("%s was killed in term %d, and nobody was granted a lock for %v, until term %d", m.Host.Name, term, got, now)
			}
			m.Host.Restart()
		}
		cancel()
		<-p.done
	})
}
