package service

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
)

const (
	// heldMax is how many held locks an answer to Drain names.
	heldMax = 100
	// revokedAtOnce is how many locks one call of Drain takes away.
	revokedAtOnce = 256
)

// Drain prepares this agent to be stopped, and reports the progress. Its leadership and its voter
// role move to other agents. It refuses new sessions and acquires, unless it has to wait for
// another host's drain, or the caller is part of the work for which it waits.
func (d *Admin) Drain(ctx context.Context, q *api.DrainRequest) (*api.DrainResponse, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	sessions, out := d.s.a.Sessions(), &api.DrainResponse{}
	if q.Cancel {
		d.cancelDrain(ctx)
		return out, nil
	}
	begun := d.beginDrain(q.Poll)
	if begun {
		d.LogChange(ctx, slog.LevelInfo, "drain started", "draining", true)
		d.awaitLeaderKnows(ctx)
	}
	free, turn := d.describeRole(ctx, out)
	if begun || turn != turnUnknown { // with no leader to ask, keep the previous order of drains
		sessions.SetTurn(turn != turnOfAnother)
	}
	_, refuses := sessions.Draining()
	out.WaitsForTurn = !refuses
	if free && d.awaitsResumes(ctx) {
		free, out.Outlook = false, append(out.Outlook, finding.DrainJustStarted.Text)
	}
	spared := sessions.PlainSpared()
	held := d.heldHere(ctx)
	if q.Revoke && refuses {
		d.revoke(ctx, held)
	}
	_, _, waits := sessions.Count()
	plainWaits, _ := d.s.a.Plain().Count()
	out.Holds, out.Waits = uint64(len(held)), uint64(waits+plainWaits)
	for _, h := range held[:min(len(held), heldMax)] {
		out.Held = append(out.Held, h.LocalHold)
	}
	if out.Cancelled = !sessions.Leaving(); out.Cancelled {
		out.WaitsForTurn, out.Outlook = false, []string{finding.DrainCancelled.Text}
		return out, nil
	}
	if out.Ready = free && len(held) == 0 && sessions.MayStop(spared); out.Ready {
		out.Outlook = slices.Concat(out.Outlook, describeWaiters(sessions.Waiters(), d.s.a.Plain().Waiters()))
	}
	return out, nil
}

// beginDrain begins a drain unless one is under way, or a poll would undo a cancel.
func (d *Admin) beginDrain(poll bool) (begun bool) {
	d.drainMu.Lock()
	defer d.drainMu.Unlock()
	if poll && d.drainCancelled {
		return false
	}
	d.drainCancelled = false
	return d.s.a.Sessions().Leave()
}

func (d *Admin) cancelDrain(ctx context.Context) {
	d.drainMu.Lock()
	defer d.drainMu.Unlock()
	if d.s.a.Sessions().Leaving() {
		d.LogChange(ctx, slog.LevelInfo, "drain cancelled", "draining", false)
	}
	d.drainCancelled = true
	d.s.a.Sessions().CancelDrain()
}

// admitAcquire refuses new acquires while this agent is being drained. An acquire by the current
// owner may be a repeat, and stays allowed unless it could wait for a new hold.
// settled is nil unless the drain spares the caller: see SparePlain.
func (s *API) admitAcquire(ctx context.Context, q *api.AcquireRequest, repeated bool) (settled func(), err error) {
	if _, drained := s.a.Sessions().Draining(); !drained || command.ValidName(q.Lock) != "" {
		return nil, nil
	}
	if settled, ok := s.spare(ctx, q); ok {
		return settled, nil
	}
	r, err := s.getBy(ctx, &linkpb.Query{Upkeep: true, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: q.Lock}}})
	switch {
	case err != nil:
		return nil, err
	case plainHold(r.Lock, q.Owner) == nil, q.GetWaitNanos() > 0 && !repeated:
		return nil, s.refusal(session.ErrDrained, changes)
	}
	return nil, nil
}

// spare is SparePlain for the calling process. A caller over TCP has none, and is never spared.
func (s *API) spare(ctx context.Context, q *api.AcquireRequest) (settled func(), ok bool) {
	if s.cfg.Peer == nil {
		return nil, false
	}
	peer, ok := s.cfg.Peer(ctx)
	if !ok {
		return nil, false
	}
	defer peer.Release()
	return s.a.Sessions().SparePlain(peer, q.Lock, q.Owner)
}

