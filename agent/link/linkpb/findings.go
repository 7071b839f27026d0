package linkpb

import (
	"github.com/raftlock/raftlock/internal/finding"
)

// Add adds those of the findings that are not nil. All but the warnings also become sentences of the outlook, which
// a drain and the commands that change the members print.
func (m *MembersAnswer) Add(findings ...*finding.Finding) {
	for _, f := range findings {
		if f == nil {
			continue
		}
		if f.Severity != finding.Warning {
			m.Outlook = append(m.Outlook, finding.Sentence(f))
		}
		m.Findings = append(m.Findings, f)
	}
}
