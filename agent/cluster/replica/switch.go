package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// removedAfter is how long one leader must keep reporting this server as removed before it is
	// stopped. Until the removal is committed, the next leader may still need the server.
	removedAfter = 30 * time.Second
	// retryAfter is the initial backoff after the server fails to start. It doubles up to
	// retryAfterMax.
	retryAfter    = time.Second
	retryAfterMax = time.Minute
)

// errTooOld: the cluster uses commands that this program does not know.
var errTooOld = errors.New("the cluster needs a newer version of this program on Raft members")

// SwitchConfig is what NewSwitch needs. All fields are required.
type SwitchConfig struct {
	// Self is this agent.
	Self   membership.Self
	Server *Server
	// ClusterID returns the id of this agent's cluster.
	ClusterID func() string
	// Members asks the leader for the members of Raft, and the target number of voters.
	Members    func(ctx context.Context) (members []membership.Member, voters int, err error)
	Duplicates Duplicates
	Record     Record
	// TryDisk returns an error if the data directory's disk has no room for a Raft server.
	TryDisk func() error
	// Marked is called after the data directory's required cluster version was raised. The leader
	// waits to hear of that.
	Marked func()
	// Switched is called after the server was started or stopped.
	Switched func()
	Log      *slog.Logger
}

// Duplicates looks for another agent that runs on a copy of this agent's data. *membership.Duplicates
// implements it.
type Duplicates interface {
	Look(ctx context.Context, members []membership.Member) (address string)
}

// Record keeps on disk whether this agent is a member of Raft. *membership.Bootstrap
// implements it, and describes the methods. If one of them fails, the agent must stop.
type Record interface {
	JoinRaft(mark uint32, members []membership.Member, voters int) error
	LeaveRaft() error
	Mark(version uint32) error
	Marked() uint32
}

// Switch starts and stops this agent's Raft server, without affecting sessions. The leader's
// heartbeat answers say whether the server is a member. If the server cannot start, for example
// on a full disk, the agent runs without it and Switch retries.
//
// A stopped server keeps its files and its id. When restarted, it catches up as after a network
// partition.
type Switch struct {
	cfg    SwitchConfig
	server switched
	wake   chan struct{} // capacity 1: signals a new heartbeat answer

	// Only Run uses these.
	next  time.Time     // the next attempt is not made before this time
	pause time.Duration // the backoff after the next failure
	left  bool          // the record says that this agent is no member

	mu   sync.Mutex         // guards the rest
	said *linkpb.BeatAnswer // the newest answer to a heartbeat; nil: none has come yet
	term uint64             // the leader's term in that answer
	// removed is when the current leader began to report this server as removed, or zero if it does
	// not.
	removed time.Time
	problem *finding.Finding // why the server does not run although it should; nil: nothing is wrong
}

// switched is the part of Server that Switch uses.
type switched interface {
	Node() *consensus.Node
	start(clusterID string, added bool, record func() error) error
	Stop() error
	Role() string
	useJournal() error
}

// NewSwitch makes a Switch. It starts nothing.
func NewSwitch(cfg SwitchConfig) *Switch {
	return &Switch{cfg: cfg, server: cfg.Server, wake: make(chan struct{}, 1), pause: retryAfter}
}

// Heard handles an answer to a heartbeat, from the leader of the given term. It never blocks.
func (w *Switch) Heard(term uint64, a *linkpb.BeatAnswer) {
	none := a.Membership == linkpb.Membership_MEMBERSHIP_NONE
	w.mu.Lock()
	if !none || term != w.term {
		w.removed = time.Time{}
	}
	if none && w.removed.IsZero() {
		w.removed = time.Now()
	}
	w.said, w.term = a, term
	w.mu.Unlock()
	sleep.Wake(w.wake)
}

// Problem says why the server does not run although the leader wants it to. It is nil if
// nothing is wrong.
func (w *Switch) Problem() *finding.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.problem
}

// Removed reports whether the leader's last answer said that this agent is no member.
func (w *Switch) Removed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.removed.IsZero()
}

// Run starts or stops the server after each heartbeat answer, until ctx ends. Without a leader
// it does nothing. It returns an error if the agent must stop.
func (w *Switch) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.wake:
		}
		w.mu.Lock()
		said, removed := w.said, w.removed
		w.mu.Unlock()
		runs, mayTry := w.server.Node() != nil, !time.Now().Before(w.next)
		var err error
		switch said.Membership {
		case linkpb.Membership_MEMBERSHIP_MEMBER:
			switch {
			case !mayTry:
			case runs:
				if err = w.mark(said.Mark); err == nil {
					w.useJournal()
				}
			default:
				err = w.start(ctx, said.Mark)
			}
		case linkpb.Membership_MEMBERSHIP_NONE:
			if time.Since(removed) < removedAfter {
				break
			}
			if runs {
				err = w.stop()
			} else if mayTry && !w.left {
				err = w.leave()
			}
		}
		if err != nil {
			return err
		}
	}
}

