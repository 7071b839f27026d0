package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/membership"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/link/linkpb"
	"github.com/raftlock/raftlock/telemetry/key"
)

const (
	// tellTries is how many times an agent is told to follow. The agent restarts when it follows, so
	// its answer can be lost. After tellPause it is back and can answer again.
	tellTries = 3
	tellPause = 3 * time.Second
	// usualTTL is the longest TTL that our own programs choose by themselves. The lost
	// cluster may have had sessions that the recovered state does not know.
	usualTTL = 30 * time.Second
)

// indexJump is how far the index of the log jumps. Clients see it in answers, so it should
// not fall, although the lost voters have decided more than the recovered state has.
const indexJump = 1 << 20

// AboveMax is the highest value of Options.Above. It leaves more than 2^40 tokens below 2^53.
const AboveMax = 9_000_000_000_000_000

// Options say how to recover a cluster, or to restore a backup.
type Options struct {
	// Empty: begin without locks, because no agent has a copy any more. Restore ignores it.
	Empty bool
	// Now: do not wait until the last lease of the lost cluster has ended. Danger: a lock
	// that was granted just before the loss can be granted again while its holder works.
	Now bool
	// Above is a token that the new cluster's tokens must exceed, at most AboveMax. It is for
	// tokens of which neither the state nor an agent in reach knows.
	Above uint64
}

// Result says what a recovery has done.
type Result struct {
	// ClusterID is the new cluster.
	ClusterID string
	// TokensAbove is the number after which its tokens begin.
	TokensAbove uint64
	// Followers are the agents in reach that follow into it. LeftBehind has the others, by
	// name, with the reason.
	Followers  []string
	LeftBehind map[string]string
	// LeaseLeft is how long the new cluster waits until it begins. It is 0 after Recover,
	// which waits before it makes the cluster.
	LeaseLeft time.Duration
}

// Look says what is left of this agent's cluster, and changes nothing. If the cluster cannot
// be recovered here with these options, the error is a Refusal. The report is complete then
// too.
func (r *Recovery) Look(ctx context.Context, o Options) (*Report, error) {
	report, _, err := r.prepare(ctx, o)
	return report, err
}

// prepare returns the report, and the state with which the new cluster can begin.
func (r *Recovery) prepare(ctx context.Context, o Options) (*Report, *fsm.State, error) {
	report := r.look(ctx)
	report.LastNumber = max(report.LastNumber, o.Above)
	if err := ctx.Err(); err != nil {
		return report, nil, err
	}
	if err := report.refusal(o.Empty); err != nil {
		return report, nil, err
	}
	var state *fsm.State
	if o.Empty {
		state = fsm.New()
	}
	if node := r.cfg.Raft.Node(); state == nil && node != nil {
		var err error
		if state, err = node.CommittedState(); err != nil {
			return report, nil, fmt.Errorf("read this agent's copy of the state: %w", err)
		}
	}
	if state == nil {
		return report, nil, refuse("this agent's Raft server has just stopped: try again")
	}
	report.LeaseLeft = report.leaseLeft(state)
	return report, state, nil
}

// leaseLeft returns how long a lease of the lost cluster may still run: the longest TTL that an
// agent in reach knows of. A lease ends at 1.01 TTL (design section 5).
//
// It counts from now, even if no agent in reach has had a leader for long. They may all have been
// cut off, while the others had a leader until a moment ago.
func (r *Report) leaseLeft(state *fsm.State) time.Duration {
	return lasts(max(usualTTL, time.Duration(state.LongestTTL()), r.longestTTL))
}

// lasts returns how long a lease with this TTL may run.
func lasts(ttl time.Duration) time.Duration { return ttl + ttl/100 }

// Recover makes a new cluster from the state of this one, whose voters are lost. It first
// waits for the last lease, unless o says otherwise. Before it returns a Result, this agent
// begins to stop, and has to be started again.
//
// If there is an error, this agent stays in its cluster, and Recover may be repeated. The error
// is a Refusal, that of ctx, or comes from the disk.
func (r *Recovery) Recover(ctx context.Context, o Options) (*Result, error) {
	report, state, err := r.prepare(ctx, o)
	for waited := o.Now; err == nil && !waited; {
		if err := r.await(ctx, report.LeaseLeft); err != nil {
			return nil, err
		}
		// Voters may have come back meanwhile. If they had a leader for a moment, it has renewed leases.
		before := state.Index()
		report, state, err = r.prepare(ctx, o)
		waited = err == nil && state.Index() == before
	}
	if err != nil {
		return nil, err
	}
	report.LeaseLeft = 0
	return r.change(ctx, report, state)
}

