package finding

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/reference"
)

const pageHead = `# Findings

<!-- written by make reference from api/finding/table.go -->

This page lists what an agent can report in [its status](status.md), and links to the page that says more. It shows how each finding begins, in one of its wordings, with braces for values. The status has the whole text, and the cure if the observation proves one.

Scripts find the list under ` + "`findings` in `raftlock status --json` and in `GET /cluster/info`. Compare the `code`, because the words can change. If you cannot find your words here, follow the field `manual`" + `.
`

// Advice has no section: it is not in the JSON, and the status prints all that there is to say.
var sections = []struct {
	severity     api.Finding_Severity
	title, intro string
}{
	{Problem, "Problems", "The status says `healthy: no` with the first of these that the agent has. Further ones can appear as warnings."},
	{Starting, "Not ready", "Locks work, but do not stop another agent yet."},
	{Fault, "Faults", "The status says `degraded`."},
	{Outlook, "Outlook", "These name a cause, or a change that is planned. By themselves they change no exit status, probe or alert."},
	{Warning, "Warnings", "These risks last until you act. They change no exit status, probe or alert."},
}

func TestReferenceIsFresh(t *testing.T) {
	var page strings.Builder
	page.WriteString(pageHead)
	for _, s := range sections {
		fmt.Fprintf(&page, "\n## %s\n\n%s\n\n", s.title, s.intro)
		for i, r := range Table {
			if r.Severity == s.severity && index(&Finding{Code: r.Code}) == i {
				fmt.Fprintf(&page, "- [`%s`](%s): `%s`\n", r.Code, strings.TrimPrefix(r.Manual, "docs/"), wording(r))
			}
		}
	}
	if err := reference.Fresh("../../docs/findings.md", page.String()); err != nil {
		t.Error(err)
	}
}

var (
	onlyPlaceholder = regexp.MustCompile(`^\{[^}]*\}$`)
	// firstClause matches five or more words, up to where the details or the consequences begin.
	firstClause = regexp.MustCompile(`^((?:\S+ ){4,}?\S+)(?:: |; |, so |, because |, which )`)
)

// wording returns the beginning of the first text of r's code that is more than a placeholder, if there is one.
func wording(r *Row) string {
	for _, other := range Table {
		if other.Code != r.Code || onlyPlaceholder.MatchString(other.Text) {
			continue
		}
		if m := firstClause.FindStringSubmatch(other.Text); m != nil {
			return m[1]
		}
		return other.Text
	}
	return r.Text
}
