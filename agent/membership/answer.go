package membership

import (
	"time"

	"github.com/raftlock/raftlock/link/linkpb"
)

// Answer answers a question that arrived at the peer port. It may be called at any time
// in the life of the agent. Everything that the answer says is on disk.
//
// Answer returns nil if it does not know the question, or if a save has failed. The
// caller must then answer with an error, and never with an empty answer.
func (b *Bootstrap) Answer(f *linkpb.Founding) *linkpb.FoundingAnswer {
	v := b.readView()
	b.writing.lock()
	defer b.writing.unlock()
	if b.err != nil {
		return nil
	}
	var a *linkpb.FoundingAnswer
	switch q := f.GetFounding().(type) {
	case *linkpb.Founding_Promise:
		a = b.promiseLocked(q.Promise.GetList(), v)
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

// promiseLocked promises this agent to a list, if it is eligible and not promised to
// another list.
func (b *Bootstrap) promiseLocked(m *linkpb.FoundingList, v snapshot) *linkpb.FoundingAnswer {
	l := readList(m, b.cfg.Expect)
	if l == nil || b.cfg.Forwarder || !b.expects(l) {
		return b.refuseLocked()
	}
	if b.rec.belongs() {
		return b.refuseLocked()
	}
	if len(v.clusters) > 0 {
		// An agent that sees a cluster must not help to make another one, even if it is
		// promised to the list already. The founder abandons the list when it gets this
		// answer, and that ends the promise.
		a := b.refuseLocked()
		a.MemberOf = v.clusters[0]
		return a
	}
	if len(v.strangers) > 0 || v.untried {
		a := b.refuseLocked()
		a.Reason = "it has not tried all of its join targets yet"
		if len(v.strangers) > 0 {
			a.Reason = "one of its join targets does not belong to this cluster: " + v.strangers[0]
		}
		return a
	}
	if b.rec.promisedTo(l.ClusterID) {
		b.noteFounder()
		return &linkpb.FoundingAnswer{Ok: true}
	}
	if b.rec.Promise != nil {
		if own := b.rec.openList(); own != nil && l.Founder < own.Founder {
			b.noteRival(l.Founder)
		}
		return b.refuseLocked()
	}
	if _, err := b.updateLocked(func(r *record) bool { r.Promise = l; return true }); err != nil {
		return nil
	}
	b.noteFounder()
	b.log.Info("bootstrap: agreed to join the founder's new cluster", "list", l.ClusterID, "founder", l.Founder)
	return &linkpb.FoundingAnswer{Ok: true}
}

// noteFounder records that the founder is alive.
func (b *Bootstrap) noteFounder() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.founderSeen = time.Now()
}

// noteRival records that a founder with a lower name has a list too.
func (b *Bootstrap) noteRival(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rival = name
	b.wakeUp()
}

// expects reports whether this agent may be on a list. The list must contain this agent
// with its server id, and the founder must be another agent. If the operator has set
// Initial, the list may contain no other names.
func (b *Bootstrap) expects(l *list) bool {
	self := l.byName(b.cfg.Name)
	if self == nil || self.ServerID != b.cfg.ServerID || l.Founder == b.cfg.Name {
		return false
	}
	for _, p := range l.Members {
		if !b.allowed(p.Name) {
			return false
		}
	}
	return true
}

// refuseLocked returns a refusal. It says which cluster this agent belongs to and which
// list it is promised to.
func (b *Bootstrap) refuseLocked() *linkpb.FoundingAnswer {
	a := &linkpb.FoundingAnswer{MemberOf: b.rec.Cluster}
	if b.rec.Promise != nil {
		a.PromisedTo, a.Founder = b.rec.Promise.ClusterID, b.rec.Promise.Founder
	}
	return a
}

// abandonedLocked ends the promise to a list that its founder has abandoned. The
// message may arrive late, when this agent is already promised to another list; that
// promise stays. Even if this agent had not promised, "yes" is a correct answer,
// because an abandoned list is never used again.
func (b *Bootstrap) abandonedLocked(id string) *linkpb.FoundingAnswer {
	if b.rec.Cluster == id || b.rec.Own != nil && b.rec.Own.ClusterID == id {
		return b.refuseLocked()
	}
	if err := b.freeLocked(id); err != nil {
		return nil
	}
	return &linkpb.FoundingAnswer{Ok: true}
}

// freeLocked ends the promise to a list that its founder has abandoned.
func (b *Bootstrap) freeLocked(id string) error {
	freed, err := b.updateLocked(func(r *record) bool {
		if r.Cluster != "" || r.Own != nil || !r.promisedTo(id) {
			return false
		}
		r.Promise = nil
		return true
	})
	if freed {
		b.log.Info("bootstrap: the founder abandoned its attempt, waiting for another", "list", id)
	}
	return err
}

// startLocked joins the cluster of a completed list, if this agent may start Raft for
// it (see mayStart). It joins no other cluster.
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

// answerInquiryLocked says what became of a list, if this agent can know it.
func (b *Bootstrap) answerInquiryLocked(q *linkpb.Inquire) *linkpb.FoundingAnswer {
	a := b.refuseLocked()
	id := q.GetClusterId()
	switch {
	case id == "":
	case b.rec.published() == id:
		a.Ok, a.Standing = true, linkpb.FoundingAnswer_STANDING_COMPLETE
	case q.GetFounderId() != b.cfg.ServerID:
	case b.rec.Own != nil && b.rec.Own.ClusterID == id:
		// The list may be complete but not yet stored by Raft. The answer is still "open": if this disk
		// were lost now, no agent should belong to a cluster that has never existed.
		a.Ok, a.Standing = true, linkpb.FoundingAnswer_STANDING_STANDS
	default:
		// A founder saves a list before it asks for promises, and it keeps only the
		// open list. So any other list is abandoned.
		a.Standing = linkpb.FoundingAnswer_STANDING_ABANDONED
	}
	return a
}