// await waits until the last lease of the lost cluster has ended.
func (r *Recovery) await(ctx context.Context, left time.Duration) error {
	r.cfg.Log.Info("recovery: waiting for the lost cluster's leases to expire", "left", left)
	r.waits.Store(true)
	defer r.waits.Store(false)
	over := time.After(left)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-over:
			return nil
		case <-r.changed:
			// This host may follow another one, which makes a new cluster. Then its agent stops.
			if rec := r.record(); rec.Next != nil {
				return rec.mayChange()
			}
		}
	}
}

// change makes a new cluster with a state, and takes this agent and the others in reach into
// it. The new cluster waits for report.LeaseLeft before it begins.
//
// This agent comes last, and the new cluster has no other voter. So if the agent is killed on
// the way, the new cluster does not begin beside the old one: the agent is still in the old
// one, and the command has to be repeated.
func (r *Recovery) change(ctx context.Context, report *Report, state *fsm.State) (*Result, error) {
	if !r.begins.CompareAndSwap(false, true) {
		return nil, refuse("another command makes a new cluster on this host already")
	}
	defer r.begins.Store(false)
	if err := r.giveWay(ctx, report); err != nil {
		return nil, err
	}
	to, token, err := r.prepareChild(report, state)
	if err != nil {
		return nil, err
	}
	r.cfg.Log.Warn("replacing this cluster with a recovered one", key.Cluster, to.ClusterID, "parent", report.ClusterID,
		"missing", report.Missing)
	if !report.givenUp {
		// Old voters may come back while the others are told. This agent must not help them to
		// elect a leader: what that one decides would be forgotten.
		if err := r.cfg.Raft.Stop(); err != nil {
			r.cfg.Log.Warn("cannot stop the old cluster's Raft server", "error", err)
		}
	}
	result := &Result{ClusterID: to.ClusterID, TokensAbove: token, LeftBehind: make(map[string]string)}
	r.tell(context.WithoutCancel(ctx), report, result, true)
	// Most voters have to follow. Otherwise the old cluster could go on beside the new one.
	if stay := report.votersAmong(result.LeftBehind); len(stay) > 0 && 2*len(stay) >= report.Voters {
		err := refuse("these voters do not follow, and would go on with the old cluster: %s. Look at raftlock status there, and run the command again", strings.Join(stay, ", "))
		if !report.givenUp {
			r.cfg.Stop(err) // its Raft server has ended, and without it this agent has no copy of the state
		}
		return nil, err
	}
	report.waitFor(r.answerHere().GetRecovery())
	r.tell(context.WithoutCancel(ctx), report, result, false)
	err = r.update(func(rec *record) error {
		if err := rec.mayChange(); err != nil {
			return err
		}
		to.Wait = report.LeaseLeft
		rec.Next, rec.Begun = to, ""
		return nil
	})
	if err != nil {
		r.cfg.Stop(err) // its Raft server may have ended
		return nil, err
	}
	result.LeaseLeft = report.LeaseLeft
	r.cfg.Stop(fmt.Errorf("%w (%s)", ErrStartAgain, to.ClusterID))
	return result, nil
}

// giveWay returns nil when no other agent in reach makes a new cluster. There may be only one.
//
// This agent has already announced its own attempt. So of two agents that reach each other, the
// one that asks last always learns of the other. If both do, the one with the lower name waits
// until the other has backed off.
// Agents whose program is too old to say it (Old) cannot make a new cluster.
func (r *Recovery) giveWay(ctx context.Context, report *Report) error {
	others := slices.DeleteFunc(slices.Clone(report.Agents), func(a Agent) bool { return a.Here || a.Old })
	for try := 1; ; try++ {
		idle := membership.Each(others, func(to Agent) bool {
			a, err := r.ask(ctx, to.Address, survey())
			// An agent that is silent or has left the cluster may have begun a new one a moment ago.
			return err == nil && a.ClusterId == report.ClusterID && !a.GetRecovery().GetBegins() && !r.isChild(a.GetRecovery().GetChild())
		})
		i := slices.Index(idle, false)
		if i < 0 {
			return nil
		}
		if name := others[i].Name; name < r.cfg.Name || try == tellTries {
			return refuse("%s seems to make a new cluster at the same time, and there may be only one: "+
				"look at raftlock status in a minute, and run the command again if nothing has changed", name)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(tellPause):
		}
	}
}

