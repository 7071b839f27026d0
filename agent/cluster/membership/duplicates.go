package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// If a data directory is copied, for example with a cloned virtual machine, two agents run
// as the same Raft server. Both would vote and acknowledge log entries, and so count as
// two voters where there is only one. To prevent this, the agent that starts second waits
// until the other one has ended. Both report the problem.
//
// If the other one is the only voter, the second waits until it is restarted. Its copy lacks
// the latest grants, and no other voter would keep it from leading.

// ErrDuplicate means that this agent stops because another one runs as the same Raft server. After a
// restart, it waits until the other agent has exited.
var ErrDuplicate = errors.New("another agent runs on a copy of this data directory")

// ErrSharedID means that another agent has the same server id, as when two machines come from
// one image. This agent belongs to no cluster yet, and gets a new id at its next start.
var ErrSharedID = errors.New("another agent has the same server id; this one gets a new id when it is started again")

const (
	// duplicateInterval is how often an agent looks for a duplicate: another agent with the same server id.
	duplicateInterval = 2 * time.Second
	// duplicateTimeout limits one request to an agent that may have the same server id.
	duplicateTimeout = time.Second
	// viewTimeout is how long a starting voter waits for gossip, which may reveal a duplicate server
	// id.
	viewTimeout = time.Second
	// duplicateAge is how long Problem keeps reporting a duplicate agent after it was last seen.
	duplicateAge = 3 * duplicateInterval
	// duplicateLogInterval is the interval between log lines about a duplicate agent.
	duplicateLogInterval = time.Minute
)

// Self describes this agent.
type Self struct {
	Name        string
	Address     string // of its peer port
	ServerID    string
	Incarnation uint64
}

// DuplicatesConfig is what NewDuplicates needs. All fields are required.
type DuplicatesConfig struct {
	Self

	Network Asker
	Gossip  interface {
		View
		// Claims returns the peer addresses of other agents that publish this server id. They are only
		// hints, and may include an earlier run of this agent.
		Claims(serverID string) []string
	}
	Store Store
	// Votes reports whether this agent runs a Raft server.
	Votes func() bool
	Log   *slog.Logger
}

// Duplicates looks for a duplicate: another agent that runs as the same Raft server, on a copy of
// this agent's data directory.
type Duplicates struct {
	cfg    DuplicatesConfig
	logged rate.Sometimes

	mu      sync.Mutex // guards the rest
	address string     // where a duplicate was last seen
	seen    time.Time  // when it was last seen
	member  time.Time  // when it last answered that it runs a Raft server; zero if its last answer was no
	sole    bool       // its last answer was that it is the only voter
	// original is where AwaitNone has found the only voter at work, or "". It stays until this agent ends.
	original string
}

// NewDuplicates makes a Duplicates. It starts nothing.
func NewDuplicates(cfg DuplicatesConfig) *Duplicates {
	return &Duplicates{cfg: cfg, logged: rate.Sometimes{Interval: duplicateLogInterval}}
}

// Problem says where another agent with this server id was seen recently, and what to do. Otherwise it returns nil.
func (d *Duplicates) Problem() *finding.Finding {
	d.mu.Lock()
	address, seen, original := d.address, d.seen, d.original
	d.mu.Unlock()
	switch {
	case time.Since(seen) <= duplicateAge:
		return d.advice(address)
	case original != "":
		return finding.DuplicateOutdated.New(finding.Values{"address": original})
	}
	return nil
}

// advice says which of the two data directories may be emptied. Only the agent that runs the Raft server has
// the current log and votes, even if its host is the clone.
func (d *Duplicates) advice(address string) *finding.Finding {
	this := d.cfg.Votes()
	d.mu.Lock()
	other := time.Since(d.member) <= duplicateAge || d.original != ""
	d.mu.Unlock()
	switch {
	case this && !other:
		return finding.DuplicateThere.New(finding.Values{"address": address})
	case other && !this:
		return finding.DuplicateHere.New(finding.Values{"address": address})
	}
	return finding.Duplicate.New(finding.Values{"address": address})
}

// noteRole records what the duplicate has answered about its Raft server.
func (d *Duplicates) noteRole(t *linkpb.TermAnswer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.member, d.sole = time.Time{}, t.GetMember() && !t.GetStandby() && t.GetVoters() == 1
	if t.GetMember() {
		d.member = time.Now()
	}
}

// Heard handles another agent's check for duplicates, and records that agent if it has this
// server id.
func (d *Duplicates) Heard(other *linkpb.Twin) {
	if other != nil && other.ServerId == d.cfg.ServerID && other.Incarnation != d.cfg.Incarnation {
		d.note(other.Address)
	}
}

