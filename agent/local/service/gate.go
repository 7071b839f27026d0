package service

import (
	"container/list"
	"sync"
	"time"
)

// slowestMemory is for about how many requests a gate remembers a slow one.
const slowestMemory = 1024

// A gate makes one user's requests wait while too many are under way. It refuses nothing. A request waits
// only for short ones: if waits and watches have all places, it passes, and the Limiter refuses it.
//
// Connections take turns, so that a quiet program does not wait for the end of another's burst.
// The sockets' limits on calls and connections bound the queues.
type gate struct {
	shortMax, allMax int

	mu         sync.Mutex // guards the rest, and the fields lasting, queued, began and rank of each ticket
	short, all int        // places that are taken
	queues     map[any]*connectionQueue
	turns      list.List     // the same queues, none of them empty; the first is served next
	next       *ticket       // has left its queue, and passes as soon as it fits; nil only if nothing waits
	slowest    time.Duration // how long short requests have lately taken after they passed: a decaying maximum
	// expected is how long the last one would have taken behind all that run now. When a load begins, it rises before slowest.
	expected time.Duration
}

// demand is what a gate needs to know of a request.
type demand struct {
	lock    string // one connection's requests for a lock keep their order, unless they are late
	places  int
	lasting bool // it may wait for other clients, and not only for the leader
	renews  bool // it repeats an acquire that was granted
}

// shortRequest returns the demand of a request that waits only for the leader.
func shortRequest(lock string) demand { return demand{lock: lock, places: 1} }

// lastingRequest returns the demand of a watch or a force-release.
func lastingRequest(lock string) demand { return demand{lock: lock, places: 1, lasting: true} }

// A ticket is one request at a gate, from arrive to leave.
type ticket struct {
	demand
	connection any
	deadline   time.Time // zero: the caller has set none
	queued     queued
	began      time.Time
	rank       int           // gate.short when it began
	passed     chan struct{} // closed when it may begin; nil if it did not have to wait
}

func newGate(shortMax, allMax int) *gate {
	return &gate{shortMax: shortMax, allMax: allMax, queues: make(map[any]*connectionQueue)}
}

// arrive lets a request pass, or queues it. Either way, leave must be called once.
func (g *gate) arrive(connection any, deadline time.Time, d demand) *ticket {
	t := &ticket{demand: d, connection: connection, deadline: deadline}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.next == nil && g.fits(t) {
		g.begin(t)
		return t
	}
	q := g.queues[connection]
	if q == nil {
		q = new(connectionQueue)
		g.queues[connection], q.turn = q, g.turns.PushBack(q)
	}
	t.passed = make(chan struct{})
	q.push(t)
	g.advance()
	return t
}

// leave ends a request, whether it has passed or not.
func (g *gate) leave(t *ticket, cancelled bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := g.queues[t.connection]
	if q != nil && cancelled {
		q.inTime.GaveUp()
	}
	switch {
	case t.queued != queued{}:
		q.remove(t)
		g.dropIfEmpty(t.connection)
	case t == g.next:
		g.next = nil
	default:
		g.end(t)
	}
	g.advance()
}

// lasts notes that a request that has passed now waits for other clients.
func (g *gate) lasts(t *ticket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.end(t)
	t.lasting = true
	g.begin(t)
	g.advance()
}

// advance lets requests pass while they fit.
func (g *gate) advance() {
	for g.next != nil || g.turns.Len() > 0 {
		if g.next == nil {
			q := g.turns.Front().Value.(*connectionQueue)
			g.turns.MoveToBack(q.turn)
			g.next = q.pop(2*max(g.slowest, g.expected) + answerMargin)
			g.dropIfEmpty(g.next.connection)
		}
		if !g.fits(g.next) {
			return
		}
		g.begin(g.next)
		close(g.next.passed)
		g.next = nil
	}
}

func (g *gate) dropIfEmpty(connection any) {
	if q := g.queues[connection]; q.empty() {
		g.turns.Remove(q.turn)
		delete(g.queues, connection)
	}
}

func (g *gate) fits(t *ticket) bool {
	return g.short == 0 || g.short+t.places <= g.shortMax && g.all+t.places <= g.allMax
}

func (g *gate) begin(t *ticket) {
	g.all += t.places
	if !t.lasting {
		g.short += t.places
		t.began, t.rank = time.Now(), max(g.short, 1)
	}
}

func (g *gate) end(t *ticket) {
	g.all -= t.places
	if !t.lasting {
		took := time.Since(t.began)
		g.slowest = max(took, g.slowest-g.slowest/slowestMemory)
		g.expected = took * time.Duration(g.short) / time.Duration(t.rank)
		g.short -= t.places
	}
}
