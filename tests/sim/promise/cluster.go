//go:build stepwise

package promise

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/agent/local/watch"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// This file plays Raft. Only the newest leader commits entries, and only it can begin a confirm round
// that succeeds. A deposed one goes on with its last state, until it steps down.

type leaderEnd = leader.StepwiseLink

// server is one leadership.
type server struct {
	leader.Stepwise
	proposer *consensus.Stepwise
	changes  *watch.Replica

	// stuckWith is the length of a queue that has to wait for the entries in flight.
	stuckWith int
	// sweepDue is true if the sweeper's timer has fired, and expiring while it confirms.
	sweepDue, expiring bool
	endings            endings
}

// entry is a committed entry.
type entry struct {
	term uint64
	data []byte
}

func (e entry) commands() []*command.Command {
	var decoded command.Entry
	must(proto.Unmarshal(e.data, &decoded))
	return decoded.Commands
}

// elect makes a new leader, which commits the first n of the old one's uncommitted entries.
func (w *world) elect(n int) {
	term := uint64(1)
	if old := w.leader; old != nil {
		for _, data := range old.proposer.UncommittedEntries()[:n] {
			w.log = append(w.log, entry{old.Term(), data})
		}
		w.deposed, term = old, old.Term()+1
	}
	s := &server{changes: watch.NewReplica()}
	s.proposer = consensus.NewStepwise(term, s.changes)
	first := []*command.Command{{Kind: &command.Command_Establish{Establish: &command.Establish{ClusterId: "c", ServerId: "s"}}}}
	if term == 1 {
		first = append(first, &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionNewest}}})
	}
	w.log = append(w.log, entry{term, s.proposer.Entry(first...)})
	for _, e := range w.log {
		s.proposer.Apply(e.term, e.data)
	}
	s.Stepwise = leader.StartStepwise(leader.Config{Leadership: s.proposer.Leadership, Clock: w.leaderClock, Changes: s.changes, Log: silent}, s.state())
	s.proposer.Lead(s.Stepwise)
	w.leader = s
	w.resume(propose, commit, answer, beginSweep, endSweep)
	w.readLog()
}

func (s *server) state() *fsm.State { return s.proposer.State() }

func (s *server) canBegin() bool { return s.proposer.Queued() > s.stuckWith }

func (s *server) begin() {
	if s.stuckWith = 0; !s.proposer.Begin() {
		s.stuckWith = s.proposer.Queued()
	}
}

func (w *world) commit() entry {
	e := entry{w.leader.Term(), w.leader.proposer.Commit()}
	w.log = append(w.log, e)
	if w.owner != nil {
		w.leader.endings.noteEntry(e)
	}
	w.readLog()
	return e
}

// transfer hands the leadership over: the entries in flight commit, the queue is refused, and the links end.
func (w *world) transfer() {
	old := w.leader
	for old.proposer.Uncommitted() > 0 {
		w.commit()
	}
	old.proposer.StepDown()
	w.elect(0)
	w.deposed = nil
}

// fromElsewhere queues a command of another host.
func (w *world) fromElsewhere(c *command.Command) {
	must(w.leader.proposer.Propose(consensus.Proposal{Command: c, Done: func(*command.Result, error) {}}))
}

// lockInLog is a lock in the newest committed state.
type lockInLog struct {
	fsm.LockInfo
	taken   bool
	granted time.Duration // when the log first had this token
}

func (w *world) readLog() {
	view := w.leader.state().View()
	for i, name := range names {
		l := lockInLog{granted: w.now}
		l.LockInfo, l.taken = view.Get(name)
		if was := w.locks[i]; was.Holder.GetToken() == l.Holder.GetToken() {
			l.granted = was.granted
		}
		w.locks[i] = l
	}
}

// holder returns a session's hold of the lock, or nil.
func (l *lockInLog) holder(id fsm.ID) *command.Holder {
	if string(l.Holder.GetSession()) == string(id[:]) {
		return l.Holder
	}
	for _, h := range l.HeldBy {
		if string(h.Session) == string(id[:]) {
			return h
		}
	}
	return nil
}

func plainTake(owner string, ttl time.Duration, terms *command.Terms) *command.Command {
	ask := &command.PlainAcquire{Owner: owner, Lock: names[0], TtlNanos: uint64(ttl), Identity: "uid:1"}
	if terms == nil {
		return &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: ask}}
	}
	c := &command.Command{}
	c.SetPlainTake(ask, terms)
	return c
}

func plainRelease(owner string, token uint64) *command.Command {
	return &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: owner, Lock: names[0], Token: token}}}
}

// The rival is a plain owner on another host, whose lease outlasts every schedule.
const (
	rival    = "rival"
	rivalTTL = time.Hour
)

var rivalID = fsm.PlainID(rival, names[0])