// note records the address of a duplicate agent, and logs it at most once per duplicateLogInterval.
func (d *Duplicates) note(address string) {
	d.mu.Lock()
	d.address, d.seen = address, time.Now()
	d.mu.Unlock()
	d.logged.Do(func() {
		d.cfg.Log.Error("two agents run on copies of one data directory", "advice", finding.Sentence(d.advice(address)),
			key.Node, d.cfg.ServerID, "this", d.cfg.Address, "other", address)
	})
}

// AwaitNone blocks until no other agent answers as this server, or ctx ends. If one has answered as the
// only voter, it blocks until ctx ends. members is as for Look.
func (d *Duplicates) AwaitNone(ctx context.Context, members []Member) error {
	for {
		if !d.keepsWaiting(d.Look(ctx, members)) {
			return ctx.Err()
		}
		if !sleep.For(ctx, duplicateInterval) {
			return ctx.Err()
		}
	}
}

// keepsWaiting reports whether AwaitNone must go on after Look has returned this address.
func (d *Duplicates) keepsWaiting(address string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if address != "" && d.sole {
		d.original = address
	}
	return address != "" || d.original != ""
}

// Look returns the address of another agent that answers as this server. It is empty if
// there is none. members are members of Raft, with their present or earlier addresses.
func (d *Duplicates) Look(ctx context.Context, members []Member) string {
	if len(members) > 1 {
		d.AwaitView(ctx)
	}
	// Ignore a duplicate that runs no Raft server: it was copied before this agent became a member,
	// and must not block a voter.
	if address, _ := d.find(ctx, d.cfg.Gossip.Claims(d.cfg.ServerID), true); address != "" {
		return address
	}
	var places []string
	for _, m := range members {
		if m.ServerID == d.cfg.ServerID {
			places = append(places, m.Address)
		}
	}
	address, _ := d.find(ctx, places, false)
	return address
}

// AwaitView waits until gossip shows another agent, but not longer than viewTimeout. It reports whether one has appeared.
func (d *Duplicates) AwaitView(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	for {
		changed := d.cfg.Gossip.Changed()
		if slices.ContainsFunc(d.cfg.Gossip.Members(), func(m Member) bool { return m.Name != d.cfg.Name }) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// find returns the address and incarnation of the first other agent in places that answers as
// this server. If raft is true, that agent must also run a Raft server. Asking directly rules
// out stale entries for an earlier run of this agent.
func (d *Duplicates) find(ctx context.Context, places []string, raft bool) (address string, incarnation uint64) {
	slices.Sort(places)
	for _, place := range slices.Compact(places) {
		if place == d.cfg.Address {
			continue
		}
		asked, cancel := context.WithTimeout(ctx, duplicateTimeout)
		r, err := d.cfg.Network.Ask(asked, place, &linkpb.Question{From: d.cfg.Name, Question: &linkpb.Question_Term{Term: &linkpb.Term{
			Twin: &linkpb.Twin{ServerId: d.cfg.ServerID, Incarnation: d.cfg.Incarnation, Address: d.cfg.Address},
		}}})
		cancel()
		// The same incarnation means that this agent has reached itself at another address.
		if err == nil && r.ServerId == d.cfg.ServerID && r.Incarnation != d.cfg.Incarnation {
			d.noteRole(r.GetTerm())
			d.note(place)
			if raft && !r.GetTerm().GetMember() {
				continue
			}
			return place, r.Incarnation
		}
	}
	return "", 0
}

// Watch looks for agents with this server id that the check at startup missed: behind a network
// partition, or new agents cloned from one image. It returns an error if this agent must stop,
// and nil when ctx ends.
func (d *Duplicates) Watch(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-chore.After(duplicateInterval):
		}
		claims := d.cfg.Gossip.Claims(d.cfg.ServerID)
		if len(claims) == 0 {
			continue
		}
		votes := d.cfg.Votes()
		address, incarnation := d.find(ctx, claims, votes)
		if address == "" {
			continue
		}
		if shared, err := shareServerID(d.cfg.Store, d.cfg.ServerID); err != nil || shared {
			return errors.Join(fmt.Errorf("%w (%s)", ErrSharedID, address), err)
		}
		// A forwarder with the same id does no harm, because it does not vote. Of two voters,
		// one has to stop: the one with the higher incarnation.
		if votes && d.cfg.Incarnation > incarnation {
			return fmt.Errorf("%w, at %s: delete nothing yet; start this agent again, and its status says which data to keep", ErrDuplicate, address)
		}
	}
}
