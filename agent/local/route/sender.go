package route

import (
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/local/uplink"
	"github.com/raftlock/raftlock/internal/sleep"
)

// sender implements uplink.Sender for one link. It puts frames into the link's outbox, and tracks
// which requests and heartbeats are unanswered, so that the router notices a silent leader.
type sender struct {
	outbox uplink.Sender
	// silent fires when the leader has sent nothing for suspectAfter. It is stopped while no answer
	// is outstanding, so that it never wakes an idle agent.
	silent *time.Timer
	// beats signals that a heartbeat was sent or answered. Its capacity is 1.
	beats chan struct{}
	// suspected signals that the leader has been silent for suspectAfter. Its capacity is 1.
	suspected chan struct{}

	mu       sync.Mutex // guards the rest
	requests map[uint64]struct{}
	beat     uint64 // the newest heartbeat's number, or 0 once it is answered
	// since is when the silence began: the later of the oldest unanswered send and the last frame
	// received.
	since   time.Time
	heardAt time.Time // see lastHeard
}

func newSender(up uplink.Sender) *sender {
	s := &sender{
		outbox: up, heardAt: time.Now(), silent: time.NewTimer(suspectAfter), requests: make(map[uint64]struct{}),
		beats: make(chan struct{}, 1), suspected: make(chan struct{}, 1),
	}
	s.silent.Stop()
	return s
}

// Send queues a frame. Watch queries are long polls, so they do not count as unanswered.
func (s *sender) Send(f *link.Up) {
	request := f.GetPropose().GetId()
	if q := f.GetQuery(); q != nil && q.GetWatch() == nil {
		request = q.Id
	}
	s.mu.Lock()
	if s.isEmpty() {
		s.since = time.Now()
		s.silent.Reset(suspectAfter)
	}
	if request != 0 {
		s.requests[request] = struct{}{}
	}
	s.beat = max(s.beat, f.GetBeat().GetNumber())
	s.mu.Unlock()
	s.outbox.Send(f)
	if f.GetBeat() != nil {
		sleep.Wake(s.beats)
	}
}

// awaitsBeat reports whether a heartbeat is unanswered.
func (s *sender) awaitsBeat() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.beat != 0
}

// received records frames from the leader, and reports whether any of them answers a heartbeat.
func (s *sender) received(frames []*link.Down) (beat bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heardAt = time.Now()
	s.since = s.heardAt
	for _, f := range frames {
		delete(s.requests, f.GetProposed().GetId())
		delete(s.requests, f.GetQuery().GetId())
		if f.GetBeat().GetNumber() >= s.beat {
			s.beat = 0
		}
		beat = beat || f.GetBeat() != nil
	}
	if s.isEmpty() {
		s.silent.Stop()
	} else {
		s.silent.Reset(suspectAfter)
	}
	return beat
}

// silence returns how long the leader has sent nothing, or 0 if no answer is outstanding.
func (s *sender) silence() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isEmpty() {
		return 0
	}
	return time.Since(s.since)
}

// lastHeard returns when the last frame arrived, or when the link was made.
func (s *sender) lastHeard() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heardAt
}

func (s *sender) isEmpty() bool { return len(s.requests) == 0 && s.beat == 0 }
