package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/serf/serf"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A crowd runs the real joiner of many agents on virtual time. The test plays gossip, DNS and the targets.
type crowd struct {
	random *rand.Rand
	agents []*crowdAgent

	mu sync.Mutex // guards the rest
	// name has the addresses of "seeds.example".
	name []string
	// open has what happens at the addresses that answer. All others refuse.
	open         map[string]func()
	dials, joins int
	// drops is true if the other addresses are silent instead.
	drops bool
	// nodes has the name of the node that answers pings at each address.
	nodes map[string]string
	pings int
}

type crowdAgent struct {
	*Pool
	stop func()
	cut  atomic.Bool // its probes fail

	mu            sync.Mutex // guards the rest
	leaderIs      Leader
	leaderChanged chan struct{}
}

const (
	seedA, seedB, seedC = "10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"
	serviceAddress      = "10.96.0.9:7946"
	seedName            = "seeds.example"
)

// withCrowd starts n agents that see each other and the seeds, and calls f when they are at rest.
func withCrowd(t *testing.T, n int, targets, seeds []string, f func(*testing.T, *crowd)) {
	t.Helper()
	if n >= 1000 {
		needs.Long(t)
	}
	synctest.Test(t, func(t *testing.T) {
		c := &crowd{random: rand.New(rand.NewPCG(uint64(n), 0)), name: seeds, open: make(map[string]func())}
		c.nodes = make(map[string]string)
		for _, address := range seeds {
			c.nodes[address] = metadata{name: address}.node()
		}
		var work sync.WaitGroup
		defer work.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range n {
			c.start(ctx, t, &work, targets).sees(n+len(seeds), seeds...)
		}
		time.Sleep(90 * time.Second)
		f(t, c)
	})
}

// start adds an agent, whose joiner starts within 30 s.
func (c *crowd) start(ctx context.Context, t *testing.T, work *sync.WaitGroup, targets []string) *crowdAgent {
	cfg := DefaultConfig()
	cfg.Name, cfg.Incarnation, cfg.Bind, cfg.PeerAddress = "a", c.random.Uint64(), "10.1.0.1", "10.1.0.1:7950"
	cfg.Join, cfg.Log = targets, slog.New(slog.DiscardHandler)
	a := &crowdAgent{leaderChanged: make(chan struct{})}
	cfg.Leader = a.whereIsTheLeader
	pool, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	a.Pool, pool.lookup, pool.probesFail, pool.ping = pool, c.lookup, a.cut.Load, c.ping
	ctx, a.stop = context.WithCancel(ctx)
	j, delay := newJoiner(pool, c.dial), c.upTo(30*time.Second)
	j.untried++ // a report would replace the view with one of Serf's members
	work.Go(func() {
		sleep.For(ctx, delay)
		j.run(ctx)
	})
	c.agents = append(c.agents, a)
	return a
}

func (c *crowd) upTo(d time.Duration) time.Duration { return time.Duration(c.random.Int64N(int64(d))) }

func (c *crowd) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *crowd) lookup(context.Context, string) (found []netip.Addr, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, address := range c.name {
		found = append(found, at(address).Addr())
	}
	return found, nil
}

func (c *crowd) dial(address string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dials++
	joined := c.open[address]
	if joined == nil && c.drops { // no packet is sent again meanwhile, which is worse than TCP
		c.mu.Unlock()
		time.Sleep(connectTimeout)
		c.mu.Lock()
		return os.ErrDeadlineExceeded
	}
	if joined == nil {
		return syscall.ECONNREFUSED
	}
	c.joins++
	joined()
	return nil
}

func (c *crowd) answers(addresses ...string) {
	c.set(func() {
		for _, address := range addresses {
			c.open[address] = func() {}
		}
	})
}

// during counts the dials of the next d, and those of them that were answered.
func (c *crowd) during(d time.Duration) (dials, joins int) {
	c.set(func() { c.dials, c.joins = 0, 0 })
	time.Sleep(d)
	c.set(func() { dials, joins = c.dials, c.joins })
	return dials, joins
}

// sees gives the agent a view with that many living agents, among them the seeds.
func (a *crowdAgent) sees(living int, seeds ...string) {
	v := &view{others: living - 1, reachable: make(map[netip.AddrPort]bool), changed: make(chan struct{})}
	for _, address := range seeds {
		v.reachable[at(address)] = true
		v.all = append(v.all, Member{Name: address, GossipAddress: address, Alive: true})
	}
	close(a.view.Swap(v).changed)
}

// The time that news needs to reach an agent's view. It is a guess.
const lagMin, lagMax = 500 * time.Millisecond, 3 * time.Second

