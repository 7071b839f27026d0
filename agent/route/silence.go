package route

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/uplink"
	"github.com/raftlock/raftlock/link"
)

// If the leader sends nothing for doubtAfter although answers are awaited, another one may lead by
// now. Most often the leader is only slow. So an agent asks no more than doubtAsked voters at once, and
// pauses as after doubtTries failed tries to find a leader.
const (
	doubtAfter = 250 * time.Millisecond
	doubtAsked = 2
	doubtTries = 10
)

// awaitSuccessor returns the leader of a later term than that of the present link, as soon as this
// leader is silent and voters know of the other one. It returns the zero value when ctx ends.
//
// A server says that it leads only when a majority has stored an entry of its term. Meanwhile the
// link stays, because the old leader may answer again.
func (s *search) awaitSuccessor(ctx context.Context, waits *awaited) (next leader) {
	for due := waits.doubt.C; next.address == ""; {
		select {
		case <-due:
		case <-ctx.Done():
			return leader{}
		}
		if waits.silence() < doubtAfter {
			due = waits.doubt.C
			continue
		}
		wait := s.retryDelay(doubtTries)
		asking, cancel := context.WithTimeout(ctx, doubtAfter)
		next = s.findLeader(asking, s.SomeVoters(), 1, s.term).leader
		cancel()
		due = time.After(wait)
	}
	return next
}

// SomeVoters returns the addresses of doubtAsked agents that have said that they are Raft members,
// without that of the present leader.
func (r *Router) SomeVoters() []string {
	r.mu.Lock()
	members, linked := slices.Collect(maps.Keys(r.members)), r.link.ServerID
	r.mu.Unlock()
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	var out []string
	for _, id := range members {
		if address, ok := r.cfg.Gossip.Address(id); ok && id != linked && len(out) < doubtAsked {
			out = append(out, address)
		}
	}
	return out
}

// awaited has the requests and heartbeats of one link that the leader has not answered yet.
type awaited struct {
	uplink.Sender
	// doubt fires when the silence has lasted for doubtAfter. It is stopped while nothing is awaited, so
	// that it never wakes an idle agent.
	doubt *time.Timer
	// beats signals that a heartbeat was sent or answered. Its capacity is 1.
	beats chan struct{}

	mu       sync.Mutex // guards the rest
	requests map[uint64]struct{}
	beat     uint64 // the number of the newest heartbeat; 0: it was answered
	// since is when the first of them was sent, or when the leader was heard last, whichever is
	// later.
	since time.Time
}

func newAwaited(up uplink.Sender) *awaited {
	a := &awaited{Sender: up, doubt: time.NewTimer(doubtAfter), beats: make(chan struct{}, 1), requests: make(map[uint64]struct{})}
	a.doubt.Stop()
	return a
}

// Send sends a frame. The answer to a watcher's question may take long, so it is not awaited.
func (a *awaited) Send(f *link.Up) {
	request := f.GetPropose().GetId()
	if q := f.GetQuery(); q != nil && q.GetWatch() == nil {
		request = q.Id
	}
	a.mu.Lock()
	if a.isEmpty() {
		a.since = time.Now()
		a.doubt.Reset(doubtAfter)
	}
	if request != 0 {
		a.requests[request] = struct{}{}
	}
	a.beat = max(a.beat, f.GetBeat().GetNumber())
	a.mu.Unlock()
	a.Sender.Send(f)
	if f.GetBeat() != nil {
		a.signalBeat()
	}
}

func (a *awaited) signalBeat() {
	select {
	case a.beats <- struct{}{}:
	default:
	}
}

// awaitsBeat reports whether a heartbeat is unanswered.
func (a *awaited) awaitsBeat() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.beat != 0
}

// received takes note of what the leader has sent, and reports whether that answers a heartbeat.
func (a *awaited) received(frames []*link.Down) (beat bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.since = time.Now()
	for _, f := range frames {
		delete(a.requests, f.GetProposed().GetId())
		delete(a.requests, f.GetQuery().GetId())
		if f.GetBeat().GetNumber() >= a.beat {
			a.beat = 0
		}
		beat = beat || f.GetBeat() != nil
	}
	if a.isEmpty() {
		a.doubt.Stop()
	} else {
		a.doubt.Reset(doubtAfter)
	}
	return beat
}

// silence returns for how long the leader has sent nothing although an answer is awaited.
func (a *awaited) silence() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isEmpty() {
		return 0
	}
	return time.Since(a.since)
}

func (a *awaited) isEmpty() bool { return len(a.requests) == 0 && a.beat == 0 }
