package linkpb

import (
	"slices"
	"testing"

	"github.com/raftlock/raftlock/api/finding"
)

func TestAnswerHasFindingsAndSentences(t *testing.T) {
	var m MembersAnswer
	m.Add(&finding.Finding{Code: "a", Severity: finding.Outlook, Text: "seen", Cure: "act"}, nil, &finding.Finding{Code: "b", Severity: finding.Warning, Text: "risk"})
	if !slices.Equal(m.Outlook, []string{"seen; act"}) || !slices.Equal(m.Warnings, []string{"risk"}) || !slices.Equal(m.Found(), m.Findings) {
		t.Errorf("the answer is %v, and its findings are %v", &m, m.Found())
	}
	m.Findings = nil // as from a leader of 0.15.0
	got := m.Found()
	if !slices.Equal(got.Sentences(), []string{"seen; act", "risk"}) || !finding.OldOutlook.Is(got[0]) || !finding.OldWarning.Is(got[1]) {
		t.Errorf("the sentences have become %v", got)
	}
}
