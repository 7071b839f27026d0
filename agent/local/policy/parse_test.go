package policy

import (
	"strings"
	"testing"
)

// Each mistake is reported with its line, and with what to write instead.
func TestMistakes(t *testing.T) {
	const good = "rules:\n- who: anyone\n  may: [take]\n"
	for name, c := range map[string]struct {
		text string
		want []string // one part of each line of the error
	}{
		"unknown key":               {"rules:\n- lock: a\n  who: anyone\n  may: [take]\n", []string{`f:2: unknown key "lock": the keys here are locks, may, who`}},
		"unknown key at the top":    {"rule:\n- who: anyone\n", []string{`f:1: unknown key "rule": the keys here are quotas, rules`}},
		"key twice":                 {"rules:\n- who: anyone\n  may: [take]\n  who: http\n", []string{`f:4: who: given twice, first in line 2`}},
		"no who":                    {"rules:\n- may: [take]\n", []string{"f:2: rules: a rule needs who: write anyone"}},
		"misspelt who":              {"rules:\n- whom: anyone\n  may: []\n", []string{`f:2: unknown key "whom"`}},
		"no may":                    {"rules:\n- who: anyone\n", []string{"f:2: rules: a rule needs may: write []"}},
		"empty value":               {"rules:\n- who:\n  may: [take]\n", []string{`f:2: who: the value is missing`}},
		"unknown permission":        {"rules:\n- who: anyone\n  may: [take, raed]\n", []string{`f:3: may: unknown permission "raed": write take, read or force-release`}},
		"what is always allowed":    {"rules:\n- who: anyone\n  may: [release]\n", []string{`A holder may always renew and release`}},
		"a name alone":              {"rules:\n- who: bank\n  may: [take]\n", []string{`f:2: who: "bank" is unknown: write anyone, http, user:NAME`}},
		"misspelt kind":             {"rules:\n- who: usr:bank\n  may: [take]\n", []string{`f:2: who: "usr:bank" is unknown`}},
		"blank after the colon":     {"rules:\n- who: [user: bank]\n  may: [take]\n", []string{`Put no space after a colon`}},
		"a kind without a name":     {"rules:\n- who: 'user:'\n  may: [take]\n", []string{`f:2: who: "user:": user: must be followed by a user's name or number`}},
		"a name after anyone":       {"rules:\n- who: anyone:bank\n  may: [take]\n", []string{`f:2: who: "anyone:bank": write anyone alone`}},
		"a pattern of users":        {"rules:\n- who: user:bank-*\n  may: [take]\n", []string{`f:2: who: "user:bank-*": a pattern works for units and pods only`}},
		"a unit without its ending": {"rules:\n- who: unit:bank\n  may: [take]\n", []string{"f:2: who: \"unit:bank\": write the unit's whole name, such as unit:bank.service"}},
		"nobody":                    {"rules:\n- who: []\n  may: [take]\n", []string{"f:2: who: the list is empty, so it fits nobody"}},
		"locks without a value":     {"rules:\n- locks:\n  who: anyone\n  may: [take]\n", []string{"f:2: locks: the value is missing"}},
		"no lock":                   {"rules:\n- locks: []\n  who: anyone\n  may: [take]\n", []string{"f:2: locks: the list of locks is empty"}},
		"no name":                   {"rules:\n- locks: ''\n  who: anyone\n  may: [take]\n", []string{"f:2: locks: invalid lock name: must be given"}},
		"a code fence":              {"```yaml\nrules: []\n```\n", []string{`f:1: this is not valid YAML`}},
		"a no-break space":          {"rules:\n- who: anyone\n  may:\u00a0[take]\n  locks: a\n", []string{`invisible character, "\u00a0"`}},
		"a ? in brackets":           {"rules:\n- who: anyone\n  may: []\n  locks: [db?, a]\n", []string{`f:4: this is not valid YAML`}},
		"a star alone":              {"rules:\n- locks: *\n  who: anyone\n  may: [take]\n", []string{`put quotes around a value with characters such as *`}},
		"a star in a list":          {"rules:\n- locks: [a, */b]\n  who: anyone\n  may: [take]\n", []string{`f:2: this is not valid YAML`}},
		"a tab":                     {"rules:\n- who: anyone\n\tmay: [take]\n", []string{`has a tab`}},
		"no YAML":                   {"rules: [\n", []string{"f:"}},
		"no list":                   {"rules:\n  who: anyone\n  may: [take]\n", []string{`f:2: rules: expected a list`}},
		"a list at the top":         {"- who: anyone\n  may: [take]\n", []string{`f:1: expected lines of the form key: value`}},
		"an item that is a word":    {"rules:\n- anyone\n", []string{`f:2: rules: expected lines of the form key: value`}},
		"two documents":             {good + "---\n" + good, []string{"f:4: a second document begins"}},
		"an empty file":             {"", []string{"f:1: there are no rules, so nobody could take a lock"}},
		"comments only":             {"# to do\n", []string{"f:1: there are no rules"}},
		"no rules":                  {"rules: []\n", []string{"f:1: there are no rules"}},
		"a quota for nobody":        {good + "quotas:\n- held: 3\n", []string{"f:5: quotas: a quota needs who: write anyone"}},
		"a quota without a limit":   {good + "quotas:\n- who: anyone\n", []string{"f:5: quotas: this quota limits nothing: give held, kept, requests-per-second, sessions or waiting"}},
		"a misspelt limit":          {good + "quotas:\n- who: anyone\n  hold: 3\n", []string{`f:6: unknown key "hold"`}},
		"a limit of 0":              {good + "quotas:\n- who: anyone\n  held: 0\n", []string{`f:6: held: "0" is not a limit`}},
		"a limit in words":          {good + "quotas:\n- who: anyone\n  held: many\n", []string{`f:6: held: "many" is not a limit`}},
		"quotas alone":              {"quotas:\n- who: anyone\n  held: 3\n", []string{"f:1: there are no rules"}},
		"many":                      {"rules:\n- whom: anyone\n  may: [taek]\n- who: anyone\n  may: [take]\nrulez: 1\n", []string{"f:2: ", "f:3: ", "f:6: "}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Parse("f", c.text)
			if err == nil {
				t.Fatal("no error")
			}
			lines := strings.Split(err.Error(), "\n")
			if len(lines) != len(c.want) {
				t.Fatalf("want %d mistakes, got:\n%v", len(c.want), err)
			}
			for i, want := range c.want {
				if !strings.Contains(lines[i], want) {
					t.Errorf("want %q, got %q", want, lines[i])
				}
			}
		})
	}
}

