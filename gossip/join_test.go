package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A story tests one joiner on virtual time.
type story struct {
	pool   *Pool
	log    *journal
	mu     sync.Mutex
	names  map[string][]netip.Addr
	answer map[string]bool
	// strange has the addresses at which a foreign target answers.
	strange map[string]bool
	// off has the addresses at which a dial times out.
	off    []string
	dialed []string
	asked  int
	ours   []netip.Addr

	probesFail atomic.Bool
}

func (s *story) dial(address string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dialed = append(s.dialed, address)
	if slices.Contains(s.off, address) {
		s.mu.Unlock()
		time.Sleep(connectTimeout)
		s.mu.Lock()
	}
	if s.strange[address] {
		return fmt.Errorf("it has another key: %w", errForeign)
	}
	if !s.answer[address] {
		return errors.New("refused")
	}
	return nil
}

func (s *story) lookup(_ context.Context, host string) ([]netip.Addr, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	if len(s.names[host]) == 0 {
		return nil, errors.New("no such host")
	}
	return slices.Clone(s.names[host]), nil
}

func (s *story) sameCluster(_ context.Context, host netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.ours, host)
}

// set changes which addresses answer and which addresses the names have.
func (s *story) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// dials returns the addresses that were dialled since the last call.
func (s *story) dials() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	made := s.dialed
	s.dialed = nil
	return made
}

// see makes the pool see members that are alive at these addresses, besides itself.
func (s *story) see(addresses ...string) {
	var members []serf.Member
	for _, a := range addresses {
		ip := at(a)
		c := metadata{name: "m" + ip.Addr().String(), incarnation: 1, address: "10.0.0.1:7950", joinList: checksumOf(s.pool.cfg.Join)}
		members = append(members, serf.Member{Name: c.node(), Tags: c.tags(), Status: serf.StatusAlive, Addr: ip.Addr().AsSlice(), Port: ip.Port()})
	}
	s.pool.updateView(members, newInvalidTags(s.pool.log))
}

// joins runs a joiner with the default pauses in a test bubble.
func joins(t *testing.T, targets []string, tell func(*testing.T, *story)) {
	t.Helper()
	joinsFrom(t, defaultPort, targets, tell)
}

// joinsFrom is like joins, for an agent with another gossip port.
func joinsFrom(t *testing.T, port int, targets []string, tell func(*testing.T, *story)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &story{log: &journal{}, names: make(map[string][]netip.Addr), answer: make(map[string]bool), strange: make(map[string]bool)}
		c := DefaultConfig()
		c.Port = port
		c.Name, c.Incarnation, c.Bind, c.PeerAddress, c.Join, c.Log = "a", 42, "10.0.0.1", "10.0.0.1:7950", targets, s.log.logger()
		c.SameCluster, c.ErrForeign = s.sameCluster, errForeign
		var err error
		if s.pool, err = New(c); err != nil {
			t.Fatal(err)
		}
		s.pool.lookup, s.pool.probesFail = s.lookup, s.probesFail.Load
		ctx, cancel := context.WithCancel(t.Context())
		var work sync.WaitGroup
		defer work.Wait()
		defer cancel()
		work.Go(func() { newJoiner(s.pool, s.dial).run(ctx) })
		tell(t, s)
	})
}

// A port is normally changed on all hosts together. So a target without a port is
// dialled at this agent's own port.
func TestTargetWithoutAPortIsDialedAtOurs(t *testing.T) {
	joinsFrom(t, 31946, []string{"10.0.0.2", "10.0.0.3:7946"}, func(t *testing.T, s *story) {
		time.Sleep(time.Second)
		made := s.dials()
		slices.Sort(made)
		if got := slices.Compact(made); !slices.Equal(got, []string{"10.0.0.2:31946", "10.0.0.3:7946"}) {
			t.Errorf("dialed %v", got)
		}
		if s.log.count("level=WARN", "means port 31946") == 0 {
			t.Error("nobody is told which port was tried")
		}
	})
}

