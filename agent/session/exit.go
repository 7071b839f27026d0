package session

// This file handles the death of a process: watch sees the exit, processExited leaves the session
// out of later heartbeats, and removeProcess proposes the removal. Removing the last process ends
// the session (design section 6).

import (
	"context"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// watch waits until the process exits, whether it has a stream or not. It stops waiting
// if the join of the process is refused, or if the Host forgets the session or closes. At
// the end it releases the peer.
func (s *session) watch(p *process) {
	s.host.waiting.Go(func() {
		defer p.peer.Release()
		select {
		case <-p.peer.Exited(): // a nil channel if the process cannot be watched: never ready
			s.host.mu.Lock()
			defer s.host.mu.Unlock()
			s.processExited(p)
		case <-p.over:
		case <-s.gone:
		case <-s.host.gone:
		}
	})
}

// processExited removes a process that has exited from its session. When the last process
// is removed, the session ends. If an open or resume is still pending, the removal is sent
// under the attachment that its answer brings. The caller holds the Host's mutex.
func (s *session) processExited(p *process) {
	if s.host.sessions[s.id] != s || p.exited || s.host.closed {
		return
	}
	if i := slices.Index(s.joined, p); i >= 0 {
		s.joined = slices.Delete(s.joined, i, i+1)
	} else if p != s.opener {
		return // its join was refused meanwhile
	}
	// From now on, heartbeats do not cover the session if none of its processes is left to vouch
	// for it. No heartbeat is sent early: the leader would have to prove that it leads while it
	// writes the end of the session to the log, and the next holder would wait longer.
	p.exited = true
	// While an open or resume is pending, the opener's id may still change. In that case
	// attachAnswered removes the opener, once the answer has told the id.
	if p != s.opener || s.attaching == nil {
		s.removeProcess(p.id)
	}
}

// removeProcess proposes to remove a process from the session. Removing the last one ends the
// session.
func (s *session) removeProcess(id uint64) {
	s.repeatUntilApplied(repeatedKey{kind: repeatLeave, seq: id}, &command.Command{
		Kind: &command.Command_Leave{Leave: &command.Leave{Process: id}},
	})
}

// AwaitHolders waits until every session that now holds or waits for a lock has ended, or until ctx
// ends.
func (h *Host) AwaitHolders(ctx context.Context) {
	h.mu.Lock()
	var ends []chan struct{}
	for _, s := range h.sessions {
		if len(s.entries) > 0 {
			ends = append(ends, s.gone)
		}
	}
	h.mu.Unlock()
	if len(ends) > 0 && ctx.Err() == nil {
		h.cfg.Log.Info("waiting for holders to exit before stopping", "sessions", len(ends))
	}
	for _, ended := range ends {
		select {
		case <-ended:
		case <-ctx.Done():
			return
		}
	}
}

// noteListedProcesses adopts the process list that the cluster has for a resumed session, opener
// first. The ids were assigned by an earlier run of this agent, or by another agent.
func (s *session) noteListedProcesses(listed []*command.Process) {
	if len(listed) == 0 {
		return
	}
	s.opener.id = listed[0].Id
	s.unwatched = slices.DeleteFunc(slices.Clone(listed[1:]), func(p *command.Process) bool {
		return slices.ContainsFunc(s.joined, func(q *process) bool { return q.id == p.Id })
	})
}

// openerHungUp treats ErrHungUp as the opener's exit if that exit cannot be watched, unless the
// opener has reconnected on a newer stream.
func (s *session) openerHungUp(str *stream) {
	s.host.mu.Lock()
	defer s.host.mu.Unlock()
	if s.stream == str && s.opener.peer.Exited() == nil {
		s.processExited(s.opener)
	}
}

// boundStreamEnded handles the end of the stream of a session that cannot be resumed. This counts
// as the opener's exit, but only once the deadlines of all holds have passed: the process may be
// paused rather than dead, and may still rely on its locks.
func (s *session) boundStreamEnded() {
	s.host.mu.Lock()
	defer s.host.mu.Unlock()
	if s.host.closed || s.host.sessions[s.id] != s {
		return
	}
	s.unbound, s.host.beatSoon = true, true
	s.endIfUnbound(s.host.readClock())
	s.host.cfg.Wake()
}

// endIfUnbound ends an unbound session once the holder deadline of all its holds has passed.
func (s *session) endIfUnbound(now time.Duration) {
	if !s.unbound {
		return
	}
	s.checkDeadlines(now)
	for _, e := range s.entries {
		if e.reported && !e.lost {
			return
		}
	}
	s.processExited(s.opener)
}

// Unwatched returns the processes that the log listed in a session when it was resumed here, and
// that this run of the agent did not watch. They had joined through an earlier run of this agent,
// or through another agent. Some of them may have joined again since.
func (h *Host) Unwatched() (out []UnwatchedProcess) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.sessions {
		for _, p := range s.unwatched {
			out = append(out, UnwatchedProcess{s.id, p})
		}
	}
	return out
}

// UnwatchedProcess is a process that Unwatched returns, with its session.
type UnwatchedProcess struct {
	Session ID
	Process *command.Process
}

// RemoveUnwatched proposes to remove an unwatched process that has exited.
func (h *Host) RemoveUnwatched(x UnwatchedProcess) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.sessions[x.Session]
	if s == nil || h.closed {
		return
	}
	if i := slices.Index(s.unwatched, x.Process); i >= 0 {
		s.unwatched = slices.Delete(s.unwatched, i, i+1)
		s.removeProcess(x.Process.Id)
	}
}
