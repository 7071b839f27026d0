package policy

import (
	"strings"
	"testing"
)

// A pattern with a typo still loads, and gets one warning with its file and line.
func TestTyposInPatterns(t *testing.T) {
	for line, want := range map[string]string{
		"locks: bank/*, ci/*":                 "write a list as [a, b]",
		"locks: bank/*;ci/*":                  "write a list as [a, b]",
		"locks: bank/* ci/*":                  "U+0020",
		`locks: "bank/* "`:                    "U+0020",
		"locks: “bank/*”":                     "U+201C",
		"locks: [ci/*, ‘bank/*’]":             "U+2018",
		"locks: bank/*'":                      "U+0027",
		"locks: bank/*\u00a0":                 "U+00A0",
		"locks: \u200bbank/*":                 "U+200B",
		"locks: bank/*\ufe0f":                 "U+FE0F",
		"locks: bank\u2013eu/*":               "U+2013",
		"locks: bank/\u2217":                  "U+2217",
		"locks: bank/{a}":                     "U+007B",
		"locks: bank/.*":                      `has "/.*"`,
		"locks: bank/":                        "such as bank/*",
		`locks: "!bank/*"`:                    `has "!"`,
		"locks: -bank/*":                      `has "-"`,
		"locks: bank/*#ours":                  `has "*#"`,
		"who: unit:a.service, unit:b.service": "write a list as [a, b]",
		"who: pod:web-0":                      "metadata.uid",
		"who: user:bank\u200b":                "U+200B",

		`locks: [bank/*, "*/x", jobs.*, "a?b", "db:1", größe/*, 銀行/*]`: "",
		`who: [unit:a\x2db@*.service, pod:0b1f9c3e-*, user:0]`:         "",
	} {
		rest := "who: anyone"
		if strings.HasPrefix(line, "who") {
			rest = "locks: x"
		}
		for _, text := range []string{
			"rules:\n- may: []\n  " + line + "\n  " + rest,
			"quotas:\n- held: 1\n  " + line + "\n  " + rest + "\nrules: [{who: anyone, may: read}]",
		} {
			p, err := Parse("p.yaml", text)
			if err != nil {
				t.Errorf("%q: %v", text, err)
				continue
			}
			nobody := map[Name]ID{}
			for _, name := range p.Names() {
				nobody[name] = ID{}
			}
			got := p.WithIDs(nobody).Remarks()
			if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], "p.yaml:3: ") || !strings.Contains(got[0], want)) {
				t.Errorf("%q: %q, want %q", text, got, want)
			}
		}
	}
}

func TestATypoIsAnErrorIfALaterRuleAllowsMore(t *testing.T) {
	for _, c := range []struct {
		first, second string
		refused       bool
	}{
		{"locks: bank/, who: anyone, may: []", "who: anyone, may: read", true},
		{"who: pod:web-0, may: read", "who: anyone, may: take", true},
		{`locks: "monthly report", who: anyone, may: []`, "who: anyone, may: take", false},
		{"locks: bank/, who: user:1, may: take", "who: anyone, may: read", false},
		{"locks: a, who: anyone, may: take", "locks: bank/, who: anyone, may: []", false},
	} {
		_, err := Parse("p.yaml", "rules:\n- {"+c.first+"}\n- {"+c.second+"}\n")
		if (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "Line 3 allows more") {
			t.Errorf("%s, then %s: got %v, want a refusal: %t", c.first, c.second, err, c.refused)
		}
	}
}

func TestWarningsAreCappedAndHaveNoSecret(t *testing.T) {
	p := parsed(t, "rules:\n"+strings.Repeat("- {who: [pod:rlk1:secretsecret, user:rlt_secretsecret], may: read}\n", 50))
	remarks := p.WithIDs(map[Name]ID{{Name: "rlt_secretsecret"}: {}}).Remarks()
	if len(remarks) != 33 || remarks[10] != "/etc/policy.yaml: and 40 more such warnings" || strings.Contains(strings.Join(remarks, ""), "secret") {
		t.Errorf("got %q", remarks)
	}
}

func TestAliasesRepeatNoWarning(t *testing.T) {
	p := parsed(t, "rules:\n- {locks: &l [bank/], who: &w [user:nobody], may: read}\nquotas:\n- {locks: *l, who: *w, held: 1}\n")
	if remarks := p.WithIDs(map[Name]ID{{Name: "nobody"}: {}}).Remarks(); len(remarks) != 2 {
		t.Errorf("got %q", remarks)
	}
}

func TestATypoIsAnErrorInARuleThatRepeatsIt(t *testing.T) {
	_, err := Parse("p.yaml", "rules:\n- {locks: &l [bank/], who: user:1, may: take}\n- {locks: *l, who: anyone, may: []}\n- {who: anyone, may: take}\n")
	if err == nil || !strings.Contains(err.Error(), "Line 4 allows more") {
		t.Errorf("got %v", err)
	}
}
