package gossip

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/shortage"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// unreachableWarningInterval is the interval between warnings that no target can be joined.
	unreachableWarningInterval = time.Minute
	// headStart staggers the first attempts to join each target. One successful join usually
	// reveals all other targets, which then need not be dialled.
	headStart = 50 * time.Millisecond
	// askAgainAfter is the pause before a new foreign target is dialled a second time. An agent that is stopping
	// hangs up during the handshake just like one without a key, but it does so only once.
	askAgainAfter = 100 * time.Millisecond
)

// joiner keeps this agent connected to its join targets while the agent runs. Serf alone does not:
// it forgets a node after a day without contact, forgets all nodes on restart, and dials only
// addresses that it has seen before.
//
// Each target has its own goroutines and backoff. A DNS cache may name dead addresses for half a
// minute, and dialling those must not hold up a target that works.
type joiner struct {
	pool *Pool
	// dial joins the agent at one ip:port.
	dial      func(address string) error
	addresses knownAddresses

	mu             sync.Mutex // guards the rest
	untried        int        // targets whose first attempt has not ended
	unreachable    rate.Sometimes
	foreignTargets foreignTargets
}

// targetAddresses has a join target's resolved addresses, split by whether a live member is there.
type targetAddresses struct {
	missing, inView []netip.AddrPort
}

func newJoiner(p *Pool, dial func(string) error) *joiner {
	return &joiner{pool: p, dial: dial, untried: len(p.targets), unreachable: rate.Sometimes{Interval: unreachableWarningInterval},
		addresses:      knownAddresses{of: make(map[target]lookedUp)},
		foreignTargets: foreignTargets{log: p.log, known: make(map[netip.AddrPort]foreignTarget)}}
}

func (j *joiner) run(ctx context.Context) {
	// Randomize order and delays, seeded by the random incarnation, so that agents do not all dial
	// one target at once after an outage.
	seeds := rand.New(rand.NewPCG(j.pool.cfg.Incarnation, 0))
	var work sync.WaitGroup
	defer work.Wait()
	for place, i := range seeds.Perm(len(j.pool.targets)) {
		seed, t := seeds.Uint64(), j.pool.targets[i]
		work.Go(func() {
			sleep.For(ctx, time.Duration(place)*headStart)
			j.follow(ctx, t, rand.New(rand.NewPCG(seed, 0)))
		})
		work.Go(func() { j.takeTurns(ctx, t, rand.New(rand.NewPCG(seed, 1))) })
		work.Go(func() { j.watch(ctx, t, rand.New(rand.NewPCG(seed, 2))) })
	}
}

// follow joins one target whenever it is not a live member, until ctx ends.
//
// Behind NAT or a load balancer, such as a Kubernetes Service, a target may answer but never appear
// as a member. It is retried with the same backoff as after a failure: the first answers may have
// come from this agent itself, or from only a part of the cluster.
//
// In a large pool, follow leaves most dials to takeTurns. Its timers still run, so it dials as usual as soon as the
// pool shrinks.
func (j *joiner) follow(ctx context.Context, t target, random *rand.Rand) {
	cfg := j.pool.cfg
	var pause time.Duration
	var lost bool
	for first := true; ctx.Err() == nil; first = false {
		l, unresolved := j.resolveTarget(ctx, t)
		var failed error
		if first || len(l.missing) == 0 || j.dialsOutOfTurn(l, lost, random) {
			failed = j.attempt(ctx, t, l, unresolved, random)
		}
		if ctx.Err() != nil {
			return
		}
		j.report(first, cmp.Or(unresolved, failed))

		wait := cfg.JoinCheck
		if unresolved == nil && !j.anyOutOfView(l.missing) {
			pause = 0
		} else {
			longest := cfg.JoinRetryMax
			if j.alone() {
				longest = cfg.JoinRetryAlone
			}
			pause = min(max(2*pause, cfg.JoinRetryMin), longest)
			wait = pause
		}
		if lost = j.waitForLoss(ctx, jitter(random, wait), l); lost {
			// Rate-limit joins in case members keep flapping.
			pause = 0
			sleep.For(ctx, jitter(random, cfg.JoinRetryMin))
		}
	}
}

// attempt joins a target's missing addresses, records the result, and returns the last error. unresolved is the
// error of the lookup.
func (j *joiner) attempt(ctx context.Context, t target, l targetAddresses, unresolved error, random *rand.Rand) error {
	silence, failed := j.joinMissing(ctx, t, l.missing, random)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if lookupIsSilent(unresolved) {
		silence = unresolved
	}
	j.pool.silent.note(t, silence)
	j.pool.joinErrors.Store(t, failed)
	return failed
}

// resolveTarget resolves a join target, and checks which of its addresses belong to live members.
func (j *joiner) resolveTarget(ctx context.Context, t target) (l targetAddresses, err error) {
	found, err := j.pool.resolve(ctx, t.host)
	v, own := j.pool.view.Load(), j.pool.gossipAddress()
	for _, ip := range found {
		at := netip.AddrPortFrom(ip, j.pool.cfg.portOf(t))
		if usual := netip.AddrPortFrom(ip, defaultPort); t.port == 0 && (v.reachable[usual] || at == own && ip.IsLoopback()) {
			// Use the default port if a member is already there. Also use it if a loopback target
			// would be this agent itself: the target must mean another local agent, on another
			// port.
			at = usual
		}
		switch {
		case at == own:
		case v.reachable[at]:
			l.inView = append(l.inView, at)
		default:
			l.missing = append(l.missing, at)
		}
	}
	j.addresses.resolved(t, l, err)
	return l, err
}

