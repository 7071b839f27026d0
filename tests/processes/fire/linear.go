package fire

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/raftlock/raftlock/tests/sim/linear"
)

// linearWithin is how long the search for one lock may take. For correct histories it
// takes milliseconds.
const linearWithin = 20 * time.Second

// Linear checks that each lock is linearizable. Its grants, refusals, releases, losses
// and reads each take effect at one instant between their beginning and their end. There
// must be an order of these instants in which a single lock would have given the same
// answers.
func Linear(h *History, within time.Duration) (out []Violation) {
	locks := map[string]*steps{}
	of := func(lock string) *steps {
		if locks[lock] == nil {
			locks[lock] = &steps{}
		}
		return locks[lock]
	}
	for _, a := range h.Acquires {
		s := of(a.Lock)
		s.acquires = append(s.acquires, a)
	}
	for _, r := range h.Reads {
		s := of(r.Lock)
		s.reads = append(s.reads, r)
	}
	for _, lock := range slices.Sorted(maps.Keys(locks)) {
		all := locks[lock].history()
		switch result, stuck := all.Check(within); result {
		case porcupine.Illegal:
			out = append(out, Violation{"linear", lock, time.Duration(stuck.Return), fmt.Sprintf("no order explains its %d operations; in none found so far is %v", len(all), stuck.Input)})
		case porcupine.Unknown:
			out = append(out, Violation{"linear", lock, 0, fmt.Sprintf("undecided: no order of its %d operations was found in %v", len(all), within)})
		}
	}
	return out
}

// steps collects everything that happened to one lock.
type steps struct {
	acquires []*Acquire
	reads    []*Read
	all      linear.History
}

func (s *steps) history() linear.History {
	s.tell()
	for _, a := range s.acquires {
		switch {
		case a.Outcome == Held:
			if !s.haunted(a) {
				s.all.Add(a.Asked, a.Told, linear.Refusal, 0)
			}
		case a.Token != 0:
			s.all.Add(a.Asked, a.Told, linear.Grant, a.Token)
			// The hold ended after the last look that said "valid". If its release
			// succeeded, it ended between the request for that and the answer.
			from, to := max(a.Asked, a.Hold.LastValid), min(a.Over, s.followed(a.Token))
			if a.Hold.Release == Done {
				from, to = a.Hold.GivenUp, min(to, a.Hold.Released)
			}
			s.all.Add(from, to, linear.End, a.Token)
		}
	}
	for _, r := range s.reads {
		s.all.Add(r.Asked, r.Told, linear.Read, r.Token)
	}
	return s.all
}

// haunted reports whether a ghost may have caused the refusal. A ghost is a grant of
// which nobody was ever told, because it expired first, or its client had given up or was
// dead. Ghosts are not steps in the history, because with many of them the search would
// never end. Instead, a refusal that a ghost can explain is left out.
func (s *steps) haunted(refused *Acquire) bool {
	return slices.ContainsFunc(s.acquires, func(a *Acquire) bool {
		if a.Token != 0 {
			earlier := a.secondGrantBy(a.Told) && a.Asked < refused.Told && a.Told > refused.Asked
			later := a.Outcome != Done && a.secondGrantBy(refused.Told)
			return earlier || later
		}
		return a.Outcome != Held && a.Outcome != Void && a.Asked < refused.Told && a.Over > refused.Asked
	})
}

// secondGrantBy reports whether the request can have got a second grant by this time. That
// happens if a plain request's grant expires before its agent, which resends it, hears of that.
func (a *Acquire) secondGrantBy(at time.Duration) bool {
	return a.Lease > 0 && at-a.Asked >= a.Lease
}

// tell adds what reads have shown about grants of which their clients never heard: the
// token, and a time by which it was granted. If a read shows a token without a holder's
// ID, and no client was told of that token, tell adds an Acquire for it, which may have
// been requested at any time.
func (s *steps) tell() {
	asked, granted := map[string]*Acquire{}, map[uint64]*Acquire{}
	for i, a := range s.acquires {
		c := *a
		s.acquires[i], asked[a.ID], granted[a.Token] = &c, &c, &c
	}
	for _, r := range s.reads {
		if r.Token == 0 {
			continue
		}
		a := asked[r.Holder]
		switch {
		case r.Holder != "":
		case granted[r.Token] != nil:
			a = granted[r.Token]
		default:
			a = &Acquire{Lock: r.Lock, Told: r.Told, Token: r.Token, Over: Never}
			s.acquires, granted[r.Token] = append(s.acquires, a), a
		}
		if a == nil {
			continue // an unknown holder: there will be no valid order, unless the token is known
		}
		if a.Token == 0 && a.Outcome != Held && a.Outcome != Void {
			a.Token, a.Told = r.Token, r.Told
		}
		// The read may show another grant of the same request. One that the caller was told of is the last.
		earlier := r.Token < a.Token && a.secondGrantBy(a.Told)
		later := a.Token != 0 && r.Token > a.Token && a.Outcome != Done && a.secondGrantBy(r.Told)
		if earlier || later {
			if granted[r.Token] == nil {
				granted[r.Token] = &Acquire{Lock: r.Lock, Asked: a.Asked, Told: r.Told, Token: r.Token, Over: Never}
				s.acquires = append(s.acquires, granted[r.Token])
			}
			a = granted[r.Token]
		}
		a.Told = min(a.Told, r.Told)
	}
}

// followed returns when somebody first knew of the next grant. The hold with this token
// had ended by then.
func (s *steps) followed(token uint64) time.Duration {
	by, next := Never, uint64(0)
	for _, a := range s.acquires {
		if a.Token > token && (next == 0 || a.Token < next) {
			by, next = a.Told, a.Token
		}
	}
	return by
}