// The other agents of the cluster may have the usual port, although this agent has
// another one. It must find them there, but it must not join another cluster at that
// port.
func TestOwnClusterIsFoundAtTheUsualPort(t *testing.T) {
	joinsFrom(t, 31946, []string{"10.0.0.2", "10.0.0.3"}, func(t *testing.T, s *story) {
		s.set(func() { s.ours, s.answer["10.0.0.2:7946"] = []netip.Addr{netip.MustParseAddr("10.0.0.2")}, true })
		time.Sleep(time.Minute)
		made := s.dials()
		slices.Sort(made)
		if got := slices.Compact(made); !slices.Equal(got, []string{"10.0.0.2:31946", "10.0.0.2:7946", "10.0.0.3:31946"}) {
			t.Errorf("dialed %v", got)
		}
		s.see("10.0.0.2:7946")
		s.dials()
		time.Sleep(time.Minute)
		if made := s.dials(); slices.ContainsFunc(made, func(at string) bool { return strings.HasPrefix(at, "10.0.0.2") }) {
			t.Errorf("dialed %v although it is in view", made)
		}
	})
}

// Agents with the same address have different ports. A target without a port then means
// the agent at the usual port.
func TestAgentsOfOneAddress(t *testing.T) {
	joinsFrom(t, 31946, []string{"127.0.0.1"}, func(t *testing.T, s *story) {
		s.pool.mu.Lock()
		s.pool.self.gossip = netip.MustParseAddrPort("127.0.0.1:31946")
		s.pool.mu.Unlock()
		time.Sleep(time.Minute)
		if made := s.dials(); !slices.Contains(made, "127.0.0.1:7946") {
			t.Errorf("dialed %v", made)
		}
	})
}

func TestJoiningAloneIsQuickAndForEver(t *testing.T) {
	joins(t, []string{"10.0.0.2"}, func(t *testing.T, s *story) {
		time.Sleep(10 * time.Minute)
		n := len(s.dials())
		if n < 480 || n > 800 {
			t.Errorf("%d tries in ten minutes alone", n)
		}
		if warnings := s.log.count("level=WARN", "no --join address answers"); warnings < 8 || warnings > 10 {
			t.Errorf("%d warnings in ten minutes", warnings)
		}
		s.set(func() { s.answer["10.0.0.2:7946"] = true })
		time.Sleep(4 * time.Second)
		if len(s.dials()) == 0 {
			t.Error("not tried within the pause of one that is alone")
		}
	})
}

func TestTargetNotInViewIsTriedWithPatience(t *testing.T) {
	joins(t, []string{"10.0.0.2", "10.0.0.3"}, func(t *testing.T, s *story) {
		s.see("10.0.0.2:7946")
		time.Sleep(5 * time.Minute)
		s.dials()
		time.Sleep(30 * time.Minute)
		made := s.dials()
		if len(made) < 45 || len(made) > 85 || slices.Contains(made, "10.0.0.2:7946") {
			t.Errorf("%d tries in half an hour: %v", len(made), made)
		}
	})
}

func TestNamesAreResolvedAnew(t *testing.T) {
	joins(t, []string{"seed.example:17"}, func(t *testing.T, s *story) {
		time.Sleep(time.Minute)
		if made := s.dials(); len(made) != 0 {
			t.Errorf("a name without address led to %v", made)
		}
		s.set(func() { s.names["seed.example"] = []netip.Addr{netip.MustParseAddr("10.0.0.2")} })
		time.Sleep(4 * time.Second)
		if made := s.dials(); len(made) == 0 || made[0] != "10.0.0.2:17" {
			t.Errorf("the name's first address led to %v", made)
		}
		s.set(func() { s.names["seed.example"] = []netip.Addr{netip.MustParseAddr("::ffff:10.0.0.3")} })
		time.Sleep(4 * time.Second)
		if made := s.dials(); len(made) == 0 || made[len(made)-1] != "10.0.0.3:17" {
			t.Errorf("the name's second address led to %v", made)
		}
	})
}

