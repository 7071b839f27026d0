package finding

import (
	"fmt"
	"strings"
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/reference"
)

const pageHead = `# Findings

<!-- written by make reference from api/finding/table.go -->

This page lists what an agent can report in [its status](status.md). Search it for the words that you see. Words in braces stand for values.

Scripts find the list under ` + "`findings` in `raftlock status --json` and in `GET /cluster/info`. Compare the `code`" + `, because the words can change.
A finding *hides* those that it explains. An empty cure means that the observation proves none.
`

var sections = []struct {
	severity     api.Finding_Severity
	title, intro string
}{
	{Problem, "Problems", "The status says `healthy: no` with the first of these that the agent has. Further ones are warnings, unless they are marked as a *symptom*."},
	{Starting, "Not ready", "Locks work, but do not stop another agent yet."},
	{Fault, "Faults", "The status says `degraded`."},
	{Outlook, "Outlook", "These name a cause, or a change that is planned. By themselves they change no exit status, probe or alert."},
	{Warning, "Warnings", "These risks last until you act. They change no exit status, probe or alert."},
	{Advice, "Advice", "`raftlock status` adds these to its text, unless a finding hides them. They are not in the JSON."},
}

func TestReferenceIsFresh(t *testing.T) {
	var page strings.Builder
	page.WriteString(pageHead)
	for _, s := range sections {
		head := fmt.Sprintf("\n## %s\n\n%s\n\n| code | it says | cure |\n| --- | --- | --- |\n", s.title, s.intro)
		for i, r := range Table {
			if r.Severity != s.severity {
				continue
			}
			code := ""
			if index(&Finding{Code: r.Code}) == i {
				code = codeCell(r)
			}
			fmt.Fprintf(&page, "%s| %s | %s | %s |\n", head, code, wordsCell(r, r.Text), wordsCell(r, r.Cure))
			head = ""
		}
	}
	if err := reference.Fresh("../../docs/findings.md", page.String()); err != nil {
		t.Error(err)
	}
}

func codeCell(r *Row) string {
	cell := fmt.Sprintf("[`%s`](%s)", r.Code, strings.TrimPrefix(r.Manual, "docs/"))
	if r.Symptom {
		cell += ", a symptom"
	}
	if len(r.Hides) > 0 {
		cell += ", hides `" + strings.Join(r.Hides, "`, `") + "`"
	}
	return cell
}

func wordsCell(r *Row, words string) string {
	if words == "" {
		return ""
	}
	return "`" + strings.NewReplacer("{manual}", r.Manual, "|", `\|`).Replace(words) + "`"
}
