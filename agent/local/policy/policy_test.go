package policy

import (
	"slices"
	"strings"
	"testing"
)

const bank = `rules:
- locks: bank/*
  who: [user:bank, group:auditors, unit:bank-worker@*.service, pod:1f0c-*]
  may: [take, read]
- locks: [bank/*, vault]
  who: anyone
  may: []
- locks: ci/*
  who: user:1002
  may: [take, force-release]
- locks: ci/*
  who: http
  may: read
- locks: ["*/public", "?"]
  who: anyone
  may: [read]
- who: [user:0]
  may: [force-release]
`

// ids is what the host says about the names in bank.
var ids = map[Name]ID{
	{Name: "bank"}:                  {Number: 1000, Exists: true},
	{Group: true, Name: "auditors"}: {Number: 50, Exists: true},
}

func parsed(t testing.TB, text string) *Policy {
	t.Helper()
	p, err := Parse("/etc/policy.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestDecide(t *testing.T) {
	p := parsed(t, bank).WithIDs(ids)
	for _, c := range []struct {
		name   string
		caller Caller
		verb   Verb
		lock   string
		want   string // the end of the decision, after the verb
	}{
		{"a user by name", Caller{UID: 1000}, Take, "bank/a", "bank/a: /etc/policy.yaml:2 allows it"},
		{"a group", Caller{UID: 1, Groups: []uint32{1, 50}}, Take, "bank/a", ":2 allows it"},
		{"a unit", Caller{UID: 1, Unit: "bank-worker@7.service"}, Take, "bank/a", ":2 allows it"},
		{"another unit", Caller{UID: 1, Unit: "my-bank-worker@7.service"}, Take, "bank/a", ":5 refuses it"},
		{"a pod", Caller{UID: 1, Pod: "1f0c-22"}, Read, "bank/a", ":2 allows it"},
		{"the first rule that fits decides", Caller{UID: 0}, ForceRelease, "bank/a", ":5 refuses it"},
		{"the rule is for other locks", Caller{UID: 0}, ForceRelease, "b/a", ":17 allows it"},
		{"a user whose number is a group's", Caller{UID: 50, Groups: []uint32{1000}}, Take, "bank/a", ":5 refuses it"},
		{"nothing is allowed, not even reading", Caller{UID: 1}, Read, "vault", ":5 refuses it"},
		{"a pattern fits the whole name", Caller{UID: 1002}, Take, "vault/ci/a", "no rule in /etc/policy.yaml allows it"},
		{"take includes read", Caller{UID: 1002}, Read, "ci/a", ":8 allows it"},
		{"force-release includes no read", Caller{UID: 0}, Read, "b/a", ":17 refuses it"},
		{"read does not include take", Caller{TCP: true}, Take, "ci/a", ":11 refuses it"},
		{"over TCP", Caller{TCP: true}, Read, "ci/a", ":11 allows it"},
		{"TCP is nobody's user", Caller{TCP: true}, ForceRelease, "b/a", "no rule in"},
		{"TCP is among anyone", Caller{TCP: true}, Read, "x/public", ":14 allows it"},
		{"one character", Caller{UID: 9}, Read, "ü", ":14 allows it"},
		{"no rule fits", Caller{UID: 9}, Read, "xy", "user 9 may not read xy: no rule in /etc/policy.yaml allows it"},
		{"the letters' case counts", Caller{UID: 9}, Read, "Bank/a", "no rule in"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := p.Decide(c.caller, c.verb, c.lock)
			allowed := !strings.Contains(c.want, "no rule") && !strings.Contains(c.want, "refuses")
			if text := d.String(); !strings.Contains(text, c.want) || d.Allowed != allowed {
				t.Errorf("%v: %s", d.Allowed, text)
			}
		})
	}
}

// If it is not known whether a rule fits, it allows nothing, and refuses what it does not
// allow.
func TestDoubt(t *testing.T) {
	const allows = "rules:\n- who: %s\n  may: [take]\n- who: anyone\n  may: [read]\n"
	const refuses = "rules:\n- who: %s\n  may: [read]\n- who: anyone\n  may: [take]\n"
	for _, c := range []struct {
		name, rules, who string
		caller           Caller
		want             string
	}{
		{"a unit, allowed", allows, "unit:a.service", Caller{Unplaced: true},
			"may not take x: f:4 refuses it. Line 2 might, but the agent does not know in which unit"},
		{"a unit, refused", refuses, "unit:a.service", Caller{Unplaced: true}, "f:2 refuses it, because the agent does not know in which unit"},
		{"an unidentified user, allowed", allows, "[user:0, group:0]", Caller{Unidentified: true, Groups: []uint32{0}}, "does not tell who connects"},
		{"an unidentified user, refused", refuses, "user:5", Caller{Unidentified: true}, "f:2 refuses it, because this host's kernel does not tell who connects"},
		{"a pod", refuses, "pod:1", Caller{Unplaced: true}, "f:2 refuses it, because the agent does not know in which pod"},
		{"a name, allowed", allows, "user:ann", Caller{}, "f:4 refuses it. Line 2 might, but the lookup of user:ann failed on this host"},
		{"a name, refused", refuses, "group:ann", Caller{}, "f:2 refuses it, because the lookup of group:ann failed on this host"},
		{"another selector fits", allows, "[user:ann, user:5, unit:a.service]", Caller{UID: 5, Unplaced: true}, "f:2 allows it"},
		{"it has no unit", refuses, "unit:a.service", Caller{}, "f:4 allows it"},
		{"TCP has neither name nor unit", refuses, "[user:ann, unit:a.service]", Caller{TCP: true}, "f:4 allows it"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, err := Parse("f", strings.ReplaceAll(c.rules, "%s", c.who))
			if err != nil {
				t.Fatal(err)
			}
			if got := p.Decide(c.caller, Take, "x").String(); !strings.Contains(got, c.want) {
				t.Error(got)
			}
		})
	}
}

// A user that does not exist fits nobody, and certainly not the user with number 0.
// The unit makes the index offer the rule for every caller.
func TestMissingNames(t *testing.T) {
	p := parsed(t, "rules:\n- who: [user:ann, group:staff, unit:*.service]\n  may: [take]\n").
		WithIDs(map[Name]ID{{Name: "ann"}: {}, {Group: true, Name: "staff"}: {}})
	if d := p.Decide(Caller{UID: 0, Groups: []uint32{0}}, Take, "x"); d.Allowed || strings.Contains(d.String(), "might") {
		t.Error(d)
	}
	want := []string{
		"/etc/policy.yaml:2: user:ann does not exist on this host, so it fits nobody here",
		"/etc/policy.yaml:2: group:staff does not exist on this host, so it fits nobody here",
	}
	if got := p.Remarks(); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestNames(t *testing.T) {
	p := parsed(t, "rules:\n- who: [user:ann, user:7, group:ann, unit:ann.service]\n  may: []\n- who: [user:ann, anyone]\n  may: [read]\n")
	if got := p.Names(); !slices.Equal(got, []Name{{Group: true, Name: "ann"}, {Name: "ann"}}) {
		t.Errorf("%v", got)
	}
}

func BenchmarkDecide(b *testing.B) {
	p := parsed(b, bank).WithIDs(ids)
	b.ReportAllocs()
	for b.Loop() {
		if p.Decide(Caller{UID: 1002}, Take, "ci/build/17").Allowed != true {
			b.Fatal()
		}
	}
}