// prepareChild writes the first Raft files of a new cluster. It returns this agent's identity in
// that cluster, and the initial value of the token counter.
func (r *Recovery) prepareChild(report *Report, state *fsm.State) (to *next, token uint64, err error) {
	err = r.update(func(rec *record) error {
		if err := rec.mayChange(); err != nil {
			return err
		}
		server, err := membership.NewID(r.cfg.Rand)
		if err != nil {
			return err
		}
		if rec.Begun == "" {
			if rec.Begun, err = membership.ChildID(report.ClusterID, r.cfg.Rand); err != nil {
				return err
			}
		}
		view := state.View().Reborn(rec.Begun, uint64(max(r.cfg.Wall().Unix(), 0)), report.LastNumber, report.voters(r.cfg.Expect))
		token = view.Token()
		stores, err := r.cfg.Disk.NewRaft(newRaftDir)
		if err != nil {
			return fmt.Errorf("make the files of the new cluster: %w", err)
		}
		last := state.Index()
		if best := report.Best(); best != nil {
			last = max(last, best.Last.Index)
		}
		err = stores.Begin(consensus.ServerID(server), r.cfg.Address, last+indexJump, view.Snapshot)
		if err = errors.Join(err, stores.Close()); err != nil {
			return fmt.Errorf("write the files of the new cluster: %w", err)
		}
		to = &next{Parent: report.ClusterID, Identity: membership.Identity{
			ServerID: server, ClusterID: rec.Begun, Member: true, Version: view.Version(),
		}}
		return nil
	})
	return to, token, err
}

// tell tells the other voters in reach, or all other agents that are no voters, to follow into
// the new cluster. It notes in result who does.
func (r *Recovery) tell(ctx context.Context, report *Report, result *Result, voters bool) {
	others := slices.DeleteFunc(slices.Clone(report.Agents), func(a Agent) bool { return a.Here || a.Voter != voters })
	follow := &linkpb.Follow{Parent: report.ClusterID, Child: result.ClusterID, GivenUp: report.givenUp}
	for i, a := range membership.Each(others, func(a Agent) *linkpb.RecoveryAnswer { return r.tellOne(ctx, a, follow) }) {
		if name := others[i].Name; a.Ok {
			result.Followers = append(result.Followers, name)
			report.waitFor(a)
		} else {
			result.LeftBehind[name] = a.Detail
		}
	}
}

// waitFor makes the new cluster wait for the leases that an agent knows of now. The old cluster may have
// worked until its voters followed, and granted a lock with a longer TTL.
func (r *Report) waitFor(a *linkpb.RecoveryAnswer) {
	if r.LeaseLeft > 0 {
		r.LeaseLeft = max(r.LeaseLeft, lasts(time.Duration(a.GetLongestTtlNanos())))
	}
}

// tellOne tells one agent to follow. If the agent does not, the answer says why.
func (r *Recovery) tellOne(ctx context.Context, to Agent, f *linkpb.Follow) *linkpb.RecoveryAnswer {
	if to.Old {
		return &linkpb.RecoveryAnswer{Detail: "it runs an older version: install this one there, then run raftlock admin follow"}
	}
	for try := range tellTries {
		if try > 0 {
			<-time.After(tellPause)
		}
		a, err := r.ask(ctx, to.Address, &linkpb.Recovery{Recovery: &linkpb.Recovery_Follow{Follow: f}})
		if err == nil && (a.GetRecovery().GetOk() || a.GetRecovery().GetDetail() != "") {
			return a.GetRecovery()
		}
	}
	return &linkpb.RecoveryAnswer{Detail: "it does not answer any more: run raftlock admin follow there"}
}
