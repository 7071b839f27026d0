package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/fsm"
)

func TestRulesThatNeverDecide(t *testing.T) {
	hidden := func(line, by int) []string {
		return []string{fmt.Sprintf("/etc/policy.yaml:%d: this rule never decides anything, because the rule in line %d comes first "+
			"and fits all its callers and locks: move it above line %[2]d, or delete it", line, by)}
	}
	for _, c := range []struct {
		name  string
		rules []string // the first is in line 2
		want  []string
	}{
		{"after a rule for everything", []string{"locks: a, who: anyone", "who: [http, anyone]", "who: user:1"}, hidden(4, 3)},
		{"after a star", []string{`locks: "*", who: anyone`, "who: http"}, hidden(3, 2)},
		{"after a wider prefix", []string{"locks: a/*, who: user:1", "locks: a/*, who: anyone", "locks: a/b/*, who: user:2", "who: anyone"}, hidden(4, 3)},
		{"a second rule for one user", []string{"who: user:bank", "locks: a, who: user:bank"}, hidden(3, 2)},
		{"a user by name and by number", []string{"who: user:bank", "who: user:1000"}, hidden(3, 2)},
		{"after a wider unit", []string{"who: unit:a@*.service", "who: unit:a@1.service"}, hidden(3, 2)},
		{"after a question mark", []string{`locks: "shard-?/*", who: http`, "locks: shard-1/a/*, who: http"}, hidden(3, 2)},
		{"the same pattern", []string{`locks: "*/?", who: http`, `locks: "*/?", who: http`}, hidden(3, 2)},
		{"after two rules", []string{"locks: b, who: anyone", "locks: a, who: [user:1, user:2]", "locks: [a, b], who: [user:1, user:2]"}, []string{
			"/etc/policy.yaml:4: this rule never decides anything, because the rules in lines 2, 3 come first " +
				"and fit all its callers and locks: move it above line 2, or delete it",
		}},

		{"exceptions come first", []string{"locks: a/b/*, who: user:2", "locks: a/*, who: user:1", "locks: a/*, who: anyone", "who: anyone"}, nil},
		{"one caller is left", []string{"who: user:1", "who: [user:1, user:2]"}, nil},
		{"one lock is left", []string{"locks: a, who: anyone", "locks: [a, b], who: anyone"}, nil},
		{"a group and a user with one number", []string{"who: group:50", "who: user:50"}, nil},
		{"users whose lookup failed", []string{"who: user:ann", "who: user:bob", "who: user:0"}, nil},
		{"after a narrower unit", []string{"who: unit:a@1.service", "who: unit:a@*.service"}, nil},
		{"a star is more than a question mark", []string{`locks: "a/?", who: anyone`, "locks: a/*, who: anyone"}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			text := "rules:\n- {" + strings.Join(c.rules, ", may: read}\n- {") + ", may: take}\n"
			if got := parsed(t, text).WithIDs(ids).Remarks(); !slices.Equal(got, c.want) {
				t.Errorf("%sgot %q, want %q", text, got, c.want)
			}
		})
	}
}

func TestAHiddenRuleIsAnErrorIfItsHiderAllowsMore(t *testing.T) {
	for _, c := range []struct {
		name  string
		rules []string // the first is in line 2
		want  string
	}{
		{"a denial after a permission", []string{"who: anyone, may: take", "locks: bank/*, who: user:1, may: []"},
			"/etc/policy.yaml:3: this rule never decides anything, because the rule in line 2 comes first and fits all its callers and locks, " +
				"and line 2 allows take: move it above line 2, or delete it"},
		{"other verbs", []string{"who: anyone, may: force-release", "who: user:1, may: take"}, "line 2 allows force-release"},
		{"one of two hiders", []string{"who: user:1, may: []", "who: user:2, may: read", "who: [user:1, user:2], may: []"}, "line 3 allows read"},
		{"a user by name and by number", []string{"who: user:bank, may: take", "who: user:1000, may: read"}, "line 2 allows take"},

		{"the hider allows less", []string{"who: anyone, may: read", "who: user:1, may: take"}, "<nil>"},
		{"take includes read", []string{"who: anyone, may: [take, read]", "who: user:1, may: take"}, "<nil>"},
		{"an exception comes first", []string{"who: user:1, may: take", "who: anyone, may: []"}, "<nil>"},
		{"an exception before the hider", []string{"who: user:1, may: take", "who: anyone, may: []", "who: anyone, may: []"}, "<nil>"},
	} {
		text := "rules:\n- {" + strings.Join(c.rules, "}\n- {") + "}\n"
		if err := parsed(t, text).WithIDs(ids).Check(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", c.name, err, c.want)
		}
	}
}

// words returns all words of up to n of these letters.
func words(letters string, n int) []string {
	all := []string{""}
	for i := 0; len(all[i]) < n; i++ {
		for _, letter := range letters {
			all = append(all, all[i]+string(letter))
		}
	}
	return all
}

// A warning is never false: the wide pattern does match all names of the narrow one.
func TestPatternIncludesOnlyWhatItMatches(t *testing.T) {
	patterns, names := words("ab*?", 4), words("ab", 6)
	for _, narrow := range patterns {
		matched := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !fsm.Matches(narrow, name) })
		for _, wide := range patterns {
			if !patternIncludes(wide, narrow) {
				continue
			}
			if i := slices.IndexFunc(matched, func(name string) bool { return !fsm.Matches(wide, name) }); i >= 0 {
				t.Fatalf("%q is said to include %q, but does not match %q", wide, narrow, matched[i])
			}
		}
	}
}