func TestLostTargetIsMissedAtOnceAndChurnIsNot(t *testing.T) {
	joins(t, []string{"10.0.0.2", "seed.example"}, func(t *testing.T, s *story) {
		s.set(func() { s.names["seed.example"] = []netip.Addr{netip.MustParseAddr("10.0.0.3")} })
		s.see("10.0.0.2:7946", "10.0.0.3:7946")
		time.Sleep(2 * time.Minute)
		s.dials()
		s.set(func() { s.asked = 0 })
		for range 200 { // other agents appear and vanish
			s.see("10.0.0.2:7946", "10.0.0.3:7946", "10.0.0.4:7946")
			time.Sleep(50 * time.Millisecond)
			s.see("10.0.0.2:7946", "10.0.0.3:7946")
			time.Sleep(50 * time.Millisecond)
		}
		s.set(func() {
			if len(s.dialed) > 0 || s.asked > 3 {
				t.Errorf("20 s of churn led to %d look-ups and %v", s.asked, s.dialed)
			}
		})
		s.see("10.0.0.3:7946")
		time.Sleep(time.Second)
		if made := s.dials(); len(made) == 0 || made[0] != "10.0.0.2:7946" {
			t.Errorf("a lost target led to %v", made)
		}
	})
}

// A seed that restarts twice in a row may have lost its disk in between.
func TestTargetThatHasJustReturnedIsMissedAtOnce(t *testing.T) {
	joins(t, []string{"10.0.0.2"}, func(t *testing.T, s *story) {
		s.see("10.0.0.3:7946")
		time.Sleep(5 * time.Minute)
		for s.dials(); len(s.dials()) == 0; { // until the next long pause begins
			time.Sleep(time.Second)
		}
		s.see("10.0.0.2:7946", "10.0.0.3:7946")
		time.Sleep(5 * time.Second)
		s.see("10.0.0.3:7946")
		time.Sleep(time.Second)
		if len(s.dials()) == 0 {
			t.Error("the lost target was not dialled")
		}
	})
}

// A target that publishes another address than the one in the configuration never seems
// to be in view. It must be joined only as often as a target in view is checked.
func TestTargetBehindAnotherAddress(t *testing.T) {
	joins(t, []string{"10.0.0.2"}, func(t *testing.T, s *story) {
		s.set(func() { s.answer["10.0.0.2:7946"] = true })
		s.see("10.9.9.9:7946")
		time.Sleep(10 * time.Minute)
		if n := len(s.dials()); n < 14 || n > 28 {
			t.Errorf("%d joins in ten minutes", n)
		}
	})
}

// All pods have new addresses, and DNS still names the old ones. Only the Service's address works,
// from the moment at which Kubernetes has learned where the pods are.
func TestDeadAddressesHoldUpNoOtherTarget(t *testing.T) {
	dead := []string{"10.0.0.2:7946", "10.0.0.3:7946", "10.0.0.4:7946", "10.0.0.5:7946"}
	const service = "10.96.0.9:7946"
	joins(t, append([]string{service}, dead...), func(t *testing.T, s *story) {
		s.set(func() { s.off = dead })
		for range 20 {
			time.Sleep(1300 * time.Millisecond)
			if made := s.dials(); !slices.Contains(made, service) {
				t.Fatalf("in 1.3 s only %v were dialled", made)
			}
		}
	})
}

// A load balancer can connect two agents with each other, and three others with each other.
func TestLoadBalancerIsJoinedAgainSoon(t *testing.T) {
	joins(t, []string{"10.96.0.9"}, func(t *testing.T, s *story) {
		s.set(func() { s.answer["10.96.0.9:7946"] = true })
		s.see("10.0.0.2:7946")
		time.Sleep(5 * time.Second)
		if made := s.dials(); len(made) < 3 {
			t.Errorf("in 5 s only %v were dialled", made)
		}
	})
}

// An agent that is stopping still answers. It must be joined again when it is back.
func TestTargetThatIsStopping(t *testing.T) {
	joins(t, []string{"10.0.0.2"}, func(t *testing.T, s *story) {
		s.set(func() { s.answer["10.0.0.2:7946"] = true })
		time.Sleep(time.Minute)
		s.dials()
		time.Sleep(4 * time.Second)
		if len(s.dials()) == 0 {
			t.Error("not tried within the pause of one that is alone")
		}
	})
}

