package roles

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/leader"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// A newer cluster version allows new commands, and a program that does not know them can no
// longer be a member. So there is no way back to an older release afterwards. That is why
// the leader waits until it may raise the version, and then has every member mark its data
// directory, so that an older program refuses to start there.

// raiseAfter is how long all members must have a link and know a newer version, under one
// leader and without a break, before the cluster gets it. Until then people can go back to the
// release that they had before.
const raiseAfter = 24 * time.Hour

// deferMax is how long newer commands wait for the version of a new cluster. It is reached only
// if a member does not link to the leader, or cannot mark its data directory.
const deferMax = 10 * time.Second

// Begin must be called before Run, and before any agent can propose a command. state is the
// replicated state at the beginning of the leadership.
//
// A new cluster starts at the first version, and its leader needs a moment to raise it. Commands
// of newer versions wait for that, so that the cluster can do everything from its first request
// on. A cluster that has sessions is not new, and its holders must never be delayed.
func (mgr *Manager) Begin(state *fsm.State) {
	mgr.deferring = state.Version() < command.VersionNewest
	state.Sessions(func(fsm.SessionInfo) bool {
		mgr.deferring = false
		return false
	})
	if mgr.deferring {
		mgr.cfg.Leadership.DeferNewer(state.Version())
	}
}

// raiseEarly raises the version of a new cluster without waiting for settleTime. It resumes the
// deferred commands when that is done, or when it turns out that it will not happen soon.
func (mgr *Manager) raiseEarly(ctx context.Context, s survey, now time.Duration) {
	if s.mayBeRaisedSoon() && now-mgr.since < deferMax {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		if mgr.raise(ctx, s) == nil { // act tries again, and reports the error
			return
		}
	}
	mgr.deferring = false
	mgr.cfg.Leadership.Resume()
}

// mayBeRaisedSoon reports whether raise has something left to do that needs neither an
// administrator nor raiseAfter, as far as the members have linked to the leader yet.
func (s survey) mayBeRaisedSoon() bool {
	if s.version >= versionVoters && !s.votersWritten {
		return true // write the initial number first, so that it cannot overwrite an administrator's
	}
	for _, m := range s.Servers {
		a, linked := s.agents[m.ID]
		saysNoVersion := func(a leader.Agent) bool { return a.Server == nil && a.Name == m.Name }
		if m.Role != None && (linked && a.Server.GetVersionFirst() <= s.version || slices.ContainsFunc(s.links, saysNoVersion)) {
			return false
		}
	}
	return s.version < command.VersionNewest
}

// planVersion finds out which version the cluster has and could have, and for which one the members
// have to mark their data directories. s.Servers has only members. The caller holds mu.
func (mgr *Manager) planVersion(s *survey, now time.Duration) {
	s.possible, s.mark = command.VersionNewest, s.version
	first, marked := s.possible, s.version
	for _, m := range s.Servers {
		a := s.agents[m.ID]
		s.possible = min(s.possible, a.Server.GetVersion()) // 0: it has no link
		first = min(first, a.Server.GetVersionFirst())
		marked = max(marked, a.Marked)
	}
	if s.possible <= s.version {
		s.possible, mgr.oldUntil = s.version, now
		mgr.finish = false // the order has failed, and must not take effect days later
		return
	}
	if s.possible > mgr.last.possible && mgr.last.possible > s.version {
		mgr.oldUntil = now // the time so far was for a lower version
	}
	left := raiseAfter - (now - mgr.oldUntil)
	// If a member has marked its data directory for a version, an earlier leader has decided on
	// that one already. If all programs that ever used the members' directories know a version,
	// it shuts none of them out. Neither is a reason for a higher version.
	s.mark = min(max(marked, first), s.possible)
	if mgr.finish || left <= 0 {
		s.mark = s.possible
	}
	if s.mark > s.version {
		if unmarked := s.unmarked(); len(unmarked) > 0 {
			s.remark = fmt.Sprintf("the cluster gets cluster version %d as soon as these members have written that to their disks: %s", s.mark, strings.Join(unmarked, ", "))
		}
		return
	}
	s.remark = fmt.Sprintf("all members know cluster version %d; the cluster gets it within %d hours, or with raftlock admin finish-upgrade", s.possible, left/time.Hour+1)
}

// raise raises the cluster's version as soon as all members have marked their data
// directories. Then it writes down how many voters the cluster has, so that a cluster that
// has lost some grows again.
func (mgr *Manager) raise(ctx context.Context, s survey) error {
	switch {
	case s.mark > s.version && len(s.unmarked()) == 0:
		if err := mgr.propose(ctx, &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: s.mark}}}); err != nil {
			return fmt.Errorf("raise the cluster version: %w", err)
		}
		mgr.cfg.Log.Info("raised the cluster version", "version", s.mark)
		mgr.mu.Lock()
		mgr.finish = false
		mgr.mu.Unlock()
	case s.version >= versionVoters && !s.votersWritten:
		if err := mgr.propose(ctx, &command.Command{Kind: &command.Command_SetVoters{SetVoters: &command.SetVoters{Voters: uint32(s.Voters)}}}); err != nil {
			return fmt.Errorf("store the number of voters: %w", err)
		}
	}
	return nil
}

// unmarked returns the names of the members that can still be started with an older program.
func (s survey) unmarked() (names []string) {
	for _, m := range s.Servers {
		if m.Role != None && s.agents[m.ID].Marked < s.mark {
			names = append(names, m.Name)
		}
	}
	return names
}

// versionVoters is the first cluster version that has SetVoters.
var versionVoters = command.KindVersion(&command.Command{Kind: &command.Command_SetVoters{}})

// errNoAnswer: the leadership may have ended.
var errNoAnswer = errors.New("the proposal timed out")

// propose puts one command into the log, and waits for its result.
func (mgr *Manager) propose(ctx context.Context, c *command.Command) error {
	answer := make(chan error, 1)
	err := mgr.cfg.Leadership.Propose(consensus.Proposal{Command: c, NeverDeferred: true, Done: func(r *command.Result, err error) {
		if err == nil && r.GetCode() != command.Code_CODE_OK {
			err = fmt.Errorf("%v: %s", r.GetCode(), r.GetDetail())
		}
		answer <- err
	}})
	if err != nil {
		return err
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return errNoAnswer
	}
}
