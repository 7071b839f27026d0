package consensus

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// unusedTerm returns a Raft term that was never used before, for an election that depends on a
// server with an unverified log. After a disk restore, the next term may already have had a leader,
// now unreachable. Two leaders in one term would make the replicas diverge forever, because Raft
// compares entries by term and index only.
//
// The new term is the Unix time in milliseconds, which is far above any term reached by counting
// elections. A term that is already close to that value, or above it, is returned unchanged.
func (n *Node) unusedTerm(term uint64) uint64 {
	now := n.cfg.Wall()
	since := now.Add(-unverifiedTimeouts * n.cfg.ElectionTimeout)
	if term >= uint64(max(since.UnixMilli(), 0)) {
		return term
	}
	return uint64(now.UnixMilli())
}

// ErrOutgrown means that the disk was restored from before the cluster grew: it lists this server
// as the only voter, but there are others now. The server must not start on its own, because it
// would elect itself and overwrite their newer entries. It may start once a leader tells it to
// (Config.Led). A risk remains: if that leader dies before sending anything, the server still
// elects itself.
var ErrOutgrown = errors.New("the data directory is out of date: it lists this server as the only voter, but the cluster has other voters now")

// renewTermOfOnlyVoter stores a never-used term if this server is the only voter. A single voter
// elects itself without asking anybody, but after a disk restore its non-voters may have entries
// that it has lost. Call this before raft reads its term. It returns ErrOutgrown if another voter
// has a newer log.
func (n *Node) renewTermOfOnlyVoter() error {
	term, err := n.cfg.Stable.GetUint64([]byte(hraft.StoredTerm))
	if err != nil || term == 0 {
		return nil // there is no term, or raft reports the error when it reads the term
	}
	members, err := hraft.StoredMembers(n.cfg.Config)
	if err != nil {
		return err
	}
	var voters []raft.ServerID
	var others []Server
	for _, s := range members.Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s.ID)
		} else {
			others = append(others, Server{ID: s.ID, Address: string(s.Address)})
		}
	}
	if !slices.Equal(voters, []raft.ServerID{n.cfg.ServerID}) || n.cfg.Led {
		return nil
	}
	if end, err := hraft.StoredEnd(n.cfg.Config); err != nil {
		return err
	} else if n.cfg.Outgrown(others, LogEnd{Term: end.Term, Index: end.Index}) {
		return ErrOutgrown
	}
	return n.cfg.Stable.SetUint64([]byte(hraft.StoredTerm), n.unusedTerm(term))
}
