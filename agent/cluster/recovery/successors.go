package recovery

import (
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/sleep"
)

// The stages of a successor, in their order. linkpb.Successor describes them.
const (
	stageLeads     = linkpb.Successor_STAGE_LEADS
	stageDisowned  = linkpb.Successor_STAGE_DISOWNED
	stageOutranked = linkpb.Successor_STAGE_OUTRANKED
)

// A successor is a related cluster that has stopped this one, was disowned, or has stopped for this one. What is known
// of it only rises, so agents agree on it without a leader, in whatever order they hear from each other.
type successor struct {
	ID    string                 `json:"id"`
	Stage linkpb.Successor_Stage `json:"stage"`
	// Round orders the disowns of two clusters that were kept in turn. Stage begins again in each round.
	Round uint32 `json:"round,omitempty"`
	// These are the highest values that its agents have answered. LastNumber is 0 if none with a replica has.
	LastNumber  uint64        `json:"last_number,omitempty"`
	LeadSeconds uint64        `json:"lead_seconds,omitempty"`
	LongestTTL  time.Duration `json:"longest_ttl,omitempty"`
}

// successorOf returns what an agent's answer to a survey shows of its cluster.
func successorOf(a *linkpb.Answer, stage linkpb.Successor_Stage) successor {
	found := a.GetRecovery()
	s := successor{ID: a.ClusterId, Stage: stage, LeadSeconds: found.GetTokenLeadSeconds(), LongestTTL: time.Duration(found.GetLongestTtlNanos())}
	if n := found.GetLastNumber(); n > 0 {
		s.LastNumber = n | (command.TokenJump - 1) // rounded up, or each grant there would cost a save here
	}
	return s
}

// successors is sorted by id, and never modified.
type successors []successor

// with returns the list with s merged in.
func (list successors) with(s successor) successors {
	i, known := slices.BinarySearchFunc(list, s.ID, func(s successor, id string) int { return strings.Compare(s.ID, id) })
	if !known {
		return slices.Insert(slices.Clone(list), i, s)
	}
	was := list[i]
	if was.Round > s.Round || was.Round == s.Round && was.Stage > s.Stage {
		s.Round, s.Stage = was.Round, was.Stage
	}
	s = successor{s.ID, s.Stage, s.Round, max(s.LastNumber, was.LastNumber), max(s.LeadSeconds, was.LeadSeconds), max(s.LongestTTL, was.LongestTTL)}
	if s != was {
		list = slices.Clone(list)
		list[i] = s
	}
	return list
}

// at returns those at this stage.
func (list successors) at(stage linkpb.Successor_Stage) successors {
	return slices.DeleteFunc(slices.Clone(list), func(s successor) bool { return s.Stage != stage })
}

// disowns reports whether an administrator has disowned this cluster.
func (list successors) disowns(clusterID string) bool {
	return slices.ContainsFunc(list, func(s successor) bool { return s.ID == clusterID && s.Stage >= stageDisowned })
}

// disowned returns those that an administrator has disowned.
func (list successors) disowned() successors {
	return slices.DeleteFunc(slices.Clone(list), func(s successor) bool { return s.Stage < stageDisowned })
}

// stops reports whether this agent's cluster has stopped for that one.
func (list successors) stops(clusterID string) bool {
	return slices.ContainsFunc(list, func(s successor) bool { return s.ID == clusterID && s.Stage == stageLeads })
}

// successors returns what this agent knows, which may not be saved yet.
func (r *Recovery) successors() successors {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known
}

// learn adds to what this agent knows, and wakes Obey if that has something to do. It never blocks.
func (r *Recovery) learn(news ...successor) {
	r.mu.Lock()
	was := r.known
	for _, s := range news {
		r.known = r.known.with(s)
	}
	changed := !slices.Equal(was, r.known)
	r.mu.Unlock()
	if changed || r.Stopped() && r.cfg.Raft.Node() != nil {
		sleep.Wake(r.learned)
	}
}

// Successors returns what this agent adds to each question and answer. It is nil for most clusters.
func (r *Recovery) Successors() *linkpb.Successors {
	known := r.successors()
	if len(known) == 0 {
		return nil
	}
	out := &linkpb.Successors{Parent: r.cfg.ClusterID()}
	for _, s := range known {
		out.Successors = append(out.Successors, &linkpb.Successor{
			ClusterId: s.ID, Stage: s.Stage, Round: s.Round,
			LastNumber: s.LastNumber, TokenLeadSeconds: s.LeadSeconds, LongestTtlNanos: uint64(s.LongestTTL),
		})
	}
	return out
}

// Hear takes in what another agent has added to a question or an answer. It never blocks.
func (r *Recovery) Hear(told *linkpb.Successors) {
	r.hearStopped(told)
	if told == nil || told.Parent != r.cfg.ClusterID() {
		return
	}
	var news []successor
	for _, s := range told.Successors {
		if membership.Related(told.Parent, s.ClusterId) && len(s.ClusterId) <= idBytesMax {
			news = append(news, successor{s.ClusterId, s.Stage, s.Round, s.LastNumber, s.TokenLeadSeconds, time.Duration(s.LongestTtlNanos)})
		}
	}
	r.learn(news...)
}

// hearStopped learns the tokens of a cluster that has stopped for this one, so that Outranking can exceed them.
func (r *Recovery) hearStopped(told *linkpb.Successors) {
	theirs := entry(told, told.GetParent())
	if theirs == nil || len(theirs.ClusterId) > idBytesMax {
		return
	}
	if own := r.cfg.ClusterID(); membership.Related(own, theirs.ClusterId) && entry(told, own).GetStage() == stageLeads {
		r.learn(successor{ID: theirs.ClusterId, LastNumber: theirs.LastNumber, LeadSeconds: theirs.TokenLeadSeconds})
	}
}

// entry returns what another agent has told of this cluster, or nil.
func entry(told *linkpb.Successors, clusterID string) *linkpb.Successor {
	for _, s := range told.GetSuccessors() {
		if s.ClusterId == clusterID {
			return s
		}
	}
	return nil
}

// keep adds successors to the record. Disowned keeps the order of the disowns, which Follow needs.
func (rec *record) keep(known successors) {
	for _, s := range known {
		rec.Successors = rec.Successors.with(s)
	}
	if rec.Successors.disowns(rec.Child) {
		rec.Child = ""
	}
	for _, s := range rec.Successors {
		switch {
		case s.Stage == stageLeads:
			rec.Child = s.ID
			rec.Disowned = slices.DeleteFunc(slices.Clone(rec.Disowned), func(id string) bool { return id == s.ID })
		case s.Stage >= stageDisowned && !slices.Contains(rec.Disowned, s.ID):
			rec.Disowned = append(slices.Clone(rec.Disowned), s.ID)
		}
	}
}

// successors returns those of the record. Releases before 0.16.0 saved only the ids of the disowned ones.
func (rec *record) successors() successors {
	known := rec.Successors
	for _, id := range rec.Disowned {
		if !known.disowns(id) {
			known = known.with(successor{ID: id, Stage: stageOutranked})
		}
	}
	return known
}
