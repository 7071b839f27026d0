package membership

// This file has the part of the record that changes after the first start: the leader may
// make any agent of the cluster a member of Raft, and remove it again.

// JoinRaft records that this agent runs a Raft server from now on, because the leader has
// made it a member. members are all members of Raft now, this agent included, and voters is the
// target number of voters. It also marks the data directory for a cluster version; see
// Mark.
//
// Call it before the server starts. The leader may make this agent a voter soon after that,
// and then the agent has to vote after a restart, when there may be no leader to ask.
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

// Mark records that the data directory needs a program that knows this cluster version. An
// older program would ignore commands of that version, and so have another state than the
// other replicas. It refuses to start on a marked directory.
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

// Marked returns the cluster version for which the data directory is marked.
func (b *Bootstrap) Marked() uint32 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return uint32(b.rec.Version)
}

// VersionFirst returns the highest cluster version that is known to every program that has
// used the data directory. 0 means that one of them was too old to write this down.
func (b *Bootstrap) VersionFirst() uint32 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rec.VersionFirst
}

// Members returns the members of Raft when this agent became one of them. They may have
// changed since. It is empty if this agent is no member.
func (b *Bootstrap) Members() []Member {
	rec, _ := b.current() // a save that failed has changed nothing in it
	d, _ := decision(rec)
	return d.Members
}
