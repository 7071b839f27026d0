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

// watch starts a goroutine that waits for the process to exit, even if its stream has closed. The
// goroutine also ends if the join is refused, the session is dropped or the Host closes, and then
// releases the peer.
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

// processExited removes a process that has exited from its session. When the last process is
// removed, the session ends. If an open or resume is pending, the removal is sent after its answer.
// The caller holds the Host's mutex.
func (s *session) processExited(p *process) {
	if s.host.sessions[s.id] != s || p.exited || s.host.closed {
		return
	}
	s.lease.expire(s.host.readClock()) // a program may exit because it has lost a lock
	if i := slices.Index(s.joined, p); i >= 0 {
		s.joined = slices.Delete(s.joined, i, i+1)
	} else if p != s.opener {
		return // the process's join was refused meanwhile
	}
	// Later heartbeats skip the session if it has no live process left. Do not send one early: the
	// leader's quorum check for it would compete with committing the session's end, and delay the
	// next holder.
	p.exited = true
	if p == s.opener {
		s.abandonUnused()
	}
	// A pending open or resume may still change the id of the process that opened the session, so
	// attachAnswered removes that process once the id is known.
	if p != s.opener || !s.attachment.pending() {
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

// noteListedProcesses adopts the cluster's process list for a resumed session. The first entry is
// the process that opened the session. The ids were assigned by another agent, or an earlier run of
// this one.
func (s *session) noteListedProcesses(listed []*command.Process) {
	if len(listed) == 0 {
		return
	}
	s.opener.id = listed[0].Id
	s.unwatched = slices.DeleteFunc(slices.Clone(listed[1:]), func(p *command.Process) bool {
		return slices.ContainsFunc(s.joined, func(q *process) bool { return q.id == p.Id })
	})
}

// openerHungUp treats a closed connection as the exit of the process that opened the session. It
// does nothing if the kernel can report that exit, or if the process has reconnected.
func (s *session) openerHungUp(str *stream) {
	s.host.mu.Lock()
	defer s.host.mu.Unlock()
	if s.stream == str && s.opener.peer.Exited() == nil {
		s.processExited(s.opener)
	}
}

// boundStreamEnded handles the end of the stream of a session that cannot be resumed. The process
// counts as exited only after the deadlines of all its holds have passed, because it may be paused
// rather than dead, and may still rely on its locks.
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

// endIfUnbound ends a non-resumable session whose stream has closed, once the deadlines of all its
// holds have passed.
func (s *session) endIfUnbound(now time.Duration) {
	if !s.unbound {
		return
	}
	s.lease.expire(now)
	for _, e := range s.entries {
		if e.inUse() {
			return
		}
	}
	s.processExited(s.opener)
}

// Unwatched returns the processes of resumed sessions whose exit this agent is not watching,
// because they joined through another agent or before a restart. Some may have rejoined since.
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
