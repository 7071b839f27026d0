package leader

import (
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// noteRelease keeps the proposal of a plain release until admitRelease needs it.
func (l *Leader) noteRelease(c *command.Command, p *linkpb.Propose) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releases[c] = p
}

// forgetRelease removes and returns the proposal that noteRelease kept, or nil.
func (l *Leader) forgetRelease(c *command.Command) *linkpb.Propose {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.releases[c]
	delete(l.releases, c)
	return p
}

func renewsPlain(c *command.Command) bool {
	return command.PlainAcquireOf(c) != nil || c.GetPlainRenew() != nil
}

// noteRenewal notes that an acquire or renewal of a plain hold is about to enter the log.
func (l *Leader) noteRenewal(c *command.Command, s *fsm.State) {
	id := fsm.PlainID(command.OwnerOf(c), command.LockOf(c))
	if sess, _ := s.Session(id); sess.Holds > 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.renewals[id] = s.Index()
	}
}

// renewalApplied raises the index that noteRenewal has noted. That was the last entry with commands,
// but a heartbeat's answer also counts Raft's own entries, which may lie in between. The caller holds mu.
func (l *Leader) renewalApplied(id fsm.ID) {
	if _, noted := l.renewals[id]; noted {
		l.renewals[id] = max(l.renewals[id], l.changes.Index()-1)
	}
}

// renewedSince reports whether a plain hold may have been renewed after the entry index was applied.
func (l *Leader) renewedSince(id fsm.ID, index uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, renewed := l.renewals[id]
	return renewed && at >= index
}

// admitRelease keeps a delayed plain release from ending a hold that its owner has asked for since. A token
// that the caller has named prevents that, unless all who share the lock have it, or the hold may have been
// given to several acquires.
//
// If the release is a retry, and the owner's hold has ended since it was first sent, the answer is
// STALE_TOKEN: nothing is left to release. If the leader cannot tell which hold is meant, the
// answer is SUPERSEDED, and the agent decides.
func (l *Leader) admitRelease(c *command.Command, s *fsm.State, touched bool) *command.Result {
	sent, p := l.forgetRelease(c), command.PlainReleaseOf(c)
	if sent == nil {
		return nil
	}
	id := fsm.PlainID(p.Owner, p.Lock)
	if sent.ByToken && s.HasSoleAcquire(id) && !s.Shares(p.Lock, p.Token) {
		return nil
	}
	if sent.Unsure {
		if _, exists := s.Session(id); exists || touched {
			return superseded()
		}
		return nil // it can end nothing
	}
	renewed := l.renewedSince(id, min(sent.GetSince(), s.Index())) // a renewal in this batch has s.Index()
	if !renewed && !s.Shares(p.Lock, p.Token) {
		return nil
	}
	// The hold that the release means may have expired before the sending. Then only a grant follows.
	taken, _ := l.changes.Taken(id, sent.GetSince())
	switch freed, known := l.changes.Freed(id, sent.GetSince()); {
	case freed && sent.Again:
		return &command.Result{Code: command.Code_CODE_STALE_TOKEN, Detail: "the hold has ended, and the owner may have taken the lock again"}
	case renewed, taken, freed, touched, !known:
		return superseded()
	}
	return nil
}

func superseded() *command.Result {
	return &command.Result{Code: command.Code_CODE_SUPERSEDED, Detail: "the owner may have taken the lock again since the release was sent"}
}
