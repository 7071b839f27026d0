package membership

// This file has the part of the record that changes after the first start: the leader may
// make any agent of the cluster a member of Raft, and remove it again.

// JoinRaft records that the leader has made this agent a Raft member. members is Raft's current
// configuration, including this agent, and voters is the target number of voters. mark is the
// cluster version that the data directory requires from now on (see Mark).
//
// Call JoinRaft before the server starts. The agent may soon become a voter, and must then vote
// after a restart even if there is no leader to ask.
func (b *Bootstrap) JoinRaft(mark uint32, members []Member, voters int) error {
	peers := make([]peer, len(members))
	for i, m := range members {
		peers[i] = peer{Name: m.Name, ServerID: m.ServerID, Address: m.Address}
	}
	_, err := b.update(func(r *record) bool {
		r.Listed, r.Members, r.Voters = true, peers, voters
		r.Version = max(r.Version, int(mark))
		return true
	})
	return err
}

// LeaveRaft records that this agent runs no Raft server any more, because the leader has
// removed it.
func (b *Bootstrap) LeaveRaft() error {
	_, err := b.update(func(r *record) bool {
		was := r.Listed
		r.Listed = false
		return was
	})
	return err
}

// Mark records that the data directory requires this cluster version. Older binaries then
// refuse to start, because they would ignore that version's commands and diverge from the other
// replicas.
func (b *Bootstrap) Mark(version uint32) error {
	_, err := b.update(func(r *record) bool {
		if r.Version >= int(version) {
			return false
		}
		r.Version = int(version)
		return true
	})
	return err
}

// Marked returns the cluster version that the data directory requires.
func (b *Bootstrap) Marked() uint32 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return uint32(b.rec.Version)
}

// VersionFirst returns the highest cluster version supported by every binary that has used the
// data directory. It is 0 if one of them predates this field.
func (b *Bootstrap) VersionFirst() uint32 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rec.VersionFirst
}

// Members returns Raft's configuration at the time when this agent joined it, which may be out
// of date. It is empty if this agent is not a member.
func (b *Bootstrap) Members() []Member {
	rec, _ := b.current() // the record stays valid after a failed save
	d, _ := decision(rec)
	return d.Members
}