// gossips tells all agents that these are now the living seeds.
func (c *crowd) gossips(seeds ...string) {
	lags := rand.New(rand.NewPCG(1, 1)) // the same each time, so that news does not overtake news
	for _, a := range c.agents {
		living := len(c.agents) + len(seeds)
		time.AfterFunc(lagMin+time.Duration(lags.Int64N(int64(lagMax-lagMin))), func() { a.sees(living, seeds...) })
	}
}

// shrink stops all agents but n, and tells nobody.
func (c *crowd) shrink(n int) {
	for _, a := range c.agents[n:] {
		a.stop()
	}
	c.agents = c.agents[:n]
}

func TestJoinsBehindAService(t *testing.T) {
	for _, row := range []struct {
		agents      int
		least, most float64
	}{{30, 0.9, 1.1}, {90, 2.7, 3.3}, {91, 5, 10}, {1000, 5, 10}, {5000, 5, 10}} {
		t.Run(fmt.Sprint(row.agents), func(t *testing.T) {
			withCrowd(t, row.agents, []string{serviceAddress}, nil, func(t *testing.T, c *crowd) {
				c.answers(serviceAddress)
				time.Sleep(time.Minute) // each agent has learned that it is up
				_, joins := c.during(2 * time.Minute)
				rate := float64(joins) / 120
				if t.Logf("%.1f joins a second", rate); rate < row.least || rate > row.most {
					t.Errorf("want %v to %v", row.least, row.most)
				}
			})
		})
	}
}

func TestJoinsWhenASeedRestarts(t *testing.T) {
	for _, n := range []int{1000, 5000} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			withCrowd(t, n, []string{seedName}, []string{seedA, seedB, seedC}, func(t *testing.T, c *crowd) {
				if dials, _ := c.during(30 * time.Second); dials > 0 {
					t.Errorf("%d dials while all seeds are members", dials)
				}
				for _, down := range []time.Duration{2 * time.Second, time.Minute} {
					c.set(func() { clear(c.open) })
					c.gossips(seedB, seedC)
					dials, _ := c.during(down)
					c.answers(seedA)
					c.gossips(seedA, seedB, seedC)
					_, joins := c.during(10 * time.Second)
					t.Logf("down for %v: %d dials meanwhile, and %d joins afterwards", down, dials, joins)
					if joins > 50 || down == time.Minute && (dials < 5*60 || dials > 10*60) {
						t.Error("want 5 to 10 dials a second, and at most 50 joins")
					}
				}
			})
		})
	}
}

// A seed may be back before most agents have learned that it was gone.
func TestLostTargetOfALargePoolIsMissedAtOnce(t *testing.T) {
	withCrowd(t, 1000, []string{seedA}, []string{seedA}, func(t *testing.T, c *crowd) {
		for _, a := range c.agents {
			a.sees(1000)
		}
		if dials, _ := c.during(650 * time.Millisecond); dials < 12 || dials > 35 {
			t.Errorf("%d dials", dials)
		}
	})
}

// After a long partition, the half without the seed must dial it. Its members are fewer than they were.
func TestPoolThatHasShrunkKeepsDialling(t *testing.T) {
	for _, left := range []int{500, 100, 3, 1} {
		t.Run(fmt.Sprint(left), func(t *testing.T) {
			withCrowd(t, 1000, []string{seedA}, nil, func(t *testing.T, c *crowd) {
				c.shrink(left)
				for _, a := range c.agents {
					a.sees(left)
				}
				want := left
				if left > smallPoolMax {
					want = 5 * 38
				}
				if dials, _ := c.during(38 * time.Second); dials < want {
					t.Errorf("%d dials in 38 s, want at least %d", dials, want)
				}
			})
		})
	}
}

// inLargePool runs f when one agent, which belongs to a cluster, has seen 5,000 others for two minutes.
func inLargePool(t *testing.T, f func(*testing.T, *story)) {
	needs.Long(t)
	joins(t, []string{seedA}, func(t *testing.T, s *story) {
		s.pool.Publish("s", "c", true)
		s.see(manyAddresses(5000)...)
		time.Sleep(2 * time.Minute)
		s.dials()
		f(t, s)
	})
}

func manyAddresses(n int) (addresses []string) {
	for i := range n {
		addresses = append(addresses, fmt.Sprintf("10.1.%d.%d:7946", i/250, 1+i%250))
	}
	return addresses
}

