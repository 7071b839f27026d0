package session

import (
	"crypto/subtle"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/local/translate"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// join adds the process at the other end of a stream to a session that this agent knows. The
// process gets its answer once the join is committed. A process whose exit cannot be watched is
// never removed, so the session ends only when it is closed or its lease runs out.
func (h *Host) join(q *api.Join, str *stream, peer Peer, now time.Duration) (*streamOwner, error) {
	hash := hashOf(q.Secret)
	if len(q.Session) != 16 || len(q.Secret) < 16 {
		return nil, str.refuse(0, api.Reason_REASON_INVALID, fmt.Sprintf("a join needs a session id of 16 bytes and a secret of at least 16 bytes, got %d and %d", len(q.Session), len(q.Secret)))
	}
	s := h.sessions[ID(q.Session)]
	switch {
	case s == nil:
		return nil, str.refuse(0, api.Reason_REASON_NOT_FOUND, "this agent does not know the session: the process that opened it must open or resume it here first")
	case subtle.ConstantTimeCompare(s.secretHash[:], hash[:]) != 1:
		return nil, str.refuse(0, api.Reason_REASON_DENIED, "wrong secret for this session")
	}
	p := s.processOf(peer, q.ProcessKey)
	if p == nil {
		if s.closed {
			return nil, str.refuse(0, api.Reason_REASON_SESSION_ENDED, "the session is being closed")
		}
		if len(s.joined)+1 >= command.ProcessesMax || len(s.repeated) >= s.entriesMax() {
			return nil, str.refuse(0, api.Reason_REASON_LIMIT, fmt.Sprintf("the session has %d processes, which is the limit: open another session", command.ProcessesMax))
		}
		p = h.newProcess(peer, q.ProcessKey)
		s.joined = append(s.joined, p)
		s.watch(p)
		s.addProcess(p)
		if h.older != nil {
			h.older.addProcess(s, p)
		}
	} else {
		peer.Release()
		if p.stream != nil {
			p.stream.supersede()
		}
	}
	p.stream, p.answered = str, false
	p.beat(q.ClockNanos, now)
	h.sendReach(str)
	s.tellJoined(p)
	return &streamOwner{s: s, p: p, joined: true}, nil
}

// processOf returns the living process of s that matches the peer, or nil.
func (s *session) processOf(peer Peer, key []byte) *process {
	if !s.opener.exited && s.opener.is(peer, key) {
		return s.opener
	}
	for _, p := range s.joined {
		if p.is(peer, key) {
			return p
		}
	}
	return nil
}

// tellJoined answers a join once it is committed. Only from then on does the process keep the
// session alive. If the process that opened the session dies first, the session ends.
func (s *session) tellJoined(p *process) {
	if p.stream == nil || p.answered || !s.attachment.wasAccepted() || s.joining(p.id) {
		return
	}
	p.answered = true
	p.stream.send(&api.SessionResponse{Response: &api.SessionResponse_Attached{Attached: &api.Attached{
		Reason: api.Reason_REASON_OK, DeadlineNanos: uint64(s.lease.deadline), TtlNanos: uint64(s.lease.ttl), ClockNanos: uint64(s.host.cfg.Clock()),
	}}})
}

// joining reports whether the join of a process is not committed yet.
func (s *session) joining(id uint64) bool {
	_, joining := s.repeated[repeatedKey{kind: repeatJoin, seq: id}]
	return joining
}

// joinAnswered handles the cluster's answer to a join.
func (s *session) joinAnswered(id uint64, r *command.Result) {
	for i, p := range s.joined {
		if p.id != id {
			continue
		}
		if r.Code == command.Code_CODE_OK {
			s.tellJoined(p)
			return
		}
		s.joined = slices.Delete(s.joined, i, i+1)
		close(p.over)
		if p.stream != nil {
			_ = p.stream.refuse(0, translate.Reason(r.Code), r.Detail)
			p.stream.finish()
			p.stream = nil
		}
		return
	}
}

// handleJoined handles a request on the stream of a joined process, which may send only heartbeats.
// It returns false if the stream is over.
func (s *session) handleJoined(p *process, str *stream, r *api.SessionRequest) bool {
	s.host.mu.Lock()
	defer s.host.mu.Unlock()
	b := r.GetBeat()
	if b == nil || p.stream != str || s.host.sessions[s.id] != s {
		return false
	}
	p.beat(b.ClockNanos, s.host.cfg.Clock())
	return true
}

// endJoinedStreams ends the streams of the processes that joined s. If the session has moved to
// another agent, the streams close without a reason, so that the processes rejoin there.
func (s *session) endJoinedStreams(why api.Reason) {
	for _, p := range s.processes() {
		if p.stream == nil {
			continue
		}
		switch {
		case why == api.Reason_REASON_SUPERSEDED:
		case p.answered:
			p.stream.send(ended(why))
		default:
			_ = p.stream.refuse(0, final(why), "the session ended before the join was applied")
		}
		p.stream.finish()
		p.stream = nil
	}
}

// final returns the reason for refusing a pending join when the session ends. It maps OK (a normal
// close) to SESSION_ENDED, because OK would mean that the join succeeded.
func final(why api.Reason) api.Reason {
	if why == api.Reason_REASON_OK {
		return api.Reason_REASON_SESSION_ENDED
	}
	return why
}

// addProcess proposes to add a process to the session.
func (s *session) addProcess(p *process) {
	s.repeatUntilApplied(repeatedKey{kind: repeatJoin, seq: p.id}, &command.Command{
		Kind: &command.Command_Join{Join: &command.Join{SecretHash: s.secretHash[:], Process: p.command()}},
	})
}