// start starts the server. If that is impossible or unsafe, it schedules a retry.
func (w *Switch) start(ctx context.Context, mark uint32) error {
	if mark > command.VersionNewest {
		w.retry(errTooOld)
		return nil
	}
	members, voters, err := w.cfg.Members(ctx)
	if err != nil {
		w.retry(fmt.Errorf("%w: %w", errAskLeader, err))
		return nil
	}
	for _, m := range members {
		// Our server id at another address means that our data directory is a copy. Do not start: the
		// original may only be restarting.
		if m.ServerID == w.cfg.Self.ServerID && m.Address != w.cfg.Self.Address {
			w.retry(fmt.Errorf("%w: Raft's configuration has this server id at %s", membership.ErrDuplicate, m.Address))
			return nil
		}
	}
	if duplicate := w.cfg.Duplicates.Look(ctx, members); duplicate != "" {
		w.retry(fmt.Errorf("%w, at %s", membership.ErrDuplicate, duplicate))
		return nil
	}
	if ctx.Err() != nil {
		return nil
	}
	var unsaved error
	err = w.server.start(w.cfg.ClusterID(), true, func() error {
		if err := w.cfg.TryDisk(); err != nil { // check first: a failed JoinRaft stops the whole agent
			return err
		}
		w.left = false
		unsaved = w.cfg.Record.JoinRaft(mark, members, voters)
		return unsaved
	})
	switch {
	case unsaved != nil:
		return unsaved
	case err != nil:
		w.retry(err)
		return nil
	}
	w.succeeded()
	w.cfg.Switched()
	w.cfg.Log.Info("started the Raft server: the leader added this agent")
	return nil
}

// retry records why the server is not running, and schedules the next attempt.
func (w *Switch) retry(why error) {
	w.next = time.Now().Add(w.pause)
	w.pause = min(2*w.pause, retryAfterMax)
	w.setProblem(finding.RaftServer.New(finding.Values{"error": why}))
	log := w.cfg.Log.Error
	if errors.Is(why, errAskLeader) { // it may just be stopping
		log = w.cfg.Log.Warn
	}
	log("the leader has made this agent a member of Raft, but its server cannot start", key.Error, why)
}

var errAskLeader = errors.New("ask the leader for the members of Raft")

// succeeded resets the backoff and clears the reported problem.
func (w *Switch) succeeded() {
	w.next, w.pause = time.Time{}, retryAfter
	w.setProblem(nil)
}

func (w *Switch) setProblem(problem *finding.Finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.problem = problem
}

// mark records that the data directory requires a cluster version. It does nothing if this
// binary does not support the version or the disk is full, and the leader keeps seeing the old
// value. A voter can run on a full disk for a while, so finishing an upgrade must not stop it.
func (w *Switch) mark(version uint32) error {
	if version > command.VersionNewest || version <= w.cfg.Record.Marked() {
		return nil
	}
	if err := w.cfg.TryDisk(); err != nil {
		w.next = time.Now().Add(retryAfterMax)
		return nil
	}
	if err := w.cfg.Record.Mark(version); err != nil {
		return err
	}
	w.cfg.Marked()
	return nil
}

// journalVersion is the cluster version that a data directory must require before the journal
// is used. Older binaries do not read the journal, and would lose acknowledged entries.
const journalVersion = 2

// useJournal enables the journal once the data directory requires journalVersion. If that
// fails, for example on a full disk, the server runs without a journal.
func (w *Switch) useJournal() {
	if w.cfg.Record.Marked() < journalVersion {
		return
	}
	if err := w.server.useJournal(); err != nil {
		w.next = time.Now().Add(retryAfterMax)
		w.cfg.Log.Warn("cannot create the Raft journal: commits will be slower", key.Error, err)
	}
}

// stop stops the server. Run calls leave after the leader's next answer.
func (w *Switch) stop() error {
	role := w.server.Role()
	if err := w.server.Stop(); err != nil {
		return fmt.Errorf("stop the Raft server: %w", err)
	}
	w.cfg.Switched()
	w.cfg.Log.Info("stopped the Raft server: the leader removed this agent")
	if role != telemetry.Forwarder {
		w.cfg.Log.Info("role", key.Role, telemetry.Forwarder)
	}
	return nil
}

// leave records that this agent is no longer a Raft member. On a full disk it retries later
// instead of failing: that may be why the voter was removed, and its agent must keep running as
// a forwarder.
func (w *Switch) leave() error {
	w.succeeded()
	if err := w.cfg.TryDisk(); err != nil {
		w.next = time.Now().Add(retryAfterMax)
		return nil
	}
	w.left = true
	return w.cfg.Record.LeaveRaft()
}
