package gossip

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
)

// wipedSeeds is the view and the disk of seeds that have lost their data. They see only each other, until a member of
// their old cluster joins one of them.
type wipedSeeds struct {
	mu      sync.Mutex // guards the rest
	members []membership.Member
	changed chan struct{}
	// found is when the first member joined them. founds is true once one of them has stored a list of first voters.
	found  time.Time
	founds bool
}

func (w *wipedSeeds) Members() []membership.Member {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.members)
}

func (w *wipedSeeds) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

func (*wipedSeeds) Load(string) ([]byte, error) { return nil, nil }

func (w *wipedSeeds) Save(string, []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.founds = true
	return nil
}

// joinTime is how long a join may take to reach the seed's view.
const joinTime = 500 * time.Millisecond

func (w *wipedSeeds) joined() {
	time.AfterFunc(joinTime, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.found.IsZero() {
			w.found = time.Now()
			w.members = append(w.members, membership.Member{Name: "old", ServerID: "old", Address: "old", ClusterID: "c"})
			close(w.changed)
			w.changed = make(chan struct{})
		}
	})
}

// noPeerPort is a membership.Asker that reaches nobody. Its messages are type parameters, because gossip and its
// tests do not import link.
type noPeerPort[Question, Answer any] struct{}

func (noPeerPort[Question, Answer]) Ask(context.Context, string, Question) (none Answer, _ error) {
	return none, errors.New("refused")
}

func withoutPeerPort[Q, A any](func(membership.Asker, context.Context, string, Q) (A, error)) noPeerPort[Q, A] {
	return noPeerPort[Q, A]{}
}

// returnWiped runs the real Bootstrap of expect wiped seeds for 5 s. Meanwhile the addresses lead to them.
func (c *crowd) returnWiped(t *testing.T, expect int, addresses ...string) (found time.Duration, founds bool) {
	w, began := &wipedSeeds{changed: make(chan struct{})}, time.Now()
	for i := range expect {
		name := fmt.Sprint("seed", i)
		w.members = append(w.members, membership.Member{Name: name, ServerID: name, Address: name})
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	var seeds sync.WaitGroup
	for _, m := range w.Members() {
		cfg := membership.DefaultConfig()
		cfg.Name, cfg.ServerID, cfg.Address, cfg.Expect = m.Name, m.ServerID, m.Address, expect
		cfg.View, cfg.Store, cfg.Ask = w, w, withoutPeerPort(membership.Asker.Ask)
		cfg.Log, cfg.Rand = slog.New(slog.DiscardHandler), rand.Reader
		b, err := membership.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		seeds.Go(func() { _, _ = b.Run(ctx) }) // it ends with ctx
	}
	c.set(func() {
		for _, address := range addresses {
			c.open[address], c.nodes[address] = w.joined, "wiped"
		}
	})
	seeds.Wait()
	c.set(func() { clear(c.open); clear(c.nodes) })
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.found.Sub(began) - joinTime, w.founds
}

// Without this, TestWipedSeedIsFound could pass although the seeds would never found a cluster.
func TestWipedSeedThatNobodyJoinsFoundsACluster(t *testing.T) {
	withCrowd(t, 0, nil, nil, func(t *testing.T, c *crowd) {
		for _, expect := range []int{1, 3} {
			if _, founds := c.returnWiped(t, expect); !founds {
				t.Errorf("with expect %d, nobody founds a cluster", expect)
			}
		}
	})
}

// The seeds stop, and come back with empty disks. They do so again and again, from at once to minutes later.
func TestWipedSeedIsFound(t *testing.T) {
	three := []string{seedA, seedB, seedC}
	const moved = "10.0.0.9:7946"
	for _, row := range []struct {
		name           string
		agents, expect int
		targets, seeds []string
		// before happens when the seeds have stopped. They come back at the addresses of back, if it has any.
		before func(*crowd)
		back   []string
	}{
		{name: "91 agents", agents: 91, expect: 1, targets: three[:1], seeds: three[:1]},
		{name: "91 agents, three targets", agents: 91, expect: 3, targets: three, seeds: three},
		{name: "1,000 agents", agents: 1000, expect: 1, targets: three[:1], seeds: three[:1]},
		{name: "5,000 agents", agents: 5000, expect: 1, targets: three[:1], seeds: three[:1]},
		{name: "a name", agents: 1000, expect: 3, targets: []string{seedName}, seeds: three},
		{name: "a Service", agents: 1000, expect: 3, targets: []string{serviceAddress}, back: []string{serviceAddress}},
		{name: "a name that has moved", agents: 1000, expect: 1, targets: []string{seedName}, seeds: three[:1],
			before: func(c *crowd) { c.set(func() { c.name = []string{moved} }) }, back: []string{moved}},
		{name: "a pool that has shrunk", agents: 1000, expect: 1, targets: three[:1], seeds: three[:1],
			before: func(c *crowd) { c.shrink(100) }},
	} {
		t.Run(row.name, func(t *testing.T) {
			withCrowd(t, row.agents, row.targets, row.seeds, func(t *testing.T, c *crowd) {
				if row.before != nil {
					row.before(c)
				}
				c.gossips()
				back := row.seeds
				if row.back != nil {
					back = row.back
				}
				var times []time.Duration
				for range 24 {
					found, founds := c.returnWiped(t, row.expect, back...)
					if founds {
						t.Errorf("%d s after they stopped, the seeds found a second cluster", 5*len(times))
					}
					times = append(times, found)
				}
				slices.Sort(times)
				t.Logf("joined after a median of %v, and at most %v", times[len(times)/2], times[len(times)-1])
			})
		})
	}
}

// Nine of ten agents have died, and the others still count them.
func TestWipedSeedIsFoundAfterMostAgentsDied(t *testing.T) {
	withCrowd(t, 1000, []string{serviceAddress}, nil, func(t *testing.T, c *crowd) {
		c.shrink(100)
		for _, a := range c.agents {
			a.cut.Store(true)
		}
		for range 24 {
			if _, founds := c.returnWiped(t, 1, serviceAddress); founds {
				t.Fatal("the seed founds a second cluster")
			}
		}
	})
}
