package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// accountCheck compares what a leader says about a wait (docs/tracing.md) with a replay that forgets nothing.
type accountCheck struct {
	on     bool // only schedules switch it on, because it is slow for large queues
	counts map[string]int
	terms  map[uint64]*replayedTerm
	locks  map[string]bool                    // all that were ever held
	clocks map[*Host]map[uint64]time.Duration // each host's clock when it applied an index
}

// replayedTerm has all holds and waits of one term. They begin and end at indexes of the log.
type replayedTerm struct {
	first, busy uint64 // its first entry, and the first that changed a hold or a wait
	holds       map[string][]*replayedHold
	began       map[uint64]uint64 // by arrival; a wait from an earlier term has none
	ended       map[fsm.RequestID][]replayedWait
}

// replayedHold is a hold with its latest change, or a minimum time without a holder. to is 0 until it ends.
type replayedHold struct {
	fsm.Change
	kept     bool
	from, to uint64
}

type replayedWait struct {
	fsm.WaitChange
	from, to uint64
}

func (c *accountCheck) name() string { return "account" }

func (c *accountCheck) see(_ time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		c.replay(o)
	case applied:
		if c.clocks[o.host] == nil {
			c.clocks[o.host] = map[uint64]time.Duration{}
		}
		c.clocks[o.host][o.index] = o.host.clock.Read()
	case accounted:
		if !c.on || c.terms[o.term] == nil {
			return ""
		}
		wrong := "it is missing, or no such wait has ended"
		for _, w := range c.terms[o.term].ended[o.request] { // a plain owner can wait again before a frame is sent
			if o.account != nil {
				if wrong = c.compare(o.account, w, c.terms[o.term], c.clocks[o.leader]); wrong == "" {
					return ""
				}
			}
		}
		return fmt.Sprintf("%s says {%v} of the wait %x/%d, but %s", o.leader, o.account, o.request.Session[:4], o.request.Seq, wrong)
	}
	return ""
}

func (c *accountCheck) replay(e *committed) {
	t := c.terms[e.term]
	if t == nil {
		t = &replayedTerm{first: e.index, holds: map[string][]*replayedHold{}, began: map[uint64]uint64{}, ended: map[fsm.RequestID][]replayedWait{}}
		c.terms[e.term] = t
		for lock := range c.locks {
			for x := range e.state.Holds(lock) {
				t.holds[lock] = append(t.holds[lock], &replayedHold{x, x.Kind == fsm.ChangeKept, e.index, 0})
			}
		}
	}
	for _, x := range e.outcome.Changes {
		t.busy, c.locks[x.Lock] = cmp.Or(t.busy, e.index), true
		for _, h := range slices.Backward(t.holds[x.Lock]) {
			if x.Kind == fsm.ChangeTaken {
				break
			}
			if h.to == 0 && h.Request() == x.Request() && (!h.kept || h.Token == x.Token) {
				if h.Change = x; x.Kind == fsm.ChangeFreed || x.Kind == fsm.ChangeKept {
					h.to = e.index
				}
				break
			}
		}
		if x.Kind == fsm.ChangeKept {
			x = fsm.Change{Kind: x.Kind, Lock: x.Lock, Token: x.Token}
		}
		if x.Kind == fsm.ChangeTaken || x.Kind == fsm.ChangeKept {
			t.holds[x.Lock] = append(t.holds[x.Lock], &replayedHold{x, x.Kind == fsm.ChangeKept, e.index, 0})
		}
	}
	for _, w := range e.outcome.Waits {
		if t.busy = cmp.Or(t.busy, e.index); w.Left {
			t.ended[w.Request] = append(t.ended[w.Request], replayedWait{w, t.began[w.Arrival], e.index})
		} else {
			t.began[w.Arrival] = e.index
		}
	}
}

// compare returns what is wrong with the account of w. at is the leader's clock at each index.
func (c *accountCheck) compare(a *linkpb.Account, w replayedWait, t *replayedTerm, at map[uint64]time.Duration) string {
	from, to := at[w.to]-time.Duration(a.SeenNanos), at[w.to]
	if a.Partial != (w.from == 0) || from < at[cmp.Or(w.from, t.first)] || from > at[cmp.Or(w.from, t.busy)] {
		return fmt.Sprintf("it lasted from index %d to %d, which was %v", w.from, w.to, to-at[cmp.Or(w.from, t.first)])
	}
	var holders, touching uint64
	var longest, kept time.Duration
	keptUntil, named := from, a.Holder == nil
	for _, h := range t.holds[w.Lock] {
		begin, end := max(at[h.from], from), at[min(cmp.Or(h.to, w.to), w.to)]
		switch {
		case h.from > w.to || end < begin:
		case end == begin: // on virtual time, several entries can be applied in one instant
			if !h.kept && h.from < w.to && (h.to == 0 || h.to > w.from) {
				touching++
			}
		case h.kept:
			kept, keptUntil = kept+max(end-max(begin, keptUntil), 0), max(end, keptUntil)
		default:
			holders, longest = holders+1, max(longest, end-begin)
			holder := fsm.HolderOf(h.Change)
			if a.Holder != nil && a.Holder.Token < holder.Token && (h.to == 0 || h.to > w.to) && h.Permit == 0 {
				holder.Token, holder.Mode = a.Holder.Token, a.Holder.Mode // it may have been converted since
			}
			named = named || proto.Equal(holder, a.Holder) && uint64(end-begin) == a.HeldNanos && h.endingAt(w.to) == a.Ended
		}
	}
	if !named || float64(a.HeldNanos) < 0.94*float64(longest) || a.Holders < holders || a.Holders > holders+touching || a.KeptNanos != uint64(kept) {
		return fmt.Sprintf("%s had %d holders, the longest for %v, and was kept for %v; a hold fits: %v", w.Lock, holders, longest, kept, named)
	}
	for kind, is := range map[string]bool{
		"": true, " " + cmp.Or(a.Ended, "without a holder"): true, " partial": a.Partial, " kept": kept > 0, " of several": holders > 1,
		" plain": w.Request.Seq == 0, " of cancels": !w.Granted, " behind readers or permits": a.Holder.GetMode() != command.Mode_MODE_EXCLUSIVE,
	} {
		if is {
			c.counts["accounts"+kind]++
		}
	}
	return ""
}

// endingAt returns the word of docs/incident.md for what has become of the hold by an index.
func (h *replayedHold) endingAt(index uint64) string {
	switch {
	case h.to == 0 || h.to > index:
		return "still_held"
	case h.Revoked:
		return "revoked"
	}
	return cmp.Or(sessionEndings[h.Reason], holdEndings[h.Gone])
}

var (
	sessionEndings = map[command.EndReason]string{
		command.EndReason_END_REASON_EXITED: "exited", command.EndReason_END_REASON_CLOSED: "closed",
		command.EndReason_END_REASON_EXPIRED: "expired", command.EndReason_END_REASON_FORCED: "revoked",
	}
	holdEndings = map[command.Gone]string{
		command.Gone_GONE_RELEASED: "released", command.Gone_GONE_LOST: "lost",
		command.Gone_GONE_REVOKED: "revoked", command.Gone_GONE_CANCELLED: "cancelled", command.Gone_GONE_UNNAMED: "cancelled",
	}
)