// What editors and people write is accepted, if its meaning is clear.
func TestForms(t *testing.T) {
	for name, text := range map[string]string{
		"a byte-order mark":        "\ufeffrules:\n- who: anyone\n  may: [take]\n",
		"Windows' ends of lines":   "rules:\r\n- who: anyone\r\n  may: [take]\r\n",
		"one verb":                 "rules:\n- who: anyone\n  may: take\n",
		"lists over several lines": "rules:\n- who:\n  - anyone\n  may:\n  - take\n",
		"an anchor":                "rules:\n- who: &all [anyone]\n  may: [read]\n  locks: a\n- who: *all\n  may: [take]\n",
		"JSON":                     `{"rules": [{"who": "anyone", "may": ["take"]}]}`,
		"a comment":                "# who may what\nrules:\n- who: anyone # all\n  may: [take]\n",
	} {
		t.Run(name, func(t *testing.T) {
			p, err := Parse("f", text)
			if err != nil {
				t.Fatal(err)
			}
			if d := p.Decide(Caller{}, Take, "x"); !d.Allowed {
				t.Error(d)
			}
		})
	}
}

// Templates put numbers in quotes, and Helm writes a million as 1e+06.
func TestFormsOfALimit(t *testing.T) {
	for text, want := range map[string]int{`"50"`: 50, `010`: 10, `1e+06`: 1e6, `"1e+06"`: 1e6, `20_000`: 20000} {
		p, err := Parse("f", "rules:\n- who: anyone\n  may: take\nquotas:\n- who: anyone\n  held: "+text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := p.quotas[0].held; got != want {
			t.Errorf("%s is read as %d", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("rules:\n- locks: [bank/*, \"*\"]\n  who: [user:1, unit:a@*.service]\n  may: [take]\n")
	f.Add("rules: &a [*a]\n")
	f.Add("? [x]\n: y\n")
	f.Add("<<: {rules: []}\n")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := Parse("f", text)
		if err != nil {
			for _, line := range strings.Split(err.Error(), "\n") {
				if !strings.HasPrefix(line, "f:") {
					t.Errorf("no line number: %q", line)
				}
			}
			return
		}
		_ = p.WithIDs(nil).Decide(Caller{UID: 1}, Take, "bank/x").String()
	})
}

func TestEmptyDocumentsAreSkipped(t *testing.T) {
	if _, err := Parse("f", "---\n# header\n---\nrules:\n- who: anyone\n  may: [take]\n---\n"); err != nil {
		t.Error(err)
	}
}
