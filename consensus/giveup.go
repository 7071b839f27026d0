package consensus

import (
	"errors"
	"slices"
	"time"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// A leader whose disk hangs, or whose log does not reach its followers, can still send
// heartbeats, because these need no disk and are short. They keep the followers from
// electing another leader, for ever (hashicorp/raft#503). TestStalledDiskOfTheLibrary
// shows it.
//
// So a round may take ApplyTimeout at most. After that the leader gives up: it sends
// nothing any more as the leader of this term. The others then elect a new leader, and
// its own lease runs out. For a while it also does not become a candidate, if the others
// can elect without it: its log could make it win every election, and it would again fail
// to commit.
//
// This is a fault of the library, but the repair is not in package hraft, because it
// consists of rules about rounds, leaderships and candidates.

// leadershipEnded reacts to the error that ended a leadership. It returns true if this node must
// not lead in the term again.
func (n *Node) leadershipEnded(term uint64, why error) (gaveUp bool) {
	if !errors.Is(why, errTooSlow) {
		return errors.Is(why, ErrWrongCluster) || errors.Is(why, hraft.ErrTransferStuck)
	}
	select {
	case <-n.closing: // rounds get less time during Close, so this is not a failure
		return true
	default:
	}
	n.log.Warn("leader could not commit in time", "term", term, "bound", n.cfg.ApplyTimeout)
	n.giveUp(term)
	if n.isOnlyVoter() {
		n.fatal(ErrStalled)
	}
	return true
}

// Resign gives this leadership up without a transfer: the leader falls silent, and the others elect
// another one. It does nothing and returns false if the leadership has ended, or if the others cannot elect
// without it.
func (l *Leadership) Resign() bool {
	if !l.node.leads(l.term) || !l.node.othersCanElect() {
		return false
	}
	l.node.giveUp(l.term)
	return true
}

func (n *Node) giveUp(term uint64) {
	n.givenUp.Store(term)
	if n.othersCanElect() {
		n.yields.Store(true)
		time.AfterFunc(n.cfg.ApplyTimeout, func() { n.yields.Store(false) })
	}
}

// othersCanElect reports whether the other voters can elect a leader without this server.
// They must be a majority by themselves, because this server does not vote for them: it
// has entries that they lack.
func (n *Node) othersCanElect() bool {
	servers, err := n.Servers()
	voters, inReach := 0, 0
	for _, s := range servers {
		if s.Voter {
			voters++
		}
		if s.Voter && s.ID != n.cfg.ServerID && n.contacts.silence(s.ID) <= n.cfg.HeartbeatTimeout {
			inReach++
		}
	}
	return err == nil && inReach > voters/2
}

func (n *Node) isOnlyVoter() bool {
	servers, err := n.Servers()
	return err == nil && !slices.ContainsFunc(servers, func(s Server) bool { return s.Voter && s.ID != n.cfg.ServerID })
}

// mustBeSilent reports whether this node must send nothing as the leader of the given term. That is
// so if it gave up the term, or if it must stop, which may take up to closeTimeout.
func (n *Node) mustBeSilent(term uint64) bool { return n.stopping.Load() || term <= n.givenUp.Load() }
