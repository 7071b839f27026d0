package leader

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/finding"
)

// watchesMax limits the long polls for changes on one link. An agent has one for its hub, one for the
// watchers that catch up, and a few that it has abandoned.
const watchesMax = 16

// downlink is the leader's end of the link from one agent. Everything that the leader
// sends to that agent passes through one queue, in log order.
type downlink struct {
	leader                   *Leader
	conn                     link.DownConn
	hello                    *linkpb.Hello
	*link.Outbox[*link.Down] // lock order: Leader.mu first, then the outbox's mutex

	ctx    context.Context // ends with the link
	cancel context.CancelFunc
	// reading has the goroutines that answer reads, and end with the link.
	reading sync.WaitGroup

	filter filter

	lastBeat atomic.Uint64 // number of the newest heartbeat that waits for its answer
	newBeat  chan struct{} // capacity 1: signals that lastBeat was set
	reads    chan struct{} // semaphore for reads in flight
	upkeep   chan struct{} // semaphore for reads of single locks with Upkeep set
	shared   chan struct{} // semaphore for the other reads with Upkeep set
	watches  chan struct{} // semaphore for long polls
	// gets and upkeepGets have the reads of single locks that answerGets has not taken yet.
	gets, upkeepGets chan *pendingGet
	largeTurn        chan struct{} // semaphore for sendAnswers
	// confirmation is shared by the reads of the current message, and zero before the first. Only the link's reader uses it.
	confirmation consensus.Confirmation

	// The leader's mutex guards these. See Agents.
	heard   *linkpb.Beat  // arrival time of heard, or the link's start before any heartbeat
	heardAt time.Duration // when it arrived; before the first one, when the link was made
	// linkedAt is when the link was made.
	linkedAt time.Duration
	// behind is how many entries the agent's replica had yet to apply at heardAt, or 0 unless it lagged.
	behind uint64
	// leavingSince is when the agent's drain began. It is valid only while heard.Leaving is set.
	leavingSince time.Duration
	awaits       string // see AnnounceReady
	// waits has the keys of Leader.waits that name this link.
	waits map[fsm.ID]struct{}
}

// Serve serves the link from one agent. It returns when the link has ended: because it
// broke, because a newer link has replaced it, or because the leadership has ended.
func (l *Leader) Serve(hello *linkpb.Hello, conn link.DownConn) {
	d := l.newDownlink(hello, conn)
	defer d.cancel()
	l.mu.Lock()
	registered := l.registerLocked(d)
	l.mu.Unlock()
	if !registered {
		conn.Close()
		return
	}
	d.gets, d.upkeepGets, d.largeTurn = make(chan *pendingGet, readsMax), make(chan *pendingGet, readsMax), make(chan struct{}, 1)
	d.reading.Go(func() { d.answerGets(d.gets) })
	d.reading.Go(func() { d.answerGets(d.upkeepGets) })
	d.serve(d.receive)
}

func (l *Leader) newDownlink(hello *linkpb.Hello, conn link.DownConn) *downlink {
	ctx, cancel := context.WithCancel(l.ctx)
	return &downlink{
		leader: l, conn: conn, hello: hello, ctx: ctx, cancel: cancel, awaits: finding.AwaitsCheck.Text,
		Outbox:  link.NewOutbox[*link.Down](conn),
		filter:  trusted{},
		newBeat: make(chan struct{}, 1),
		reads:   make(chan struct{}, readsMax),
		upkeep:  make(chan struct{}, readsMax),
		shared:  make(chan struct{}, readsMax),
		watches: make(chan struct{}, watchesMax),
		waits:   make(map[fsm.ID]struct{}),
	}
}

// serve serves a registered link until receive returns.
func (d *downlink) serve(receive func()) {
	var both sync.WaitGroup
	both.Go(func() {
		defer d.cancel() // the reader may be waiting for its tenant's turn
		d.Run()
	})
	both.Go(d.answerBeats)
	receive()
	d.cancel()
	d.leader.unregister(d)
	both.Wait()
	d.reading.Wait()
}

// registerLocked makes d the current link of its agent incarnation, and closes any older link. Heartbeats
// on d renew a session only after the agent has opened, resumed or reconciled it there. It
// returns false if the leadership has ended or a newer link exists.
func (l *Leader) registerLocked(d *downlink) bool {
	if l.closed {
		return false
	}
	if old := l.links[d.hello.Incarnation]; old != nil {
		if old.hello.Link >= d.hello.Link {
			return false
		}
		old.Close()
		l.forgetWaits(old)
		l.index.remove(old)
	}
	l.index.add(d)
	d.heardAt = l.clock()
	d.linkedAt = d.heardAt
	l.links[d.hello.Incarnation] = d
	l.leases.Unlink(d.hello.Incarnation)
	return true
}

// unregister closes a link. If it was the agent's current link, the agent's sessions are no longer
// renewed until they are reconciled on a new one.
func (l *Leader) unregister(d *downlink) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index.remove(d)
	d.Close()
	l.forgetWaits(d)
	if l.links[d.hello.Incarnation] == d {
		delete(l.links, d.hello.Incarnation)
		l.leases.Unlink(d.hello.Incarnation)
	}
}

// forgetWaits unsubscribes a link from notices about plain waits.
func (l *Leader) forgetWaits(d *downlink) {
	for id := range d.waits {
		l.forgetWait(d, id)
	}
}

func (l *Leader) forgetWait(d *downlink, id fsm.ID) {
	delete(d.waits, id)
	d.filter.Unsubscribed()
	if delete(l.waits[id], d); len(l.waits[id]) == 0 {
		delete(l.waits, id)
	}
}

// HasNewerLink reports whether the agent that sent h already has a link with the same or a higher
// link number.
func (l *Leader) HasNewerLink(h *linkpb.Hello) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.links[h.Incarnation]
	return d != nil && d.hello.Link >= h.Link
}
