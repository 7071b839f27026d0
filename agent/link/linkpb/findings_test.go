package linkpb

import (
	"slices"
	"testing"

	"github.com/raftlock/raftlock/internal/finding"
)

func TestAnswerHasFindingsAndSentences(t *testing.T) {
	var m MembersAnswer
	m.Add(&finding.Finding{Code: "a", Severity: finding.Outlook, Text: "seen", Cure: "act"}, nil, &finding.Finding{Code: "b", Severity: finding.Warning, Text: "risk"})
	if !slices.Equal(m.Outlook, []string{"seen; act"}) || len(m.Findings) != 2 {
		t.Errorf("the answer is %v", &m)
	}
}
