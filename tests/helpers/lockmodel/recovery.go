package lockmodel

import "github.com/raftlock/raftlock/fsm"

// FollowRecovery does nothing unless s belongs to another cluster than the model. That cluster was then
// recovered with all entries that the model has, and s has applied only its first Establish.
//
// How far the counters have jumped depends on the wall clock, which no entry has. So the model
// takes that from the state machine.
func (m *Model) FollowRecovery(s *fsm.State) {
	if m.cluster == s.ClusterID() || m.cluster == "" && s.Token() == 0 { // even a cluster without a log can be recovered
		return
	}
	m.cluster, m.version, m.voters = s.ClusterID(), max(m.version, 2, s.Version()), s.Voters()
	m.token, m.attached, m.recovered = max(m.token+1<<40, s.Token()), m.attached+1<<40, true
	for _, x := range m.sessions {
		x.ticks = 0
	}
}

// learnAttachments takes the attachment counter from the first open or resume after a recovery.
func (m *Model) learnAttachments(got []fsm.Event) {
	for _, e := range got {
		if m.recovered && e.Attachment > m.attached {
			m.attached, m.recovered = e.Attachment-1, false
		}
	}
}
