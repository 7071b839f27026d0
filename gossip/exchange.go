package gossip

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// exchangePauses are the delays before each extra state sync, once an agent has found its first
// peer.
var exchangePauses = []time.Duration{time.Second, time.Second, 2 * time.Second, 4 * time.Second, 8 * time.Second}

const (
	// catchUpInterval is how often an agent checks whether it may have missed news. A large pool needs longer than
	// that to declare an agent dead and stop telling it so.
	catchUpInterval = 10 * time.Second
	// arrivalsMax is how many new members gossip can announce to all agents in that interval.
	arrivalsMax = 20
	// probeInterval is memberlist's. Its next probe may already hide a failed one.
	probeInterval = time.Second
)

// exchanger runs extra full state syncs (push/pull) with random agents, when gossip may have lost news. Serf's own
// sync repairs that only every 30 seconds, and in a large pool after minutes.
type exchanger struct {
	pool *Pool
	dial func(address string) error
}

func newExchanger(p *Pool, dial func(string) error) *exchanger {
	return &exchanger{pool: p, dial: dial}
}

func (s *exchanger) run(ctx context.Context) {
	var work sync.WaitGroup
	work.Go(func() { s.syncAtStart(ctx, rand.New(rand.NewPCG(s.pool.cfg.Incarnation, 1))) })
	work.Go(func() { s.catchUp(ctx, rand.New(rand.NewPCG(s.pool.cfg.Incarnation, 2))) })
	work.Wait()
}

// syncAtStart syncs a few times whenever this agent has found its first peer, until ctx ends.
//
// This speeds up a cluster's first start. Serf scales its retransmits with the pool's current size,
// so while many agents start together, some updates miss some agents.
func (s *exchanger) syncAtStart(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		s.await(ctx, func(v *view) bool { return v.others > 0 })
		for _, pause := range exchangePauses {
			if !sleep.For(ctx, jitter(random, pause)) {
				return
			}
			_ = s.exchange(random) // the next one makes up for it
		}
		s.await(ctx, func(v *view) bool { return v.others == 0 })
	}
}

// catchUp syncs each time that this agent may have missed news of a large pool, until ctx ends. There are two causes:
//
//   - This agent was cut off, and the pool may have declared it dead. It finds only one death in 8 s itself, so it
//     still takes its join targets for members, and does not dial them.
//   - Many members arrive at once, as when two halves merge. Gossip then loses a part of the news.
func (s *exchanger) catchUp(ctx context.Context, random *rand.Rand) {
	due, othersBefore := 0, 0
	for ctx.Err() == nil {
		s.await(ctx, (*view).large)
		wasCut := s.probesFailDuring(ctx, jitter(random, catchUpInterval))
		others := s.pool.view.Load().others
		if others > othersBefore+arrivalsMax {
			due = 2 // the last arrivals may come after the first sync
		} else if wasCut {
			due = max(due, 1)
		}
		othersBefore = others
		if due > 0 && ctx.Err() == nil && !s.pool.probesFail() && s.exchange(random) == nil {
			due--
		}
	}
}

// probesFailDuring waits for d, and reports whether a probe has failed meanwhile.
func (s *exchanger) probesFailDuring(ctx context.Context, d time.Duration) (failed bool) {
	for ; d > 0 && sleep.For(ctx, min(d, probeInterval)); d -= probeInterval {
		failed = failed || s.pool.probesFail()
	}
	return failed
}

// exchange syncs with a random living agent, if there is one.
func (s *exchanger) exchange(random *rand.Rand) error {
	v := s.pool.view.Load()
	own := s.pool.gossipAddress()
	others := slices.SortedFunc(maps.Keys(v.reachable), netip.AddrPort.Compare)
	others = slices.DeleteFunc(others, func(a netip.AddrPort) bool { return a == own })
	if len(others) == 0 {
		return nil
	}
	with := others[random.IntN(len(others))].String()
	err := s.dial(with)
	if err != nil {
		s.pool.log.Debug("exchange failed", slog.String(key.Address, with), slog.Any(key.Error, err))
	}
	return err
}

// await returns when ok is true for the view, or when ctx ends.
func (s *exchanger) await(ctx context.Context, ok func(*view) bool) {
	for {
		v := s.pool.view.Load()
		if ok(v) {
			return
		}
		select {
		case <-v.changed:
		case <-ctx.Done():
			return
		}
	}
}

// jitter makes d up to a quarter longer or shorter at random.
func jitter(rand *rand.Rand, d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.75 + rand.Float64()/2))
}