func TestWhoDialsOutOfTurn(t *testing.T) {
	for name, row := range map[string]struct {
		change      func(*story)
		least, most int
	}{
		"not a forwarder":              {func(*story) {}, 0, 3},
		"not one that is starting":     {func(s *story) { s.pool.Publish("", "c", false) }, 0, 3},
		"an agent without a cluster":   {func(s *story) { s.pool.Publish("s", "", true) }, 8, 14},
		"an agent whose probes fail":   {func(s *story) { s.probesFail.Store(true) }, 8, 14},
		"a voter or a standby":         {func(s *story) { s.pool.Publish("s", "c", false) }, 8, 14},
		"one of three that still live": {func(s *story) { s.seeDead(manyAddresses(5000)[2:]...) }, 308, 314},
	} {
		t.Run(name, func(t *testing.T) {
			inLargePool(t, func(t *testing.T, s *story) {
				row.change(s)
				time.Sleep(5 * time.Minute)
				if n := len(s.dials()); n < row.least || n > row.most {
					t.Errorf("%d dials in five minutes, want %d to %d", n, row.least, row.most)
				}
			})
		})
	}
}

// seeDead makes the pool see the members at these addresses as failed.
func (s *story) seeDead(addresses ...string) {
	dead := make(map[netip.AddrPort]bool)
	for _, address := range addresses {
		dead[at(address)] = true
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	for i, m := range s.pool.seen {
		s.pool.seen[i].alive = !dead[m.gossip]
	}
	s.pool.updateViewLocked()
}

// Agents with other targets do not dial this one, so a wiped seed that few agents name would not be found in time.
func TestOnlyAgentsWithTheSameTargetsShareTurns(t *testing.T) {
	const pool, minutes = 300, 30
	for _, row := range []struct {
		same        int
		others      uint32  // their checksum
		least, most float64 // dials a second, by all with the same targets
	}{{30, checksumOf([]string{seedB, seedC}), 0.8, 1.2}, {100, checksumOf([]string{seedB, seedC}), 5, 10}} {
		joins(t, []string{seedA, seedB}, func(t *testing.T, s *story) {
			var members []serf.Member
			for i, address := range manyAddresses(pool - 1) {
				c := metadata{name: fmt.Sprint("m", i), incarnation: 1, address: "10.0.0.1:7950", clusterID: "c"}
				c.joinList = row.others
				if i+1 < row.same {
					c.joinList = checksumOf([]string{seedB, seedA})
				}
				ip := at(address)
				members = append(members,
					serf.Member{Name: c.node(), Tags: c.tags(), Status: serf.StatusAlive, Addr: ip.Addr().AsSlice(), Port: ip.Port()})
			}
			s.pool.updateView(members, newInvalidTags(s.pool.log))
			time.Sleep(2 * time.Minute)
			s.dials()
			time.Sleep(minutes * time.Minute)
			rate := float64(len(s.dials())*row.same) / 2 / (minutes * 60)
			if rate < row.least || rate > row.most {
				t.Errorf("%d agents dial a target %.1f times a second, want %v to %v", row.same, rate, row.least, row.most)
			}
		})
	}
}

func TestFirstJoinOfALargePoolIsNotDelayed(t *testing.T) {
	joins(t, []string{seedA, serviceAddress}, func(t *testing.T, s *story) {
		s.pool.Publish("s", "c", true)
		s.see(manyAddresses(5000)...)
		time.Sleep(2 * headStart)
		if made := s.dials(); !slices.Contains(made, seedA) || !slices.Contains(made, serviceAddress) {
			t.Errorf("dialled %v", made)
		}
	})
}

func TestForeignTargetOfALargePoolStaysInTheStatus(t *testing.T) {
	inLargePool(t, func(t *testing.T, s *story) {
		s.set(func() { s.strange[seedA] = true })
		for len(s.dials()) == 0 {
			time.Sleep(time.Minute)
		}
		for minute := range 10 {
			time.Sleep(time.Minute)
			if found, _ := s.pool.ForeignTargets(); len(found) != 1 {
				t.Fatalf("after %d minutes, the foreign targets are %v", minute+1, found)
			}
		}
	})
}

// They are as many as in a pool of their own.
func TestLostTargetThatFewNameIsMissedAtOnce(t *testing.T) {
	withCrowd(t, 100, []string{seedA}, []string{seedA}, func(t *testing.T, c *crowd) {
		for _, a := range c.agents {
			close(a.view.Swap(&view{others: 4999, otherJoinLists: 4900, changed: make(chan struct{})}).changed)
		}
		if dials, _ := c.during(650 * time.Millisecond); dials < 12 || dials > 35 {
			t.Errorf("%d dials", dials)
		}
	})
}

// Another agent's turn has found it, and gossip has told this one.
func TestTargetOfALargePoolIsNotSilentOnceItIsAMember(t *testing.T) {
	inLargePool(t, func(t *testing.T, s *story) {
		s.pool.silent.note(s.pool.targets[0], os.ErrDeadlineExceeded)
		s.see(append(manyAddresses(5000), seedA)...)
		time.Sleep(38 * time.Second)
		if silent := s.pool.SilentTargets(); len(silent) > 0 {
			t.Errorf("the silent targets are %v", silent)
		}
	})
}
