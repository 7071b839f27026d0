//go:build stepwise

package promise

import (
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// The TTLs and the minimum time, in steps.
const (
	shortTTL    = 2
	longTTL     = 4
	minimumTime = 4
)

// epoch is the true time at which every world begins.
const epoch = 100 * time.Second

// A scenario is a world from which the search begins.
type scenario struct {
	name      string
	newClient func(*world) client // nil: the application is the owner of a plain lock
	session   fsm.ID
	ttl, step time.Duration
	drift     drift
	terms     *command.Terms // how the first lock is taken; nil: exclusively
	script    []func(*world)
}

// drift has the rates of the clocks. An SDK reads its agent's clock.
type drift struct{ client, agent, leader rate }

// The worst drifts within the bound. A holder's clock is slow, and that of whoever may take its lock is fast.
var (
	slowHost  = drift{client: 99, agent: 99, leader: 101}
	fastAgent = drift{client: 99, agent: 101, leader: 101}
)

var (
	shared = &command.Terms{Mode: command.Mode_MODE_SHARED}
	kept   = &command.Terms{LeastNanos: minimumTime * command.TickNanos}
)

// The steps of scripts. The world comes to rest after each.
func opens(w *world)       { w.resume(dial) }
func linkStalls(w *world)  { w.delay(linkUp) }
func acquires(w *world)    { w.app.acquire(0) }
func takes(w *world)       { w.ownerTakes() }
func ticks(w *world)       { w.tick() }
func rivalTakes(w *world)  { w.fromElsewhere(plainTake(rival, rivalTTL, nil)) }
func rivalShares(w *world) { w.fromElsewhere(plainTake(rival, rivalTTL, shared)) }

func openIsRefused(w *world) {
	w.delay(dial)
	for isBeat(w.link.up[0]) {
		w.link.deliver()
	}
	w.rateLimit()
}

var scenarios = []*scenario{
	withSDK("new, short TTL", shortTTL, nil),
	withSDK("new, long TTL", longTTL, nil),
	withSDK("first of two opens refused", shortTTL, nil, linkStalls, opens, (*world).breakStream, openIsRefused),
	withSDK("holding, short TTL", shortTTL, nil, opens, acquires),
	withSDK("holding, long TTL", longTTL, nil, opens, acquires),
	withSDK("waiting", longTTL, nil, rivalTakes, opens, acquires),
	withSDK("sharing", shortTTL, shared, rivalShares, opens, acquires),
	withSDK("before a minimum time", shortTTL, kept, opens),
	withSDK("minimum time", shortTTL, kept, opens, acquires, ticks),

	withLines("holding", slowHost, nil, opens, acquires),
	withLines("holding, fast agent", fastAgent, nil, opens, acquires),
	withLines("waiting", fastAgent, nil, rivalTakes, opens, acquires),
	withLines("before a minimum time", slowHost, kept, opens),
	withLines("minimum time", slowHost, kept, opens, acquires, ticks),

	withOwner("holding, short TTL", shortTTL, nil, takes, ticks),
	withOwner("holding, long TTL", longTTL, nil, takes, ticks, ticks),
	withOwner("sharing", shortTTL, shared, rivalShares, takes),
	withOwner("shared hold has expired", shortTTL, shared, rivalShares, takes, ticks, ticks, ticks),
	withOwner("minimum time", shortTTL, kept, takes, ticks),
}

func withSDK(name string, ttl time.Duration, terms *command.Terms, script ...func(*world)) *scenario {
	s := withOwner(name, ttl, terms, script...)
	s.name, s.newClient, s.session = "SDK, "+name, newSDKClient, sdkID
	return s
}

func withLines(name string, d drift, terms *command.Terms, script ...func(*world)) *scenario {
	s := withOwner(name, shortTTL, terms, script...)
	s.name, s.newClient, s.session, s.drift = "lines, "+name, newLinesClient, linesID, d
	return s
}

// A step is as long as a tick entry of the log, so that few steps make a plain lease or a minimum time age.
func withOwner(name string, ttl time.Duration, terms *command.Terms, script ...func(*world)) *scenario {
	const step = command.TickNanos
	return &scenario{name: "plain, " + name, session: ownerID, ttl: ttl * step, step: step, drift: slowHost, terms: terms, script: script}
}

func (s *scenario) termsOf(lock int) *command.Terms {
	if lock > 0 {
		return nil
	}
	return s.terms
}

func (s *scenario) minimum() time.Duration { return time.Duration(s.terms.GetLeastNanos()) }

// begin returns a new world in which the script has run.
func (s *scenario) begin() *world {
	w := &world{scenario: s, now: epoch, trace: make([]happening, 0, 128)}
	if s.newClient == nil {
		w.owner = &owner{}
	} else {
		w.app = s.newClient(w)
	}
	w.elect(0)
	w.startAgent()
	w.delay(dial)
	w.settle()
	for _, do := range s.script {
		do(w)
		w.react()
		w.settle()
	}
	w.resume(dial)
	w.trace = w.trace[:0]
	return w
}

func (w *world) settle() {
	for p := w.next(); p != atRest; p = w.next() {
		w.play(move{pipe: p})
	}
}
