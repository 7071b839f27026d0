package consensus

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// unusedTerm returns a term that was never used before. It is for an election that is decided by a
// server that has not verified its log. The servers may have forgotten an earlier election with the
// same term, and the leader of that term may still exist out of reach, with entries of its own.
// Raft compares logs by their terms, so with two leaders of one term the replicas would differ for
// ever.
//
// So such an election uses the clock's milliseconds as its term. No cluster holds
// elections so often that its terms get that high, so all earlier terms are lower. If the given
// term is already as high as the clock was a moment ago, or higher, it is returned as it is.
func (n *Node) unusedTerm(term uint64) uint64 {
	now := n.cfg.Wall()
	since := now.Add(-unverifiedTimeouts * n.cfg.ElectionTimeout)
	if term >= uint64(max(since.UnixMilli(), 0)) {
		return term
	}
	return uint64(now.UnixMilli())
}

// ErrOutgrown means that this server must not start by itself. Its disk says that it is the only
// voter, but the cluster has others by now. So the disk was restored to a time before the cluster
// grew. The server would elect itself, and make the others delete all that they have stored since.
// It may start when a leader says that it is a member (Config.Led). If that leader dies before it
// has sent the server anything, the server leads alone all the same.
var ErrOutgrown = errors.New("the data directory is out of date: it lists this server as the only voter, but the cluster has other voters now")

// renewTermOfOnlyVoter moves to an unused term if this server is the only voter. Such a server asks
// no other server before it leads, but its standbys may have entries that it has forgotten. It must
// be called before raft reads its term. It returns ErrOutgrown if another server votes and has a
// newer log.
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
