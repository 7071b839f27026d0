package finding

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/helpers/reference"
)

const pageHead = `# Findings

<!-- written by make generate from internal/finding/table.go -->

This page lists what an agent can report in [its status](status.md), and links to the page that says more. Search it for the words that you see. Words in braces stand for values. If the cure is known, the status prints it too.

Scripts find the list under ` + "`findings` in `raftlock status --json` and in `GET /cluster/info`. Compare the `code`, because the words can change.\n"

// Advice and conditions have no section: they are not among the findings in the JSON.
var sections = []struct {
	severity     api.Finding_Severity
	title, intro string
}{
	{Problem, "Problems", "The status says `healthy: no` with the first of these that the agent has. Further ones can appear as warnings."},
	{Starting, "Not ready", "Locks work, but do not stop another agent yet."},
	{Fault, "Faults", "The status says `degraded`."},
	{Outlook, "Outlook", "These name a cause, or a change that is planned or under way. By themselves they change no exit status, probe or alert."},
	{Warning, "Warnings", "These risks last until you act. They change no exit status, probe or alert."},
}

func TestReferenceIsFresh(t *testing.T) {
	needs.Also(t, "reference")
	var page strings.Builder
	page.WriteString(pageHead)
	for _, s := range sections {
		fmt.Fprintf(&page, "\n## %s\n\n%s\n\n", s.title, s.intro)
		for i, r := range Table {
			if r.Severity == s.severity && index(&Finding{Code: r.Code}) == i {
				fmt.Fprintf(&page, "- [`%s`](%s): `%s`\n", r.Code, strings.TrimPrefix(r.Manual, "docs/"), strings.Join(wordings(r), "`\n    - or `"))
			}
		}
	}
	if err := reference.Fresh("../../docs/findings.md", page.String()); err != nil {
		t.Error(err)
	}
}

// wordings returns every text of r's code once.
func wordings(r *Row) []string {
	var texts []string
	for _, other := range Table {
		if other.Code == r.Code && other.Severity == r.Severity && !slices.Contains(texts, other.Text) {
			texts = append(texts, other.Text)
		}
	}
	return texts
}
