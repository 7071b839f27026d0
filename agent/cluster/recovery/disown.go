package recovery

import (
	"context"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// hearsayMax is how long another agent may go on saying that a child has a leader, after that leader was stopped.
const hearsayMax = rivalInterval + 3*askTimeout

// recoveriesMax is about how many recoveries the range of tokens allows.
const recoveriesMax = 300

// Disowning says what Disown would do.
type Disowning struct {
	// ClusterID is a recovered cluster that is disowned. Any others are disowned with it.
	ClusterID string
	// LeaseLeft is how long a lease of theirs may still run. It is 0 if all are disowned already.
	LeaseLeft time.Duration

	children successors
	// witness is another agent of this cluster that has lately found a child to have a leader, or "".
	witness string
}

// LookToDisown is a dry run of Disown. If Disown would refuse at once, the error is a Refusal.
func (r *Recovery) LookToDisown(ctx context.Context) (*Disowning, error) {
	d := &Disowning{}
	var childPlaces []string
	for _, child := range r.children() {
		childPlaces = append(childPlaces, r.places(child)...)
	}
	answers := r.askAll(ctx, slices.Concat(childPlaces, r.ownPlaces(), r.cfg.Remembered()), survey())
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	d.children = r.successors().at(stageLeads) // the answers may have added to them
	for _, child := range r.children() {
		d.children = d.children.with(successor{ID: child})
	}
	for _, a := range answers {
		switch child := r.isChild(a.ClusterId); {
		case child && a.leads():
			return nil, refusalToDisown(a.Agent + " in the recovered cluster " + a.ClusterId + " has a leader")
		case a.GetRecovery().GetBegins():
			return nil, refusalToDisown(a.Agent + " is about to lead a recovered cluster")
		case child:
			d.children = d.children.with(successorOf(a.Answer, 0))
		case a.GetRecovery().GetChildLeads() && a.GetSuccessors().GetParent() == r.cfg.ClusterID():
			d.witness = a.Agent
		}
	}
	for _, s := range d.children {
		d.ClusterID, d.LeaseLeft = s.ID, max(d.LeaseLeft, lasts(max(usualTTL, s.LongestTTL)))
	}
	if known := r.successors().disowned(); d.ClusterID == "" && len(known) > 0 {
		d.ClusterID = known[len(known)-1].ID
	}
	if d.ClusterID == "" {
		return nil, refuse("nothing to disown: this host knows of no cluster that was recovered from its own")
	}
	return d, nil
}

func refusalToDisown(why string) error {
	return refuse("%s, so two clusters would grant the same locks: first stop all agents of the recovered cluster; see %s", why, finding.Rival.Manual)
}

// children returns the ids of all children that this agent knows of, and that are not disowned.
func (r *Recovery) children() []string {
	ids := r.childrenInView()
	if child := r.knownChild(); child != "" {
		ids = append(ids, child)
	}
	return ids
}

// Disown keeps this agent's cluster, although others were recovered from it. All its agents then ignore those, and its
// leader raises the tokens above theirs before it serves anybody (see Outranking). It returns Disowning.ClusterID.
//
// It first waits until their leases have ended, unless now is set. Danger: a lock can then be granted again while its
// holder is still working. After an error, which is a Refusal, that of ctx, or comes from the disk, nothing is disowned.
func (r *Recovery) Disown(ctx context.Context, now bool) (string, error) {
	d, err := r.awaitChildren(ctx, now)
	if err != nil {
		return "", err
	}
	for i := range d.children {
		d.children[i].Stage = stageDisowned
	}
	err = r.update(func(rec *record) error {
		rec.keep(d.children)
		return rec.mayChange()
	})
	if err != nil {
		return "", err
	}
	r.learn(d.children...)
	r.cfg.Log.Warn("ignoring the recovered cluster: this cluster goes on", key.Cluster, d.ClusterID)
	r.askAll(ctx, r.ownPlaces(), survey()) // every question carries the news; the others would hear it a little later
	return d.ClusterID, nil
}

// Disowns reports whether an administrator has disowned this cluster.
func (r *Recovery) Disowns(clusterID string) bool { return r.successors().disowns(clusterID) }

// awaitChildren returns once no child has had a leader for as long as a lease may run. As in a recovery, the time
// before the call does not count, because the children may only have been out of reach.
func (r *Recovery) awaitChildren(ctx context.Context, now bool) (*Disowning, error) {
	began := r.cfg.Clock()
	for since := began; ; {
		asked := r.cfg.Clock()
		d, err := r.LookToDisown(ctx)
		switch {
		case err != nil:
			return nil, err
		case len(d.children) == 0:
			return d, nil
		case d.witness != "" && asked-began >= hearsayMax:
			return nil, refusalToDisown(d.witness + " still reaches a recovered cluster that has a leader")
		case d.witness != "":
			since = r.cfg.Clock()
		case now || asked-since >= d.LeaseLeft:
			return d, nil
		}
		if !sleep.For(ctx, watchInterval) {
			return nil, ctx.Err()
		}
	}
}

// Outranking returns the command that raises the tokens above those of the disowned children, and of clusters that have
// stopped for this one with higher tokens. It returns nil if none is due. A leader must propose it before any other, and
// call done when it has been applied. If that leader dies before the other voters have heard of it, the next one
// raises the tokens again, which does no harm.
func (r *Recovery) Outranking(s *fsm.State) (c *command.Command, done func()) {
	own := r.cfg.ClusterID()
	due := slices.DeleteFunc(slices.Clone(r.successors()), func(other successor) bool {
		ahead := other.ID != own && other.Stage != stageLeads && other.LastNumber > s.LastNumber()
		return other.Stage != stageDisowned && !ahead
	})
	if len(due) == 0 {
		return nil, nil
	}
	now := uint64(max(r.cfg.Wall().Unix(), 0))
	var theirs fsm.Known
	for i, child := range due {
		if child.LastNumber == 0 { // it has never answered, so assume what the recoveries in its id give
			child.LeadSeconds = s.LeadSeconds()
			for range min(max(membership.Generation(child.ID)-membership.Generation(own), 1), recoveriesMax) {
				child.LeadSeconds += fsm.RecoveryLeadSeconds(now + child.LeadSeconds)
			}
		}
		theirs.Number, theirs.LeadSeconds = max(theirs.Number, child.LastNumber), max(theirs.LeadSeconds, child.LeadSeconds)
		if child.Stage == stageDisowned {
			due[i].Stage = stageOutranked
		}
	}
	return s.Outrank(now, theirs), func() { r.learn(due...) }
}