// joinMissing joins addresses of t in random order and returns the last error. silence is the last
// error of an address that gave no answer at all.
func (j *joiner) joinMissing(ctx context.Context, t target, missing []netip.AddrPort, random *rand.Rand) (silence, err error) {
	random.Shuffle(len(missing), func(a, b int) { missing[a], missing[b] = missing[b], missing[a] })
	for _, at := range missing {
		if ctx.Err() != nil || j.pool.view.Load().reachable[at] {
			continue // cancelled, or an earlier join has revealed this member
		}
		failed := j.join(ctx, t, at)
		isForeign := j.pool.isForeign(failed)
		if failed != nil && !isForeign && j.mayTryDefaultPort(ctx, at) {
			failed = j.dial(netip.AddrPortFrom(at.Addr(), defaultPort).String())
		}
		j.addresses.dialled(t, at, j.isAnswer(failed))
		if failed != nil {
			j.pool.log.Debug("join target does not answer", slog.String(key.Address, at.String()), slog.Any(key.Error, failed))
			err = &joinError{at, failed}
		}
		if !isForeign && joinIsSilent(at, failed) {
			silence = failed
		}
	}
	return silence, err
}

// join joins one address of t, and records whether it is foreign.
func (j *joiner) join(ctx context.Context, t target, at netip.AddrPort) error {
	failed := j.dial(at.String())
	if j.pool.isForeign(failed) && !j.knowsForeignTarget(at) && sleep.For(ctx, askAgainAfter) {
		failed = j.dial(at.String())
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.foreignTargets.note(t, at, j.pool.isForeign(failed), failed)
	return failed
}

// isAnswer reports whether the result of a join shows that an agent runs at its address.
func (j *joiner) isAnswer(err error) bool { return err == nil || j.pool.isForeign(err) }

func (j *joiner) knowsForeignTarget(at netip.AddrPort) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	_, known := j.foreignTargets.known[at]
	return known
}

// report publishes and logs the result of an attempt. It does so only after every target was
// tried once.
func (j *joiner) report(first bool, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if first {
		j.untried--
	}
	if j.untried > 0 {
		return
	}
	j.pool.targetsWereTried(j.foreignTargets.list())
	if err != nil && j.alone() && len(j.foreignTargets.known) == 0 {
		j.unreachable.Do(func() { j.warnUnreachable(err) })
	}
}

func (j *joiner) anyOutOfView(addresses []netip.AddrPort) bool {
	v := j.pool.view.Load()
	return slices.ContainsFunc(addresses, func(at netip.AddrPort) bool { return !v.reachable[at] })
}

// mayTryDefaultPort reports whether to fall back to port 7946 on a host that does not answer at
// another port. It first checks that the host's agent is in our cluster: another cluster may use
// 7946 on the same hosts, and joining it would merge the two gossip pools.
func (j *joiner) mayTryDefaultPort(ctx context.Context, at netip.AddrPort) bool {
	return at.Port() != defaultPort && j.pool.cfg.SameCluster != nil && j.pool.cfg.SameCluster(ctx, at.Addr())
}

func (j *joiner) alone() bool { return j.pool.view.Load().others == 0 }

func (j *joiner) warnUnreachable(err error) {
	attrs := []any{slog.Int("targets", len(j.pool.targets)), slog.Any(key.Error, err)}
	if port := j.pool.cfg.Port; port != 0 && port != defaultPort && !shortage.Is(err) && slices.ContainsFunc(j.pool.targets, func(t target) bool { return t.port == 0 }) {
		attrs = append(attrs, slog.String("hint", fmt.Sprintf("a --join without a port means port %d, as this agent's --gossip-port; write host:port if the other has another one", port)))
	} else if problem := j.pool.JoinProblem(); problem != nil {
		attrs = append(attrs, slog.String("hint", finding.Sentence(problem)))
	}
	attrs = append(attrs, slog.Any("join", j.pool.cfg.Join))
	j.pool.log.Warn("no --join address answers and no other agent is known: retrying", attrs...)
}

// waitForLoss waits for d. It returns true early if this agent loses its last live peer, or a
// member at one of the target's addresses, even one that has appeared only since the last lookup.
func (j *joiner) waitForLoss(ctx context.Context, d time.Duration, l targetAddresses) bool {
	wasAlone, timer := j.alone(), time.After(d)
	for {
		v := j.pool.view.Load()
		for _, at := range l.missing {
			if v.reachable[at] && !slices.Contains(l.inView, at) {
				l.inView = append(l.inView, at)
			}
		}
		if j.alone() && !wasAlone || j.anyOutOfView(l.inView) {
			return true
		}
		select {
		case <-v.changed:
		case <-timer:
			return false
		case <-ctx.Done():
			return false
		}
	}
}
