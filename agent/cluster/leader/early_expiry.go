package leader

import (
	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/fsm"
)

// EndLease treats a session's lease as over, so that the caller may propose its expiry. Danger: the
// holder still relies on its locks. Only agent/faults may call this.
func (l *Leader) EndLease(s fsm.SessionInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopRenewing(lease.Expired{ID: s.ID, Attachment: s.Attachment, Incarnation: s.Incarnation})
}