func TestSettling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &story{log: &journal{}}
		c := testConfig("a", "10.0.0.1")
		c.Log = s.log.logger()
		var err error
		if s.pool, err = New(c); err != nil {
			t.Fatal(err)
		}
		s.pool.self.gossip = at("10.0.0.1:7946")
		ctx, cancel := context.WithCancel(t.Context())
		var work sync.WaitGroup
		defer work.Wait()
		defer cancel()
		work.Go(func() { newExchanger(s.pool, s.dial).run(ctx) })
		wait := func(what string, want int) {
			t.Helper()
			time.Sleep(time.Hour)
			made := s.dials()
			if len(made) != want || slices.Contains(made, "10.0.0.1:7946") {
				t.Errorf("%s led to %v, want %d", what, made, want)
			}
		}
		wait("nobody", 0)
		s.see("10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946")
		wait("two others", len(exchangePauses))
		s.see("10.0.0.2:7946", "10.0.0.4:7946")
		wait("another", 0)
		s.see()
		wait("being alone", 0)
		s.see("10.0.0.2:7946")
		wait("being found again", len(exchangePauses))
		s.see()
		s.see("10.0.0.2:7946")
		time.Sleep(1500 * time.Millisecond)
		s.see()
		time.Sleep(time.Hour)
		if n := len(s.dials()); n > 1 {
			t.Errorf("%d exchanges with those who are gone", n)
		}
	})
}

// A cuttable is a transport whose connection to the others can be cut.
type cuttable struct {
	*transport
	cut *atomic.Bool
}

var errCut = errors.New("cut")

func (c *cuttable) WriteTo(b []byte, address string) (time.Time, error) {
	return c.WriteToAddress(b, memberlist.Address{Addr: address})
}

func (c *cuttable) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if c.cut.Load() {
		return time.Now(), nil
	}
	return c.transport.WriteToAddress(b, a)
}

func (c *cuttable) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return c.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
}

func (c *cuttable) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if c.cut.Load() {
		return nil, errCut
	}
	return c.transport.DialAddressTimeout(a, timeout)
}

// After a partition, agents must find each other again. There are two ways: by the join
// targets, or, if no target is alive, by Serf itself. Serf dials nodes that have
// failed, and to do so it splits their names.
func TestHealedPartition(t *testing.T) {
	needs.Slow(t)
	for name, withSeed := range map[string]bool{"by the seed": true, "by Serf": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var cut atomic.Bool
			var log journal
			cuttably := func(c Config) *runner {
				c.Log = log.logger()
				r := newRunner(t, c)
				tune := r.tune
				r.Pool.tune = func(c *serf.Config) {
					tune(c)
					c.MemberlistConfig.Transport = &cuttable{r.sockets, &cut}
					if withSeed {
						c.ReconnectInterval = time.Hour
					} else {
						// Otherwise late news of the failure would reach the agent that
						// it is about.
						c.MemberlistConfig.GossipToTheDeadTime = 50 * time.Millisecond
					}
				}
				r.start()
				return r
			}
			seed := cuttably(testConfig("a", newIP()))
			b := cuttably(testConfig("b", newIP(), seed.GossipAddress()))
			c := cuttably(testConfig("c", newIP(), seed.GossipAddress()))
			for _, r := range []*runner{b, c} {
				r.sees("a", "b", "c")
			}
			rest := []string{"a", "b", "c"}
			if !withSeed {
				seed.leave()
				rest = rest[1:]
				b.sees(rest...)
				c.sees(rest...)
			}
			cut.Store(true)
			b.sees("b")
			c.sees("c")
			if !withSeed { // wait until memberlist has forgotten them
				eventually(t, "Serf dialling those who failed", func() bool {
					return log.count("attempting reconnect to b") > 1 && log.count("attempting reconnect to c") > 1
				})
			}
			if !b.probesFail() {
				t.Error("b does not notice that its probes fail")
			}
			cut.Store(false)
			b.sees(rest...)
			c.sees(rest...)
			eventually(t, "b's probes succeeding", func() bool { return !b.probesFail() })
		})
	}
}
