package sim

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// farTrip is the round trip between any two hosts in these stories.
const farTrip = 30 * time.Millisecond

// farMedian returns the median time of an operation that 16 clients repeat, spread over the hosts that
// do not lead. client prepares one client. Its operation returns what to do afterwards, or nil.
func (c *Cluster) farMedian(client func(m *Member, name string) (operation func() (after func()))) time.Duration {
	c.W.Net.SetDelay(farTrip/2, farTrip/2)
	time.Sleep(10 * time.Second) // the leader measures the distance
	hosts := append(c.votersBut(c.Leader()), c.Forwarders...)
	var mu sync.Mutex
	var took []time.Duration
	var operations []func() func()
	for i := range 16 {
		operations = append(operations, client(hosts[i%len(hosts)], fmt.Sprint("client", i)))
	}
	var clients sync.WaitGroup
	for i, operation := range operations {
		rng := c.W.Rand(fmt.Sprint("pauses/", i))
		clients.Go(func() {
			for range 20 {
				time.Sleep(time.Duration(rng.Int64N(int64(farTrip))))
				began := time.Now()
				after := operation()
				mu.Lock()
				took = append(took, time.Since(began))
				mu.Unlock()
				if after != nil {
					after()
				}
			}
		})
	}
	clients.Wait()
	c.W.tb.Logf("p50 %v, p99 %v", quantile(took, 50), quantile(took, 99))
	return quantile(took, 50)
}

// A read takes two round trips: one to the leader, and one for its confirm. It does not wait for those
// of other reads.
func TestStoryFarReads(t *testing.T) {
	story(t, func(c *Cluster) {
		median := c.farMedian(func(m *Member, name string) func() func() {
			return func() func() {
				if err := c.Get(context.Background(), m, name); err != nil {
					t.Error(err)
				}
				return nil
			}
		})
		if median > 2*farTrip+farTrip/5 {
			c.Fatal("a read takes %v", median)
		}
	})
}

// The same for an acquire, whose second round trip is its commit.
func TestStoryFarAcquires(t *testing.T) {
	story(t, func(c *Cluster) {
		median := c.farMedian(func(m *Member, name string) func() func() {
			a := c.open(m, name, 10*time.Second)
			return func() func() {
				h, err := a.Lock(context.Background(), name)
				if err != nil {
					t.Error(err)
					return nil
				}
				return func() { _ = h.Unlock(context.Background()) }
			}
		})
		if median > 2*farTrip+farTrip/3 {
			c.Fatal("an acquire takes %v", median)
		}
	})
}

// The same for a plain acquire, which enters the log as another kind before cluster version 5.
func TestStoryFarPlainAcquires(t *testing.T) {
	for name, old := range map[string]uint32{"version 4": 4, "newest version": 0} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				median := c.farMedian(func(m *Member, name string) func() func() {
					plain := c.plainAPI(m)
					return func() func() {
						request := plainFor(name, time.Minute, 0)
						request.Lock = name
						r, err := plain.Acquire(context.Background(), request)
						if err != nil {
							t.Error(err)
							return nil
						}
						return func() {
							_, _ = plain.Release(context.Background(), &api.ReleaseRequest{Lock: name, Token: r.GetLock().GetToken()})
						}
					}
				})
				if version := c.version(); median > 2*farTrip+farTrip/3 || version != cmp.Or(old, command.VersionNewest) {
					c.Fatal("at version %d, an acquire takes %v", version, median)
				}
			}, func(cfg *ClusterConfig) { cfg.Old = old })
		})
	}
}