// awaitsResumes reports whether locks from before this agent's restart may still be missing in heldHere. A
// session that nobody resumes delays the drain by resumeTimeout at most.
func (d *Admin) awaitsResumes(ctx context.Context) bool {
	sessions := d.s.a.Sessions()
	if d.s.a.ClusterID() == "" { // it may be about to find its cluster again, and has no leader to ask
		return sessions.Uptime() < resumeTimeout || sessions.Resuming()
	}
	if sessions.Uptime() < resumeTimeout {
		ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
		defer cancel()
		earlier := &linkpb.ListSessions{Agent: d.s.a.Name(), NotIncarnation: sessions.Incarnation(), Limit: 1}
		r, err := d.s.a.Plain().Query(ctx, &linkpb.Query{Upkeep: true, Query: &linkpb.Query_Sessions{Sessions: earlier}})
		if err != nil || len(r.Sessions) > 0 || len(r.NextSession) > 0 {
			return true
		}
	}
	return sessions.Resuming() // asked last, because a session that resumes leaves the leader's list
}

// localHold is a hold of a session or an owner that uses this agent.
type localHold struct {
	*api.LocalHold
	// sharer is the holder's session, if others can share the lock. The token cannot identify one
	// holder of a shared lock.
	sharer fsm.ID
	// spares is true for a session's lock from before the drain, whose holder can go on taking others.
	spares bool
}

// heldHere returns the locks that are held through this agent, by name.
func (d *Admin) heldHere(ctx context.Context) []*localHold {
	var out []*localHold
	for _, h := range d.s.a.Sessions().Holds() {
		hold := &api.LocalHold{Lock: h.Lock, Token: h.Token, Owner: h.Identity, Pid: h.PID, Revoked: h.Revoked}
		out = append(out, &localHold{LocalHold: hold, sharer: h.Sharer, spares: !h.DuringDrain})
	}
	asking, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	for _, h := range d.s.a.Plain().Holds() {
		// Skip holds that were released through another agent.
		get := &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: h.Lock}}
		r, err := d.s.a.ReadStale(ctx, &linkpb.Query{Stale: true, Query: get})
		if err == nil && (h.Applied == 0 || r.Index < h.Applied) { // the replica may not have the grant yet
			r, err = d.s.a.Plain().Query(asking, &linkpb.Query{Upkeep: true, Query: get})
		}
		if err == nil && (len(r.Locks) == 0 || plainHold(apiLock(r.Locks[0]), h.Owner).GetToken() != h.Token) {
			continue
		}
		var sharer fsm.ID
		if err == nil && r.Locks[0].GetHolder().GetMode() == command.Mode_MODE_SHARED {
			sharer = fsm.PlainID(h.Owner, h.Lock)
		}
		// With several holders, Revoked describes only the first. Revoking a hold twice is
		// harmless.
		revoked := err == nil && r.Locks[0].Revoked && len(r.Locks[0].HeldBy) == 0
		hold := &api.LocalHold{Lock: h.Lock, Token: h.Token, Owner: h.Owner, Revoked: revoked}
		out = append(out, &localHold{LocalHold: hold, sharer: sharer})
	}
	slices.SortStableFunc(out, func(a, b *localHold) int { return strings.Compare(a.Lock, b.Lock) })
	return out
}

// revoke force-releases up to revokedAtOnce holds; the next Drain call continues. Holders of a
// shared lock on other agents are not affected.
func (d *Admin) revoke(ctx context.Context, held []*localHold) {
	var all sync.WaitGroup
	var begun []*localHold
	for _, h := range sparingFirst(held) {
		if h.Revoked || h.Token == 0 || len(begun) == revokedAtOnce {
			continue
		}
		begun = append(begun, h)
		all.Go(func() {
			c := &command.Reclaim{Lock: h.Lock, Token: h.Token, How: command.Reclaim_HOW_REVOKE, By: byAdministrator}
			if h.sharer != (fsm.ID{}) {
				c.Holder = h.sharer[:]
			}
			r, err := d.s.a.Plain().Propose(ctx, reclaimCommand(c))
			if err != nil {
				d.s.log.Warn("could not revoke a lock for the drain", "lock", h.Lock, "token", h.Token, "error", err)
				return
			}
			h.Revoked = r.Code == command.Code_CODE_OK
		})
	}
	all.Wait()
	if done := slices.DeleteFunc(begun, func(h *localHold) bool { return !h.Revoked }); len(done) > 0 {
		d.LogChange(ctx, slog.LevelWarn, "locks force-released for the drain",
			"holds", len(done), "first", done[0].Lock, "last", done[len(done)-1].Lock, "by", byAdministrator)
	}
}

// sparingFirst returns the holds in the order in which to revoke them. In the order of their names, a holder
// that keeps taking many new locks could put off the revocation of its older one for ever.
func sparingFirst(held []*localHold) []*localHold {
	var first, rest []*localHold
	for _, h := range held {
		if h.spares {
			first = append(first, h)
		} else {
			rest = append(rest, h)
		}
	}
	return append(first, rest...)
}

