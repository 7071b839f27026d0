package handshakelimit

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// slotsMax bounds the memory of handshakes, together with the limits in agent/trust/unproved.go.
	slotsMax = 1024
	// turnsMax is how many handshakes may compute their first answer at a time. Without this limit, a crowd
	// would be ahead of Raft's heartbeats in the scheduler's queue.
	turnsMax = 4

	// A handshake is stalled if it has waited for its peer for stallPerSlot times the number of slots, or for
	// stallMax. So at any number of slots, 500 stalled connections a second make room for those behind them.
	stallPerSlot = 2 * time.Millisecond
	stallMax     = time.Second

	// evictAgainAfter is how long a port waits for the slot of a handshake that it has closed. Another port may get it.
	evictAgainAfter = 10 * time.Millisecond

	// turnWithin is how long after its arrival a handshake may get its turn. Diallers give up after 4 or 5 s,
	// so later work would be wasted.
	turnWithin = 3500 * time.Millisecond
	// turnWithinMin is how long it may wait in any case. This is what all get while more arrive than the CPU
	// can serve, and so the kernel's queue moves faster than diallers give up.
	turnWithinMin = 500 * time.Millisecond
	// emptyAfter is how long an accept must block to show that the kernel's queue was empty.
	emptyAfter = time.Millisecond

	// warnEvery is how often a Gate may log that it closes connections.
	warnEvery = time.Minute
)

// After an election, all tenants' sidecars connect at once. Their logins get many slots and much time:
// if they failed and were repeated, they would keep the new leader busy.
const (
	loginsMax     = 2048
	loginStallMax = 2 * time.Second
	// loginsPerSecond limits the CPU time that a server spends on their handshakes.
	loginsPerSecond = 1000
)

// Gate limits the descriptors, memory and CPU time of incoming handshakes, in such a way that those that it
// has begun also finish. Several ports may share one.
//
// A handshake needs a slot. While none is free, new connections wait in the kernel's accept queue, and only
// stalled ones are closed to make room. When its first bytes have arrived, a handshake waits for a turn, which
// lasts until it uses the network again. So a stalled one never holds a turn.
//
// A connection is silent until it has sent enough to get an answer, and again once it is refused. During a flood
// of those, they count as stalled much sooner.
type Gate struct {
	slots, turns chan struct{} // semaphores
	pace         *rate.Limiter // if it is not nil, handshakes wait for it instead of a turn
	evict        chan struct{} // stalled handshakes receive from it, the oldest first
	stalledAfter time.Duration
	flood        flood
	log          *slog.Logger
	warnings     rate.Sometimes
}

// NewGate makes a Gate for the connections between agents. It uses at most a quarter of the given number of
// descriptors, and 0 means that they have no limit. log may be nil.
func NewGate(descriptors int, log *slog.Logger) *Gate {
	return newGate(descriptors, slotsMax, stallMax, log)
}

// NewLoginGate is like NewGate, for the tenants' port. Sidecars wait for a minute, so none is closed for lack of a turn.
func NewLoginGate(descriptors int, log *slog.Logger) *Gate {
	g := newGate(descriptors, loginsMax, loginStallMax, log)
	g.pace = rate.NewLimiter(loginsPerSecond, loginsPerSecond)
	return g
}

func newGate(descriptors, slots int, stalledAfter time.Duration, log *slog.Logger) *Gate {
	if descriptors > 0 {
		slots = min(max(descriptors/4, 2), slots) // each port holds one while it waits for a connection
	}
	stalledAfter = min(time.Duration(slots)*stallPerSlot, stalledAfter)
	return &Gate{
		slots: make(chan struct{}, slots), turns: make(chan struct{}, turnsMax), evict: make(chan struct{}),
		stalledAfter: stalledAfter, flood: flood{stalledAfter: stalledAfter},
		log: cmp.Or(log, slog.New(slog.DiscardHandler)), warnings: rate.Sometimes{Interval: warnEvery},
	}
}

// Admit calls accept whenever a slot is free, and passes each connection to start, which must not block.
// It returns when accept fails or ctx ends. When ctx ends, the unfinished handshakes are closed.
func (g *Gate) Admit(ctx context.Context, accept func() (net.Conn, error), start func(*Handshake)) error {
	// No connection in the kernel's queue has arrived before emptyAt.
	emptyAt := time.Now()
	for g.takeSlot(ctx) {
		asked := time.Now()
		conn, err := accept()
		if err != nil {
			<-g.slots
			return err
		}
		if time.Since(asked) >= emptyAfter {
			emptyAt = time.Now()
		}
		h := &Handshake{Conn: conn, gate: g, ctx: ctx, arrived: emptyAt, fresh: true, silent: true, hurried: g.flood.hurries()}
		h.detach = context.AfterFunc(ctx, h.abort)
		h.unwatch = h.watch(g.stalledAfter)
		start(h)
	}
	return ctx.Err()
}

// takeSlot waits for a slot, and closes a stalled handshake if that is necessary. It returns false if ctx ends.
func (g *Gate) takeSlot(ctx context.Context) bool {
	select {
	case g.slots <- struct{}{}:
		return true
	default:
	}
	var again <-chan time.Time
	for evict := g.evict; ; {
		select {
		case g.slots <- struct{}{}:
			return true
		case evict <- struct{}{}:
			evict, again = nil, time.After(evictAgainAfter)
		case <-again:
			evict = g.evict
		case <-ctx.Done():
			return false
		}
	}
}

func (g *Gate) full() bool { return len(g.slots) == cap(g.slots) }

// warnOfEviction names one of the connections that are closed to make room, as an example.
func (g *Gate) warnOfEviction(conn net.Conn) {
	g.warnings.Do(func() {
		g.log.Warn("too many connections stall in their handshake, so some are closed: check what opens them",
			key.Address, conn.RemoteAddr().String(), "to", conn.LocalAddr().String(), "limit", cap(g.slots))
	})
}
