package consensus

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// This file finds a Raft term that was never used, for an election that depends on an unverified log. After a disk
// restore, the next term may already have had a leader, now unreachable. Two leaders in one term would make the
// replicas diverge forever, because Raft compares entries by term and index only.
//
// So the term leaps to the Unix time in milliseconds, which is far above any term reached by counting elections.
// A term can be ahead of the clock already, because some clock was wrong. It then leaps by a random amount, since
// a fixed one would repeat a leap that was forgotten.

const (
	// A random leap is at least leapMin, to pass the ordinary elections that were forgotten, and adds less than
	// leapSpread to that. The clock makes up for one leap in 19 minutes at most.
	leapMin    = 1 << 16
	leapSpread = 1 << 20
	// rivalTimeouts is for how many election timeouts a candidate leaves the election to a rival that has leapt.
	// That covers the rival's timer, which takes up to two, and its pre-vote.
	rivalTimeouts = 4
)

// leaps is what a candidate remembers of random leaps. Nobody else can tell such a term from one that was used long
// ago, so only the candidate that drew it may use it.
type leaps struct {
	mu       sync.Mutex // guards the rest
	from, to uint64     // this server's last random leap
	at       time.Time
	// overtaken is when a voter last answered with a later term, which may be a rival's leap.
	overtaken time.Time
}

// isUnused reports whether an election's term comes from a recent leap: anybody's to the clock, or this server's
// own random one.
func (n *Node) isUnused(term uint64) bool {
	recent := unverifiedTimeouts * n.cfg.ElectionTimeout
	now := n.cfg.Wall()
	behind := term < termAt(now.Add(-recent))
	ahead := term > termAt(now)
	if !behind && !ahead {
		return true
	}
	l := &n.leaps
	l.mu.Lock()
	defer l.mu.Unlock()
	own := term == l.to+1
	return own && time.Since(l.at) <= recent
}

func termAt(t time.Time) uint64 { return uint64(max(t.UnixMilli(), 0)) }

// leap returns the term that follows term in a leap. It returns term itself if a rival goes first: otherwise each
// could outbid the other's leap again and again.
func (n *Node) leap(term uint64) uint64 {
	if now := termAt(n.cfg.Wall()); term < now {
		return now
	}
	l := &n.leaps
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.overtaken) < rivalTimeouts*n.cfg.ElectionTimeout {
		return term
	}
	// Several pre-votes of a ballot may ask, and raft takes any of the answers. So each term has one leap.
	if term > l.from {
		l.from, l.to = term, term+leapMin+n.cfg.Random(leapSpread)
	}
	l.at = time.Now()
	return l.to
}

// overtake notes that a voter has answered a pre-vote with a later term.
func (l *leaps) overtake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.overtaken = time.Now()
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
	return n.cfg.Stable.SetUint64([]byte(hraft.StoredTerm), n.leap(term))
}