// drainTurn says whether this agent's drain may proceed, or must wait for another host's drain.
type drainTurn int

const (
	turnUnknown drainTurn = iota
	turnOfThis
	turnOfAnother
)

// awaitLeaderKnows waits until the leader has registered this voter's drain. Only then can
// concurrent drains of several hosts be ordered.
func (d *Admin) awaitLeaderKnows(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	d.follow(ctx, func(m *linkpb.MembersAnswer) bool {
		return !slices.ContainsFunc(m.GetServers(), func(s *linkpb.RaftServer) bool {
			return s.ServerId == d.s.a.ServerID() && s.Voter && !s.Leaving
		})
	})
}

// describeRole fills in whether this agent still votes or leads, and the effect of stopping it. It
// returns whether stopping is safe, and whether another host's drain goes first.
func (d *Admin) describeRole(ctx context.Context, out *api.DrainResponse) (free bool, turn drainTurn) {
	if d.s.a.ClusterID() == "" {
		return true, turnOfThis
	}
	leaderID, leader, _, linked := d.s.a.LeaderLink()
	if !linked {
		out.Outlook = []string{finding.DrainNoLeader.Text}
		return false, turnUnknown
	}
	m := d.s.a.Members(ctx, leader)
	out.Leads = leaderID == d.s.a.ServerID()
	voting := slices.DeleteFunc(slices.Clone(m.GetServers()), func(s *linkpb.RaftServer) bool { return !s.Voter })
	var self *linkpb.RaftServer
	if i := slices.IndexFunc(voting, func(s *linkpb.RaftServer) bool { return s.ServerId == d.s.a.ServerID() }); i >= 0 {
		self = voting[i]
	}
	voters, others := len(voting), 0 // others: voters that go on without this agent
	counted := 0                     // those of them that could also elect a leader
	var lacking finding.List         // why other voters that answer are not among them
	for _, s := range voting {
		switch {
		case s == self || s.Silent:
		case s.Leaving && s.LeavingSinceNanos < self.GetLeavingSinceNanos():
			// Count a voter with an earlier drain as gone: it may already have been cleared to
			// stop.
			lacking.Add(finding.DrainSecond.New(finding.Values{"agent": s.Name}))
		case s.Counts():
			others++
			counted++
		case !out.Leads && s.CoversFor(self):
			others++
		default:
			lacking.Add(finding.DrainNotCounted.New(finding.Values{"agent": s.Name, "reason": s.WhyNotCounted()}))
		}
	}
	out.Votes = self != nil
	majority := voters/2 + 1
	if turn = turnOfThis; others < majority && others < voters-1 {
		turn = turnOfAnother
	}
	var shrink []string
	if others > 0 && others < majority && int(m.GetVoters()) >= voters {
		shrink = []string{finding.DrainShrinks.Text}
	}
	switch {
	case self == nil:
		return true, turnOfThis
	case m.Version == 0:
		out.Outlook = []string{finding.DrainNoAnswer.Text}
		return false, turnUnknown
	case !self.Leaving:
		out.Outlook = m.Outlook
		return false, turnUnknown // the leader does not know of the drain yet
	case !self.Stays:
		out.Outlook = slices.Concat(m.Outlook, shrink)
		return false, turn // the leader is still replacing this voter
	case voters == 1 && len(m.Others) == 0 && !slices.ContainsFunc(m.Servers, isRunningStandby):
		out.Outlook = []string{finding.DrainOnlyAgent.Text}
		return true, turn
	case others < majority:
		out.Outlook = slices.Concat([]string{finding.DrainWaits.New(finding.Values{"left": others, "voters": voters}).Text}, lacking.Sentences(), m.Outlook, shrink)
		return false, turn
	default:
		out.Outlook = []string{finding.DrainKeepsVote.New(finding.Values{"left": others, "voters": voters, "spare": max(counted-majority, 0)}).Text}
		since, _ := d.s.a.Sessions().Draining()
		return !out.Leads || since > handOverTimeout, turn
	}
}

func isRunningStandby(s *linkpb.RaftServer) bool { return !s.Voter && (!s.Silent || !s.Unlinked) }

// noticeTimeout bounds each wait of a drain for the leader, which reviews the members once a second.
const noticeTimeout = 2 * time.Second

// resumeTimeout is how long a drain waits for clients to reconnect after this agent's restart.
const resumeTimeout = 5 * time.Second

// handOverTimeout is how long a drain waits for the leadership transfer. After that the agent may
// be stopped anyway, and tries the transfer again at shutdown.
const handOverTimeout = 10 * time.Second
