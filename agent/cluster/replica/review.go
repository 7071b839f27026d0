package replica

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/agent/cluster/vitals"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/shell"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// review acts on the voters' reports once a second, until ctx ends. It limits the state to what their
// disks can hold, and hands over if another voter should lead.
func (s *Server) review(ctx context.Context, l *leading) {
	s.awaitReports(ctx, l)
	for next := time.After(0); ; next = chore.After(time.Second) {
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
		members := l.members()
		l.NoteDiskFault(vitals.DiskFault(members.Servers))
		l.LimitState(vitals.StateMax(members.Servers))
		self, others := l.voters(members)
		why, successors := s.history.Due(self, others, s.cfg.Clock())
		if len(successors) == 0 {
			continue
		}
		if why == succession.Preference { // it alone demands connections with a majority
			all := s.otherVoters(l.leadership.Node())
			paths := s.askToConnect(ctx, l.Term(), all)
			paths[s.cfg.Consensus.ServerID] = s.unreachable(ctx, all)
			paths.describe(successors, len(all)+1)
		}
		if err := l.handOver(ctx, why, successors); err != nil && ctx.Err() == nil {
			s.cfg.Consensus.Log.Warn("could not hand the leadership over: this agent goes on leading", key.Reason, why.String(), key.Error, err)
		}
	}
}

// awaitReports gives the voters time to report to a new leader. Meanwhile its own disk limits the
// state: otherwise a full cluster would grow at each election.
func (s *Server) awaitReports(ctx context.Context, l *leading) {
	if space, ok := s.cfg.Space(); ok {
		if space.Fault != nil {
			l.NoteDiskFault(strings.ToValidUTF8(space.Fault.Error(), "?"))
		}
		l.LimitState(space.StateMax())
	}
	unreported := func(m *linkpb.RaftServer) bool { return m.Voter && m.Vitals == nil }
	for range linkSilentAfter / useCheckEvery {
		if !slices.ContainsFunc(l.members().Servers, unreported) || !sleep.For(ctx, useCheckEvery) {
			return
		}
	}
}

// preferenceOutlook says why a voter with --prefer-leader does not lead. It returns nil if there is
// none, or if this leader has the setting too.
func (s *Server) preferenceOutlook(l *leading, members *linkpb.MembersAnswer) *finding.Finding {
	self, others := l.voters(members)
	preferred := slices.DeleteFunc(others, func(v succession.Voter) bool { return !v.Preferred || v.Leaving || v.Silent && v.Unlinked })
	if len(preferred) == 0 || self.Preferred {
		return nil
	}
	next := slices.MinFunc(preferred, func(a, b succession.Voter) int { return cmp.Compare(a.Wait, b.Wait) })
	if transferring := len(l.turn) > 0; !transferring && !s.history.Allows(succession.Preference, s.cfg.Clock()) {
		if next.NotCounted != "" { // another hand-over would fail too
			return finding.PreferredUnfit.New(finding.Values{"agent": next.Name, "reason": next.NotCounted})
		}
		return finding.PreferredFailed.New(finding.Values{"name": shell.Quote(next.Name)})
	}
	if wait := next.PreferredAfter(); wait > succession.PreferredAfter {
		return finding.PreferredWaitsLonger.New(finding.Values{"minutes": int(wait / time.Minute)})
	}
	return finding.PreferredWaits.New(nil)
}
