package leader

import (
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link/linkpb"
)

// noteRelease keeps the proposal of a plain release until admitRelease needs it.
func (l *Leader) noteRelease(p *linkpb.Propose) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releases[p.Command] = p
}

// forgetRelease removes and returns the proposal that noteRelease kept, or nil.
func (l *Leader) forgetRelease(c *command.Command) *linkpb.Propose {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.releases[c]
	delete(l.releases, c)
	return p
}

// admitRelease keeps a delayed plain release of a shared lock from ending a newer hold of the same
// owner. The token cannot prevent that, because all holders of a shared lock have the same token.
//
// If the release is a retry, and the owner's hold has ended since it was first sent, the answer is
// STALE_TOKEN: nothing is left to release. If the leader cannot tell which hold is meant, the
// answer is SUPERSEDED, and the agent decides.
func (l *Leader) admitRelease(c *command.Command, s *fsm.State, touched bool) *command.Result {
	sent, p := l.forgetRelease(c), c.GetPlainRelease()
	if sent == nil || !s.Shares(p.Lock, p.Token) {
		return nil
	}
	switch freed, known := l.changes.Freed(fsm.PlainID(p.Owner, p.Lock), sent.GetSince()); {
	case freed && sent.Again:
		return &command.Result{Code: command.Code_CODE_STALE_TOKEN, Detail: "the hold has ended, and the owner may have taken the lock again"}
	case freed, touched, !known:
		return &command.Result{Code: command.Code_CODE_SUPERSEDED, Detail: "the owner may have taken the lock again since the release was sent"}
	}
	return nil
}
