package gossip

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func (c *crowd) ping(node string, at netip.AddrPort) bool {
	c.mu.Lock()
	c.pings++
	there := c.nodes[at.String()]
	c.mu.Unlock()
	if there != "" && (node == anyNode || node == there) {
		return true
	}
	time.Sleep(500 * time.Millisecond) // memberlist's timeout
	return false
}

func (a *crowdAgent) whereIsTheLeader() (Leader, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.leaderIs, a.leaderChanged
}

func (a *crowdAgent) setLeader(l Leader) {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.leaderChanged)
	a.leaderIs, a.leaderChanged = l, make(chan struct{})
}

// These are the longest times until an agent misses its leader, and until gossip misses a killed seed.
const heartbeatPause, failureDetection = 1200 * time.Millisecond, 12 * time.Second

// An outage is how the seeds stop.
type outage struct {
	killed bool // they do not say that they leave
	voters bool // the cluster has no leader without them
	drops  bool
}

func (o outage) String() string {
	return fmt.Sprintf("killed %t, voters %t, drops %t", o.killed, o.voters, o.drops)
}

func allOutages() (all []outage) {
	for i := range 8 {
		all = append(all, outage{i&1 != 0, i&2 != 0, i&4 != 0})
	}
	return all
}

// stopSeeds begins an outage. The result cancels the news of it that is still due.
func (c *crowd) stopSeeds(o outage) (cancel func()) {
	c.set(func() { clear(c.open); clear(c.nodes); c.drops = o.drops })
	var news []*time.Timer
	for _, a := range c.agents {
		missed := c.upTo(lagMin)
		if o.killed {
			missed += failureDetection
		}
		news = append(news, time.AfterFunc(missed, func() { a.sees(len(c.agents)) }))
		if o.voters {
			news = append(news, time.AfterFunc(c.upTo(heartbeatPause), func() { a.setLeader(LeaderUnreached) }))
		}
	}
	return func() {
		for _, timer := range news {
			timer.Stop()
		}
	}
}

// runSeeds makes the seeds members, and brings the pool to rest. The first agent leads, unless a seed does.
func (c *crowd) runSeeds(o outage, seeds []string) {
	c.set(func() {
		c.name = seeds
		for _, address := range seeds {
			c.nodes[address] = metadata{name: address}.node()
		}
	})
	for i, a := range c.agents {
		a.sees(len(c.agents)+len(seeds), seeds...)
		if a.setLeader(LeaderElsewhere); i == 0 && !o.voters {
			a.setLeader(LeaderHere)
			a.view.Store(withRaft(a.view.Load()))
		}
	}
	time.Sleep(40*time.Second + c.upTo(time.Second))
}

func withRaft(v *view) *view {
	with := *v
	with.runsRaft = true
	return &with
}

// The seeds stop in every way, and return with empty disks: at the same addresses, or behind their name at new ones.
func TestSurvivorsFindWipedSeeds(t *testing.T) {
	const second = time.Second
	downs := []time.Duration{0, second / 2, second, 2 * second, 5 * second, 11 * second, 14 * second, 25 * second, time.Minute, 2 * time.Minute}
	for _, survivors := range []int{1, 2, 3, 20, 90} {
		for _, expect := range []int{1, 3} {
			for _, moves := range []bool{false, true} {
				t.Run(fmt.Sprintf("%d survivors, expect %d, moved %t", survivors, expect, moves), func(t *testing.T) {
					if survivors > 3 {
						needs.Long(t)
					}
					seeds := []string{seedA, seedB, seedC}[:expect]
					targets, back := seeds, seeds
					if moves {
						targets, back = []string{seedName}, []string{"10.0.1.1:7946", "10.0.1.2:7946", "10.0.1.3:7946"}[:expect]
					}
					withCrowd(t, survivors, targets, seeds, func(t *testing.T, c *crowd) {
						var times []time.Duration
						for _, o := range allOutages() {
							for _, down := range downs {
								c.runSeeds(o, seeds)
								cancel := c.stopSeeds(o)
								time.Sleep(down)
								c.set(func() { c.name = back })
								found, founds := c.returnWiped(t, expect, back...)
								if cancel(); founds {
									t.Errorf("%v, back after %v: the seeds found a second cluster", o, down)
								}
								times = append(times, found)
							}
						}
						slices.Sort(times)
						t.Logf("joined after a median of %v, and at most %v", times[len(times)/2], times[len(times)-1])
					})
				})
			}
		}
	}
}

// A large pool needs a ping only for a seed that is back at its address before gossip has missed it.
func TestLargePoolFindsASeedThatIsBackAtOnce(t *testing.T) {
	seeds := []string{seedA}
	withCrowd(t, 200, seeds, seeds, func(t *testing.T, c *crowd) {
		for _, o := range allOutages() {
			c.runSeeds(o, seeds)
			cancel := c.stopSeeds(o)
			_, founds := c.returnWiped(t, 1, seeds...)
			if cancel(); founds {
				t.Errorf("%v: the seed founds a second cluster", o)
			}
		}
	})
}

