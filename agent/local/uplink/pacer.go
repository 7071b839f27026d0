package uplink

import (
	"iter"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/backlog"
)

// Pacer decides when one part's acquires are sent (design section 7). It owns the window, and the backlog of
// those that do not fit. The part's mutex guards it. The zero value has no link, and lets nothing through.
type Pacer[T any] struct {
	// MayOvertake can forbid an acquire to overtake older ones. It may be nil.
	MayOvertake func(T) bool

	window  *window // nil: there is no link
	backlog backlog.Queue[waiting[T]]
	// inFlight has the acquires in the window, by request id. One whose caller has left stays until it is answered.
	inFlight map[uint64]sending
}

// sending is an acquire in the window.
type sending struct {
	at    time.Duration
	ahead int // how many others were in flight then
}

// waiting is an acquire in the backlog.
type waiting[T any] struct {
	request  T
	delivery *Delivery[T]
}

// LinkUp begins a new window. The backlog stays.
func (p *Pacer[T]) LinkUp() { p.window, p.inFlight = &window{}, make(map[uint64]sending) }

// LinkDown closes the window. The backlog stays.
func (p *Pacer[T]) LinkDown() { p.window, p.inFlight = nil, nil }

// Backlog returns how many acquires wait because the leader is busy. Without a link, none does.
func (p *Pacer[T]) Backlog() int {
	if p.window == nil {
		return 0
	}
	return p.backlog.Len()
}

// InFlight returns how many acquires are in the window.
func (p *Pacer[T]) InFlight() int { return len(p.inFlight) }

func (p *Pacer[T]) hasRoom() bool { return p.window != nil && len(p.inFlight) < p.window.limit() }

// Submit reports whether an acquire may be sent now. If not, it goes into the backlog. from may be nil.
func (p *Pacer[T]) Submit(request T, d *Delivery[T], lock string, from *Source) (sendNow bool) {
	if p.backlog.Len() == 0 && p.hasRoom() {
		return true
	}
	d.moveTo(InBacklog)
	d.queue = &p.backlog
	if from == nil {
		d.place = p.backlog.Push(lock, waiting[T]{request, d})
	} else {
		d.place = p.backlog.PushFor(&from.inBacklog, lock, waiting[T]{request, d})
	}
	return false
}

// Due takes acquires out of the backlog while the window has room. The caller sends each before it gets the next.
func (p *Pacer[T]) Due() iter.Seq[T] {
	return func(yield func(T) bool) {
		for p.backlog.Len() > 0 && p.hasRoom() && yield(p.pop()) {
		}
	}
}

// Clear empties the backlog, and returns its acquires.
func (p *Pacer[T]) Clear() (requests []T) {
	for p.backlog.Len() > 0 {
		requests = append(requests, p.pop())
	}
	return requests
}

func (p *Pacer[T]) pop() T {
	next := p.backlog.Pop(func(w waiting[T]) bool { return p.MayOvertake == nil || p.MayOvertake(w.request) })
	next.delivery.place = nil // Pop has removed it
	next.delivery.Withdraw()
	return next.request
}

// Sent puts the acquire with this request id into the window, even if that is full. There must be a link.
func (p *Pacer[T]) Sent(id uint64, now time.Duration) {
	p.inFlight[id] = sending{at: now, ahead: len(p.inFlight)}
}

// Answered takes an acquire out of the window. It ignores the answers to other requests.
func (p *Pacer[T]) Answered(f *linkpb.Proposed, now time.Duration) {
	sent, ok := p.inFlight[f.Id]
	if !ok {
		return
	}
	// The speed of a refusal says nothing.
	if len(f.Result.GetStandings()) > 0 || f.Result.GetCode() == command.Code_CODE_HELD {
		t := timing{queued: time.Duration(f.QueuedNanos), replication: time.Duration(f.ReplicationNanos), ahead: sent.ahead}
		t.onLink = max(now-sent.at-t.queued-t.replication, 0)
		p.window.committed(t, len(p.inFlight), p.backlog.Len() > 0)
	}
	delete(p.inFlight, f.Id)
}

// GaveUp notes that a caller has given up on an acquire that had no answer yet, whether it was sent or not.
func (p *Pacer[T]) GaveUp() { p.backlog.GaveUp() }
