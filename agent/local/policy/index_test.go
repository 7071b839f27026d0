package policy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// randomPolicy has few letters and ids, so that its entries often overlap. The user gone does not exist,
// and the lookup of the names called silent has failed.
func randomPolicy(t *testing.T, r *rand.Rand) *Policy {
	patterns := append(words("aü*?", 3)[1:], "\ufffd", "\ufffd*")
	list := func(word func() string) string {
		all := make([]string, pick(r, 1, 1, 1, 2, pairedMax+1))
		for i := range all {
			all[i] = fmt.Sprintf("%+q", word())
		}
		return "[" + strings.Join(all, ", ") + "]"
	}
	text := ""
	for _, section := range []string{"rules", "quotas"} {
		text += section + ":\n"
		for range 1 + r.IntN(20) {
			text += "- {who: " + list(func() string {
				return pick(r, "anyone", "http", "user:0", "user:1000", "user:bank", "user:gone", "user:silent", "group:0", "group:50",
					"group:auditors", "group:silent", "unit:"+pick(r, patterns...)+".s", "unit:"+pick(r, patterns...)+"*", "pod:"+pick(r, patterns...))
			})
			if r.IntN(5) > 0 {
				text += ", locks: " + list(func() string { return pick(r, patterns...) })
			}
			if section == "rules" {
				text += ", may: " + pick(r, "[]", "read", "take", "force-release") + "}\n"
			} else {
				text += ", held: 1}\n"
			}
		}
	}
	p := parsed(t, text).WithIDs(map[Name]ID{{Name: "bank"}: {1000, true}, {Group: true, Name: "auditors"}: {50, true}, {Name: "gone"}: {}})
	if r.IntN(3) == 0 { // the index runs out of room
		p.ruleIndex = newIndex()
		p.ruleIndex.room = r.IntN(20)
		for i, rule := range p.rules {
			p.ruleIndex.add(i, rule.locks, rule.who)
		}
	}
	return p
}