// An address that has answered is dialled as seldom as ever. So the pool notices late that nobody is behind it,
// unless it loses its leader too.
func TestSurvivorsBehindOnlyAService(t *testing.T) {
	for _, survivors := range []int{2, 3, 20} {
		withCrowd(t, survivors, []string{serviceAddress}, nil, func(t *testing.T, c *crowd) {
			for _, o := range []outage{{voters: true}, {voters: false}} {
				for _, down := range []time.Duration{0, 10 * time.Second, 40 * time.Second} {
					const runs = 20
					lost := 0
					for range runs {
						c.answers(serviceAddress)
						c.runSeeds(o, nil)
						time.Sleep(20*time.Second + c.upTo(30*time.Second))
						cancel := c.stopSeeds(o)
						time.Sleep(down)
						_, founds := c.returnWiped(t, 3, serviceAddress)
						if cancel(); founds {
							lost++
						}
					}
					t.Logf("%d survivors, voters %t, back after %v: %d second clusters in %d runs", survivors, o.voters, down, lost, runs)
					if lost > 0 && (o.voters || down > 38*time.Second) {
						t.Error("want none")
					}
				}
			}
		})
	}
}

// The leader does not name the seed, which is back before gossip has missed it.
func TestSurvivorWithItsOwnTargetsPingsThem(t *testing.T) {
	seeds := []string{seedA}
	withCrowd(t, 1, seeds, seeds, func(t *testing.T, c *crowd) {
		v := *c.agents[0].view.Load()
		v.others, v.otherJoinLists = v.others+1, 1
		c.agents[0].view.Store(&v)
		if _, founds := c.returnWiped(t, 1, seeds...); founds {
			t.Error("the seed founds a second cluster")
		}
	})
}

func TestDialsOfADeadAddress(t *testing.T) {
	for _, n := range []int{1, 3, 20, 90} {
		for _, drops := range []bool{false, true} {
			withCrowd(t, n, []string{seedA}, nil, func(t *testing.T, c *crowd) {
				c.set(func() { c.drops = drops })
				dials, _ := c.during(5 * time.Minute)
				rate := float64(dials) / 300
				if t.Logf("%d agents, drops %t: %.1f dials a second", n, drops, rate); rate < 1 || rate > 10 {
					t.Error("want 1 to 10")
				}
			})
		}
	}
}

func TestOnlyTheLeaderPingsWhileAllIsWell(t *testing.T) {
	seeds := []string{seedA, seedB, seedC}
	withCrowd(t, 20, seeds, seeds, func(t *testing.T, c *crowd) {
		c.runSeeds(outage{}, seeds)
		for _, udp := range []string{"open", "blocked"} {
			c.set(func() { c.pings = 0 })
			dials, _ := c.during(time.Minute)
			c.set(func() {
				if most := map[string]int{"open": 3 * 61, "blocked": 6 * 61}[udp]; dials > 0 || c.pings > most {
					t.Errorf("UDP is %s: %d dials and %d pings in a minute", udp, dials, c.pings)
				}
				clear(c.nodes)
			})
		}
	})
}

// Of 90 agents, all but one have died with the seed, and that one still counts them.
func TestLastSurvivorDoesNotCountOnTheDead(t *testing.T) {
	withCrowd(t, 90, []string{seedA}, nil, func(t *testing.T, c *crowd) {
		c.shrink(1)
		c.agents[0].cut.Store(true)
		for range 24 {
			if _, founds := c.returnWiped(t, 1, seedA); founds {
				t.Fatal("the seed founds a second cluster")
			}
			time.Sleep(38 * time.Second) // until the address counts as down again
		}
	})
}

func TestForeignTargetIsNotWatched(t *testing.T) {
	joins(t, []string{seedA}, func(t *testing.T, s *story) {
		s.set(func() { s.strange[seedA] = true })
		s.pool.Publish("s", "c", true)
		s.see(seedB)
		time.Sleep(2 * time.Minute)
		s.dials()
		time.Sleep(5 * time.Minute)
		if n := len(s.dials()); n < 8 || n > 14 {
			t.Errorf("%d dials in five minutes", n)
		}
	})
}

// The watch relies on this behaviour of memberlist.
func TestPingTellsANewStartFromTheOld(t *testing.T) {
	needs.Slow(t)
	first := testConfig("seed", newIP())
	seed, survivor := run(t, first), run(t, testConfig("survivor", newIP()))
	node, address := seed.metadata().node(), seed.gossipAddress()
	eventually(t, "the seed's answer", func() bool { return survivor.ping(node, address) })
	seed.crash()
	if survivor.ping(anyNode, address) {
		t.Error("a dead agent answers")
	}
	again := testConfig("seed", first.Bind)
	again.Port = int(address.Port())
	run(t, again)
	eventually(t, "the new agent's answer", func() bool { return survivor.ping(anyNode, address) })
	if survivor.ping(node, address) {
		t.Error("the new agent answers for the old")
	}
}
