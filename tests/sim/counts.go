package sim

import (
	"maps"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// This file counts what happens in a run. If nothing happened, the run proves nothing,
// and the counts show that.

var eventNames = map[fsm.EventKind]string{
	fsm.EventOpened: "opened", fsm.EventResumed: "resumed", fsm.EventTTL: "ttl", fsm.EventRenewed: "renewed plain",
	fsm.EventGranted: "handed off", fsm.EventGone: "gone", fsm.EventRevoked: "revoked", fsm.EventEnded: "ended",
}

var modeNames = map[command.Mode]string{
	command.Mode_MODE_EXCLUSIVE: "held alone", command.Mode_MODE_SHARED: "shared", command.Mode_MODE_PERMIT: "permits",
}

// countEntry counts what an entry did, and notes it in the history. The caller holds mu.
func (k *Checks) countEntry(o *committed) {
	if o.establishes() {
		k.counts["elections"]++
		k.calm.since = k.w.Now()
		k.links = links{at: k.w.Now(), term: o.term, took: k.links.took, of: make(map[string]bool)}
	}
	k.countOverlap(o)
	k.countRequests(o)
	o.events(func(e fsm.Event) {
		k.counts[eventNames[e.Kind]]++
		switch e.Kind {
		case fsm.EventOpened, fsm.EventResumed, fsm.EventTTL:
			k.w.Logf("session %x of attachment %d %s, TTL %v", e.Session[:4], e.Attachment, eventNames[e.Kind], time.Duration(e.TTLNanos))
		case fsm.EventRevoked:
			k.w.Logf("%s with token %d is revoked", e.Lock, e.Token)
		case fsm.EventEnded:
			k.w.Logf("session %x of attachment %d ended: %v", e.Session[:4], e.Attachment, e.Reason)
			if e.Reason == command.EndReason_END_REASON_EXPIRED {
				k.counts["expired"]++
			}
		}
	})
	for _, x := range o.changes {
		if x.Became == lockmodel.Kept {
			k.counts["kept for a minimum time"]++
		}
		if x.Became == lockmodel.Held {
			k.counts[modeNames[x.Mode]]++
			if x.Former != 0 {
				k.counts["converted"]++
			}
			k.counts["granted"]++
			k.w.Logf("%s is granted with token %d", x.Lock, x.Token)
		}
	}
}

// countOverlap counts the entries that a leader made before its previous one was applied.
func (k *Checks) countOverlap(o *committed) {
	k.counts["entries"]++
	if o.entry != nil && !o.establishes() && o.entry.WallNanos < k.appliedAt.UnixNano() {
		k.counts["overlapped"]++
	}
	k.appliedAt = time.Now()
}

// countRequests counts requests that came into the log a second time. It also counts
// waits that survived a reconcile, and so a new link, agent or leader.
func (k *Checks) countRequests(o *committed) {
	for i, c := range o.entry.GetCommands() {
		if o.outcome.Void {
			return
		}
		if c.Seq != 0 {
			r := request{fsm.ID(c.Session), c.Seq}
			if k.requests[r] {
				k.counts["repeats suppressed"]++
			}
			k.requests[r] = true
		}
		if command.PageOf(c) == nil {
			continue
		}
		for _, st := range o.outcome.Results[i].GetStandings() {
			if st.State == command.Standing_STATE_WAITING {
				k.counts["waits resumed"]++
			}
		}
	}
}

// request names one request of a session.
type request struct {
	session fsm.ID
	seq     uint64
}

func (k *Checks) count(what string) {
	k.mu.Lock()
	k.counts[what]++
	k.mu.Unlock()
}

// Count returns how often something happened. Entries are counted when the first replica
// applies them.
func (k *Checks) Count(what string) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.counts[what]
}

// Counts returns a copy of all counts.
func (k *Checks) Counts() map[string]int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.counts)
}

// links measures how soon after an Establish the agents have linked to the new leader.
// Checks.mu guards it.
type links struct {
	at   time.Duration
	term uint64
	of   map[string]bool
	took []time.Duration
}

// linked notes that the agent of a host has linked to the leader of a term.
func (k *Checks) linked(h *Host, term uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.counts["links"]++
	if term == k.links.term && !k.links.of[h.Name] {
		k.links.of[h.Name] = true
		k.links.took = append(k.links.took, k.w.Now()-k.links.at)
	}
}

// Relinks returns, for each Establish and each agent, how long the agent's first link
// took. This includes delays by faults.
func (k *Checks) Relinks() []time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return append([]time.Duration(nil), k.links.took...)
}
