//go:build stepwise

package session

import (
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Stepwise runs a Host one step at a time, for tests/sim/promise.
type Stepwise struct{ *Host }

// NewStepwise returns a Host that watches no process. Its caller reports exits.
func NewStepwise(cfg Config) Stepwise {
	h := New(cfg)
	close(h.gone)
	return Stepwise{h}
}

// StepwiseStream has the variables of one call of Serve.
type StepwiseStream struct {
	host *Host
	str  *stream
	at   *streamOwner
	over bool
}

type noStream struct{ Stream }

func (noStream) Close() {}

// Accept is the beginning of Serve.
func (h Stepwise) Accept(p Peer) *StepwiseStream {
	return &StepwiseStream{host: h.Host, str: newStream(noStream{}, p)}
}

// Handle handles a request.
func (s *StepwiseStream) Handle(r *api.SessionRequest) {
	switch {
	case s.over:
	case s.at == nil:
		s.at, _ = s.host.attach(r, s.str, s.str.peer)
		s.host.waiting.Wait()
		if s.at == nil {
			s.End()
		}
	case !s.at.handle(s.str, r):
		s.End()
	}
}

// End is the end of Serve.
func (s *StepwiseStream) End() {
	if s.at != nil && !s.over {
		s.host.streamEnded(s.at, s.str)
	}
	s.over = true
	s.str.finish()
}

// Readable reports whether there is a response, or the stream has ended.
func (s *StepwiseStream) Readable() bool { return len(s.str.queue) > 0 || s.str.finished || s.str.dead }

// Next takes the next response. It returns nil at the end of the stream.
func (s *StepwiseStream) Next() (r *api.SessionResponse) {
	if len(s.str.queue) > 0 {
		r, s.str.queue = s.str.queue[0], s.str.queue[1:]
	}
	return r
}

// OpenerExited reports the exit of the process that opened a session.
func (h Stepwise) OpenerExited(id ID) {
	if s := h.sessions[id]; s != nil {
		s.processExited(s.opener)
	}
}

// Deadlines returns the holder deadline of a session. It calls f for each hold that the application was
// told of, with the time at which the agent releases it: 0 if it has done so. told is false for a hold
// from before the restart, whose deadline the agent tells nobody.
func (h Stepwise) Deadlines(id ID, f func(seq uint64, lock string, release time.Duration, told bool)) time.Duration {
	s := h.sessions[id]
	if s == nil {
		return 0
	}
	for _, e := range s.entries {
		if e.inUse() {
			f(e.seq, e.lock, s.lease.deadlineOf(e), e.grant != grantListed)
		} else if e.reported() {
			f(e.seq, e.lock, 0, false)
		}
	}
	return s.lease.deadline
}
