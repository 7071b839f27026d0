package membership

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Answer handles a bootstrap request from the peer port, at any time in the agent's life. Any
// state that the answer reports is already on disk.
//
// Answer returns nil if it does not know the question, or if a save has failed. The
// caller must then answer with an error, and never with an empty answer.
func (b *Bootstrap) Answer(f *linkpb.Founding) *linkpb.FoundingAnswer {
	var v snapshot
	if f.GetPromise() != nil { // only this needs the view, and every new agent of a large pool may inquire here
		v = b.readView()
	}
	b.writing.lock()
	defer b.writing.unlock()
	if b.err != nil {
		return nil
	}
	var a *linkpb.FoundingAnswer
	switch q := f.GetFounding().(type) {
	case *linkpb.Founding_Promise:
		a = b.promiseLocked(q.Promise, v)
	case *linkpb.Founding_Abandon:
		a = b.abandonedLocked(q.Abandon.GetClusterId())
	case *linkpb.Founding_Start:
		a = b.startLocked(q.Start.GetClusterId())
	case *linkpb.Founding_Inquire:
		a = b.answerInquiryLocked(q.Inquire)
	}
	if b.err != nil {
		return nil
	}
	return a
}

// promiseLocked agrees to be one of a new cluster's first voters, if this agent is eligible and
// has not agreed to another list of voters. The agreement (a promise) is saved on disk.
func (b *Bootstrap) promiseLocked(q *linkpb.Promise, v snapshot) *linkpb.FoundingAnswer {
	l := readList(q.GetList(), b.cfg.Expect)
	if l == nil || b.cfg.Forwarder || b.cfg.JoinOnly && !q.GetOrdered() || !b.expects(l) {
		a := b.refuseLocked()
		a.Reason = b.mismatch(q)
		return a
	}
	if b.rec.belongs() {
		return b.refuseLocked()
	}
	if len(v.clusters) > 0 {
		// Refuse to help create a second cluster, even if this agent has already agreed to the list.
		// The refusal makes the founder (the bootstrapping agent) abandon its list, which frees this
		// agent.
		a := b.refuseLocked()
		a.MemberOf = v.clusters[0]
		return a
	}
	if len(v.foreignTargets) > 0 || v.untried {
		a := b.refuseLocked()
		a.Reason = "it has not tried all of its join targets yet"
		if len(v.foreignTargets) > 0 {
			a.Reason = "one of its join targets does not belong to this cluster: " + v.foreignTargets[0]
		}
		return a
	}
	if other := b.otherSettings(v); q.GetOrdered() && other != nil {
		a := b.refuseLocked()
		a.Reason = other.Text
		return a
	}
	if b.rec.promisedTo(l.ClusterID) {
		b.noteFounder()
		return &linkpb.FoundingAnswer{Ok: true, Version: b.rec.Promise.Version}
	}
	if b.rec.Promise != nil {
		if own := b.rec.openList(); own != nil && l.Founder < own.Founder {
			b.noteRival(l.Founder)
		}
		return b.refuseLocked()
	}
	l.Version = min(l.Version, b.cfg.Version)
	if _, err := b.updateLocked(func(r *record) bool { r.promise(l); return true }); err != nil {
		return nil
	}
	b.noteFounder()
	b.log.Info("bootstrap: agreed to join the founder's new cluster", "list", l.ClusterID, "founder", l.Founder)
	return &linkpb.FoundingAnswer{Ok: true, Version: l.Version}
}

// noteFounder records that the founder (the agent that bootstraps the cluster) is alive.
func (b *Bootstrap) noteFounder() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.founderSeen = time.Now()
}

// noteRival records that an agent with a lower name is also trying to bootstrap a cluster.
func (b *Bootstrap) noteRival(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rival = name
	b.wakeUp()
}

// expects reports whether a proposed list of first voters is acceptable. It must contain this
// agent's name and server id, come from another agent, and have only names in Initial, if set.
func (b *Bootstrap) expects(l *list) bool {
	self := l.byName(b.cfg.Name)
	if self == nil || self.ServerID != b.cfg.ServerID || l.Founder == b.cfg.Name {
		return false
	}
	return !slices.ContainsFunc(l.Members, func(p peer) bool { return !b.allowed(p.Name) })
}

// refuseLocked returns a refusal that names this agent's cluster and the bootstrap attempt that
// it has agreed to, if any.
func (b *Bootstrap) refuseLocked() *linkpb.FoundingAnswer {
	a := &linkpb.FoundingAnswer{MemberOf: b.rec.Cluster}
	if b.rec.Promise != nil {
		a.PromisedTo, a.Founder = b.rec.Promise.ClusterID, b.rec.Promise.Founder
	}
	return a
}

// abandonedLocked handles the message that a bootstrap attempt was abandoned. A late message
// does not cancel an agreement to another attempt. The answer is OK even if this agent never
// agreed, because an abandoned attempt is never resumed.
func (b *Bootstrap) abandonedLocked(id string) *linkpb.FoundingAnswer {
	if b.rec.Cluster == id || b.rec.Own != nil && b.rec.Own.ClusterID == id {
		return b.refuseLocked()
	}
	if err := b.freeLocked(id); err != nil {
		return nil
	}
	return &linkpb.FoundingAnswer{Ok: true}
}

// freeLocked cancels this agent's agreement to an abandoned bootstrap attempt.
func (b *Bootstrap) freeLocked(id string) error {
	freed, err := b.updateLocked(func(r *record) bool {
		if r.Cluster != "" || r.Own != nil || !r.promisedTo(id) {
			return false
		}
		r.promise(nil)
		return true
	})
	if freed {
		b.log.Info("bootstrap: the founder abandoned its attempt, waiting for another", "list", id)
	}
	return err
}

// startLocked joins the newly bootstrapped cluster with this id, if this agent had agreed to be
// one of its first voters (see mayStart).
func (b *Bootstrap) startLocked(id string) *linkpb.FoundingAnswer {
	if id != "" && b.rec.Cluster == id {
		return &linkpb.FoundingAnswer{Ok: true}
	}
	if !b.rec.mayStart(id) {
		return b.refuseLocked()
	}
	joined, err := b.updateLocked(func(r *record) bool { return join(r, id) })
	if err != nil {
		return nil
	}
	if !joined {
		return b.refuseLocked()
	}
	return &linkpb.FoundingAnswer{Ok: true}
}

// answerInquiryLocked reports whether a bootstrap attempt is complete, open or abandoned, if
// this agent knows.
func (b *Bootstrap) answerInquiryLocked(q *linkpb.Inquire) *linkpb.FoundingAnswer {
	a := b.refuseLocked()
	id := q.GetClusterId()
	switch {
	case id == "":
	case b.rec.published() == id:
		a.Ok, a.Standing = true, linkpb.FoundingAnswer_STANDING_COMPLETE
	case q.GetFounderId() != b.cfg.ServerID:
	case b.rec.Own != nil && b.rec.Own.ClusterID == id:
		// Answer "open" until Raft has stored the first voters, even if all have agreed. Otherwise, if
		// this disk were lost now, agents could belong to a cluster that never existed.
		a.Ok, a.Standing = true, linkpb.FoundingAnswer_STANDING_STANDS
	default:
		// Any other attempt was abandoned: a founder saves each attempt before it contacts other
		// agents, and keeps only the current one.
		a.Standing = linkpb.FoundingAnswer_STANDING_ABANDONED
	}
	return a
}
