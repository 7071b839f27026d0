package gossip

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/raftlock/raftlock/telemetry/key"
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
)

// exchanger runs a few extra full state syncs (push/pull) with random agents, after this agent
// has found its first peer.
//
// This speeds up a cluster's first start. Serf scales its retransmits with the pool's current size,
// so while many agents start together, some updates miss some agents. Serf's own sync repairs that
// only every 30 seconds.
type exchanger struct {
	pool *Pool
	dial func(address string) error
	rand *rand.Rand
}

func newExchanger(p *Pool, dial func(string) error) *exchanger {
	return &exchanger{pool: p, dial: dial, rand: rand.New(rand.NewPCG(p.cfg.Incarnation, 1))}
}

func (s *exchanger) run(ctx context.Context) {
	for ctx.Err() == nil {
		s.await(ctx, func(v *view) bool { return v.others > 0 })
		for _, pause := range exchangePauses {
			if !sleep(ctx, jitter(s.rand, pause)) {
				return
			}
			_ = s.exchange() // the next one makes up for it
		}
		s.await(ctx, func(v *view) bool { return v.others == 0 })
	}
}

// catchUp syncs with a random agent each time that this one may have missed news of a large pool, until ctx ends.
// Serf's own sync would repair that only after minutes. There are two causes:
//
//   - This agent was cut off, and the pool has declared it dead. It finds only one death in 8 s itself, so it still
//     takes its join targets for members, and does not dial them.
//   - Many members arrive at once, as when two halves merge. Gossip then loses a part of the news.
func (s *exchanger) catchUp(ctx context.Context) {
	due, othersBefore := 0, s.pool.view.Load().others
	for sleep(ctx, jitter(s.rand, catchUpInterval)) {
		v, cutOff := s.pool.view.Load(), s.pool.probesFail()
		switch {
		case !v.large():
		case v.others > othersBefore+arrivalsMax:
			due = 2 // the last arrivals may come after the first sync
		case cutOff:
			due = max(due, 1)
		}
		if due > 0 && !cutOff && s.exchange() == nil {
			due--
		}
		othersBefore = v.others
	}
}

// exchange syncs with a random living agent, if there is one.
func (s *exchanger) exchange() error {
	v := s.pool.view.Load()
	own := s.pool.gossipAddress()
	others := slices.SortedFunc(maps.Keys(v.reachable), netip.AddrPort.Compare)
	others = slices.DeleteFunc(others, func(a netip.AddrPort) bool { return a == own })
	if len(others) == 0 {
		return nil
	}
	with := others[s.rand.IntN(len(others))].String()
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

// sleep waits for d. It returns false if ctx ended before that.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// jitter makes d up to a quarter longer or shorter at random.
func jitter(rand *rand.Rand, d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.75 + rand.Float64()/2))
}
