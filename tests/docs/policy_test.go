package docs

import (
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/local/policy"
)

// The example of docs/policy.md is a valid policy, and decides as the page says.
func TestPolicyPage(t *testing.T) {
	const page = "docs/policy.md"
	text := read(t, page)
	for _, b := range blocks(page, text) {
		if !strings.HasPrefix(b.text, "rules:") {
			continue
		}
		p, err := policy.Parse("/etc/raftlock/policy.yaml", b.text)
		if err != nil {
			t.Fatal(err)
		}
		p = p.WithIDs(map[policy.Name]policy.ID{{Name: "bank"}: {Number: 1001, Exists: true}, {Name: "ci"}: {Number: 1002, Exists: true}})
		if got := p.Decide(policy.Caller{UID: 1002}, policy.Take, "bank/ledger").String(); !strings.Contains(text, "\n"+got+"\n") {
			t.Errorf("%s does not say %q", page, got)
		}
		if d := p.Decide(policy.Caller{UID: 1001}, policy.Take, "bank/ledger"); !d.Allowed {
			t.Error(d)
		}
		if remarks := p.Remarks(); len(remarks) > 0 {
			t.Errorf("config check would warn of the example in %s: %q", page, remarks)
		}
		return
	}
	t.Errorf("%s has no example", page)
}
