package fire

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Bounds limits how long after a client's death its locks may still be read as held, while
// there are no faults.
type Bounds struct {
	// Watched is the limit if an agent watched the process, and it died in a quiet time.
	Watched time.Duration
	// Slack is added to the limit for all other processes, which is 1.35 TTL, because the machine
	// may be busy.
	Slack time.Duration
}

// Check runs all checks. before is the highest token in earlier histories of the same
// cluster.
func Check(h *History, before uint64, b Bounds) []Violation {
	e := gather(h)
	return slices.Concat(
		Order(h, before), e.exclusion(h), e.loss(h), Ends(h, b), Linear(h, linearWithin),
	)
}

// evidence says, for each lock, by which time each token had been granted for sure. The
// tokens of a lock are sorted.
type evidence map[string][]proof

// proof says that somebody knew of this token, or of a higher one of the same lock, at a
// certain time.
type proof struct {
	token uint64
	by    time.Duration
	who   string
}

func gather(h *History) evidence {
	e := evidence{}
	for _, a := range h.Acquires {
		if a.Token != 0 {
			e[a.Lock] = append(e[a.Lock], proof{a.Token, a.Told, a.ID})
		}
	}
	for _, r := range h.Reads {
		if r.Token != 0 {
			e[r.Lock] = append(e[r.Lock], proof{r.Token, r.Told, "a read by " + r.Client})
		}
	}
	for _, all := range e {
		slices.SortFunc(all, func(a, b proof) int { return cmp.Compare(a.token, b.token) })
		for i := len(all) - 2; i >= 0; i-- {
			if next := all[i+1]; next.by < all[i].by {
				all[i].by, all[i].who = next.by, next.who
			}
		}
	}
	return e
}

// after returns the earliest proof that a higher token of the lock had been granted.
func (e evidence) after(lock string, token uint64) proof {
	all := e[lock]
	i, _ := slices.BinarySearchFunc(all, token+1, func(p proof, token uint64) int { return cmp.Compare(p.token, token) })
	if i == len(all) {
		return proof{by: Never}
	}
	return all[i]
}

// exclusion checks that a holder no longer believes that it holds the lock when the lock
// is granted again. By then its holder deadline has passed on the host's clock, or it has
// released the lock, or it is dead.
func (e evidence) exclusion(h *History) (out []Violation) {
	for _, a := range h.Acquires {
		if a.Token == 0 {
			continue
		}
		believed := min(a.Hold.Deadline, a.Hold.GivenUp, a.Died)
		if next := e.after(a.Lock, a.Token); believed > next.by {
			out = append(out, Violation{"exclusion", a.Lock, next.by, fmt.Sprintf(
				"%s with token %d believed to hold it until %v, and a higher token was known to %s at %v", a.ID, a.Token, believed, next.who, next.by)})
		}
	}
	return out
}

// loss checks that a handle says "lost" at every look after the next grant, and that it
// never becomes valid again.
func (e evidence) loss(h *History) (out []Violation) {
	for _, a := range h.Acquires {
		if a.Token == 0 {
			continue
		}
		if next := e.after(a.Lock, a.Token); a.Hold.LastValid > next.by {
			out = append(out, Violation{"loss", a.Lock, a.Hold.LastValid, fmt.Sprintf(
				"%s with token %d looked at %v and was told valid; a higher token was known to %s at %v", a.ID, a.Token, a.Hold.LastValid, next.who, next.by)})
		}
		if a.Hold.LastValid > a.Hold.Refused {
			out = append(out, Violation{"loss", a.Lock, a.Hold.LastValid, fmt.Sprintf(
				"%s with token %d was told valid at %v; since %v it knew that what the lock protects has seen a higher one", a.ID, a.Token, a.Hold.LastValid, a.Hold.Refused)})
		}
		if a.Hold.Again > 0 {
			out = append(out, Violation{"loss", a.Lock, a.Hold.LastValid, fmt.Sprintf("%s with token %d was lost, and valid again %d times", a.ID, a.Token, a.Hold.Again)})
		}
	}
	return out
}

// Order checks two things, over all locks. A token belongs to only one grant. And if a
// client asks for a lock after somebody knew of a token, the client gets a higher one.
func Order(h *History, before uint64) (out []Violation) {
	type grant struct {
		lock, id string
	}
	of := map[uint64]grant{}
	var known []proof
	var asked []*Acquire
	for _, a := range h.Acquires {
		if a.Token == 0 {
			continue
		}
		if first, ok := of[a.Token]; ok {
			out = append(out, Violation{"order", a.Lock, a.Told, fmt.Sprintf("token %d was granted to %s, and to %s for %s", a.Token, a.ID, first.id, first.lock)})
		}
		of[a.Token] = grant{a.Lock, a.ID}
		known = append(known, proof{a.Token, a.Told, a.ID})
		asked = append(asked, a)
	}
	for _, r := range h.Reads {
		if r.Token == 0 {
			continue
		}
		first, ok := of[r.Token]
		if !ok {
			first = grant{r.Lock, r.Holder}
			of[r.Token] = first
		}
		if first.lock != r.Lock || r.Holder != "" && first.id != "" && first.id != r.Holder {
			out = append(out, Violation{"order", r.Lock, r.Told, fmt.Sprintf("token %d is read as %q's; it was granted to %q for %s", r.Token, r.Holder, first.id, first.lock)})
		}
		known = append(known, proof{r.Token, r.Told, "a read by " + r.Client})
	}
	slices.SortFunc(known, func(a, b proof) int { return cmp.Compare(a.by, b.by) })
	slices.SortFunc(asked, func(a, b *Acquire) int { return cmp.Compare(a.Asked, b.Asked) })
	highest := proof{token: before, who: "an earlier history"}
	for _, a := range asked {
		for len(known) > 0 && known[0].by < a.Asked {
			if known[0].token > highest.token {
				highest = known[0]
			}
			known = known[1:]
		}
		if a.Token <= highest.token {
			out = append(out, Violation{"order", a.Lock, a.Told, fmt.Sprintf(
				"%s asked at %v and has token %d; %s knew of token %d at %v", a.ID, a.Asked, a.Token, highest.who, highest.token, highest.by)})
		}
	}
	return out
}

// Ends checks that what a dead client held is not read as held for longer than the limits
// allow. The time is counted from the client's death or from the last fault, whichever
// was later.
func Ends(h *History, b Bounds) (out []Violation) {
	dead := map[string]*Acquire{}
	for _, a := range h.Acquires {
		if a.Died != Never {
			dead[a.ID] = a
		}
	}
	for _, r := range h.Reads {
		a := dead[r.Holder]
		if a == nil || r.Token == 0 {
			continue
		}
		quiet := quietAt(h.Quiet, r.Asked)
		if quiet == nil {
			continue
		}
		bound, since := 135*a.TTL/100+b.Slack, max(a.Died, quiet.From)
		if a.Watched && a.Died > quiet.From {
			bound = b.Watched
		}
		if late := r.Asked - since; late > bound {
			out = append(out, Violation{"ends", a.Lock, r.Asked, fmt.Sprintf(
				"%s died at %v, and was read as its holder with token %d at %v, %v after that or the last fault; the limit is %v",
				a.ID, a.Died, r.Token, r.Asked, late, bound)})
		}
	}
	return out
}

func quietAt(spans []Span, at time.Duration) *Span {
	for i, s := range spans {
		if s.From <= at && at <= s.To {
			return &spans[i]
		}
	}
	return nil
}