func TestTheIndexMissesNothingThatFits(t *testing.T) {
	r, names := rand.New(rand.NewPCG(1, 1)), append(words("aü", 3), "\xff")
	for range 200 {
		p := randomPolicy(t, r)
		for range 50 {
			c, lock := Caller{TCP: true}, pick(r, names...)
			if r.IntN(8) > 0 {
				c = Caller{
					UID: pick[uint32](r, 0, 50, 1000), Groups: pick(r, nil, []uint32{0}, []uint32{1000, 50}), Unidentified: r.IntN(8) == 0,
					Unit: pick(r, "", pick(r, names...)+".s"), Pod: pick(r, names...), Unplaced: r.IntN(8) == 0,
				}
			}
			fits := func(who []selector) bool { fits, _ := fitsAny(who, &c); return fits != no }
			var got, want []int // lines
			for i := range p.ruleIndex.items(&c, lock) {
				if fits(p.rules[i].who) {
					got = append(got, p.rules[i].line)
				}
			}
			for _, q := range p.quotasFor(&c, lock) {
				got = append(got, q.line)
			}
			for _, rule := range p.rules {
				if covers(rule.locks, lock) && fits(rule.who) {
					want = append(want, rule.line)
				}
			}
			for _, q := range p.quotas {
				if (len(q.locks) == 0 || lock != "" && covers(q.locks, lock)) && fits(q.who) {
					want = append(want, q.line)
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%#v and %q: got the lines %v, want %v of %v and %v", c, lock, got, want, p.rules, p.quotas)
			}
		}
	}
}

// plainHiders compares rule i with every earlier one.
func plainHiders(rules []rule, i int) (hiders []*rule) {
	for _, who := range rules[i].who {
		for _, pattern := range orAllLocks(rules[i].locks) {
			at := slices.IndexFunc(rules[:i], func(e rule) bool {
				return slices.ContainsFunc(e.who, func(s selector) bool { return s.includes(who) }) &&
					slices.ContainsFunc(orAllLocks(e.locks), func(own string) bool { return patternIncludes(own, pattern) })
			})
			if at < 0 {
				return nil
			}
			hiders = append(hiders, &rules[at])
		}
	}
	slices.SortFunc(hiders, func(a, b *rule) int { return a.line - b.line })
	return slices.Compact(hiders)
}

func TestTheIndexFindsTheSameHiders(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	for range 300 {
		p := randomPolicy(t, r)
		s := newSearch(p)
		for i := range p.rules {
			want := plainHiders(p.rules, i)
			if got, compared := s.hiders(i); !compared || !slices.Equal(got, want) {
				t.Fatalf("line %d: got the lines %q (compared: %t), want %q of %v", p.rules[i].line, linesOf(got), compared, linesOf(want), p.rules)
			}
		}
	}
}

func TestUsualRulesNeedNoSharedSteps(t *testing.T) {
	var text strings.Builder
	for i := range 2 * ownSteps {
		for _, rule := range []string{
			"locks: team#/*, who: user:#", "locks: team#/*, who: anyone", "locks: shared/*, who: group:#", "who: unit:team#@*.service", "who: pod:#",
			"locks: shared/*, who: user:silent#",
		} {
			text.WriteString("- {" + strings.ReplaceAll(rule, "#", fmt.Sprint(i)) + ", may: take}\n")
		}
	}
	s := &search{policy: parsed(t, "rules:\n"+text.String())}
	for i, r := range s.policy.rules {
		if hiders, compared := s.hiders(i); !compared || hiders != nil {
			t.Fatalf("line %d: hidden by %q, compared: %t", r.line, linesOf(hiders), compared)
		}
	}
}

// longLists returns a rule with n locks and n users, but without may.
func longLists(n int) string {
	var locks, users []string
	for i := range n {
		locks, users = append(locks, fmt.Sprint("job", i)), append(users, fmt.Sprint("user:", i))
	}
	return fmt.Sprintf("- locks: [%s]\n  who: [%s]\n", strings.Join(locks, ", "), strings.Join(users, ", "))
}

func entriesOf(x *index) (n int) {
	for _, byWho := range x.entries {
		for _, list := range byWho {
			n += len(list)
		}
	}
	return n
}

func TestAliasesDoNotInflateTheIndex(t *testing.T) {
	first := strings.Replace(longLists(1000), "locks:", "locks: &jobs", 1) + "  may: read\n"
	p := parsed(t, "rules:\n"+first+strings.Repeat("- {locks: *jobs, who: http, may: read}\n", 200)+"- {locks: *jobs, who: user:5000, may: take}\n")
	if n := entriesOf(p.ruleIndex); n > pairsMax+len(p.rules) {
		t.Errorf("the index has %d entries", n)
	}
	if d := p.Decide(Caller{UID: 5000}, Take, "job999"); !d.Allowed {
		t.Error(d)
	}
}

func TestLongListsAreNotMultiplied(t *testing.T) {
	p := parsed(t, "rules:\n"+longLists(300)+"  may: take\n"+longLists(300)+"  may: []\n")
	if n := entriesOf(p.ruleIndex); n != 600 {
		t.Errorf("the index has %d entries", n)
	}
	if err := p.Check(); !strings.HasPrefix(fmt.Sprint(err), "/etc/policy.yaml:5: this rule never decides") {
		t.Errorf("got %v", err)
	}
}

// Long patterns that begin with a wildcard use up the steps. A simple rule after them is still compared.
func TestRulesThatTakeTooManyStepsAreNamed(t *testing.T) {
	var text strings.Builder
	for i := range 300 {
		fmt.Fprintf(&text, "- {locks: '*x%0200d', who: user:1, may: read}\n", i)
	}
	p := parsed(t, "rules:\n"+text.String()+"- {who: user:2, may: read}\n- {who: user:2, may: []}\n- {locks: '*x"+strings.Repeat("y", 50)+"', who: user:1, may: []}\n")
	remarks := p.Remarks()
	if len(remarks) != 2 || !strings.HasPrefix(remarks[0], "/etc/policy.yaml:303: this rule never decides") || !strings.Contains(remarks[1], " to 301, 304: ") {
		t.Errorf("got %q", remarks)
	}
	if err := p.Check(); !strings.HasPrefix(fmt.Sprint(err), "/etc/policy.yaml:303: this rule never decides") {
		t.Errorf("got %v", err)
	}
}
