package succession

import (
	"slices"
	"strings"
	"testing"
)

// ideal returns a voter that meets every demand, and then applies the changes.
func ideal(id string, changes ...func(*Voter)) Voter {
	v := Voter{ID: id, Incarnation: uint64(id[0]), Reports: true, Faster: true, Preferred: true, Peers: 3, Answered: true}
	for _, change := range changes {
		change(&v)
	}
	return v
}

func ids(voters []Voter) string {
	var all []string
	for _, v := range voters {
		all = append(all, v.ID)
	}
	return strings.Join(all, " ")
}

var flaws = map[string]func(*Voter){
	"silent":      func(v *Voter) { v.Silent, v.NotCounted = true, "it does not answer" },
	"unlinked":    func(v *Voter) { v.Unlinked = true },
	"stalled":     func(v *Voter) { v.Stalled, v.NotCounted = true, "its disk hangs" },
	"uncounted":   func(v *Voter) { v.NotCounted = "it is catching up" },
	"blocked":     func(v *Voter) { v.Blocked = true },
	"leaving":     func(v *Voter) { v.Leaving = true },
	"slow":        func(v *Voter) { v.Slow = true },
	"led-slowly":  func(v *Voter) { v.LedSlowly = true },
	"hanging":     func(v *Voter) { v.Hangs = true },
	"failed":      func(v *Voter) { v.Failures = 1 },
	"fewer-peers": func(v *Voter) { v.Peers = 2 },
	"behind":      func(v *Voter) { v.Lacks = 2000 },
	"unpreferred": func(v *Voter) { v.Preferred = false },
	"late":        func(v *Voter) { v.Answered = false },
	"no-faster":   func(v *Voter) { v.Faster = false },
	"unreported":  func(v *Voter) { v.Reports = false },
}

// Each reason rules out the voters with these flaws, and no others.
func TestDemands(t *testing.T) {
	for i, ruledOut := range [len(rules)]string{
		Stop:        "silent",
		Drain:       "silent stalled uncounted leaving",
		Order:       "silent stalled uncounted",
		NamedOrder:  "silent stalled uncounted leaving",
		Preference:  "silent stalled uncounted leaving slow blocked unpreferred",
		Slow:        "silent stalled uncounted leaving slow no-faster",
		Unreadable:  "silent stalled uncounted leaving",
		Full:        "silent stalled uncounted leaving slow unreported",
		Unreachable: "blocked",
	} {
		for name, flaw := range flaws {
			got := len(Successors(Reason(i), []Voter{ideal(name, flaw)})) == 0
			if want := slices.Contains(strings.Fields(ruledOut), name); got != want {
				t.Errorf("%v: the %s voter is ruled out: %t, want %t", Reason(i), name, got, want)
			}
		}
	}
}

// For every reason, one flaw is worse than all smaller ones together.
func TestRanking(t *testing.T) {
	worstFirst := strings.Fields("unlinked stalled uncounted blocked leaving slow led-slowly hanging failed fewer-peers behind unpreferred late")
	for why := range Reason(len(rules)) {
		for i, name := range worstFirst {
			better := ideal("better")
			for _, smaller := range worstFirst[i+1:] {
				if Objection(why, ideal(smaller, flaws[smaller])) == "" {
					flaws[smaller](&better)
				}
			}
			if got := Successors(why, []Voter{ideal(name, flaws[name]), better}); got[0].ID != better.ID {
				t.Errorf("%v: the order is %s", why, ids(got))
			}
		}
	}
}
