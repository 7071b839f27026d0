package linkpb

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/api/finding"
)

// Add adds those of the findings that are not nil. It adds their sentences too, which agents of 0.15.0 read.
func (m *MembersAnswer) Add(findings ...*finding.Finding) {
	for _, f := range findings {
		switch {
		case f == nil:
			continue
		case f.Severity == finding.Warning:
			m.Warnings = append(m.Warnings, finding.Sentence(f))
		default:
			m.Outlook = append(m.Outlook, finding.Sentence(f))
		}
		m.Findings = append(m.Findings, f)
	}
}

// Found returns a new list of the answer's findings. Those of a leader of 0.15.0 are its sentences, as they came.
// m may be nil.
func (m *MembersAnswer) Found() finding.List {
	if len(m.GetFindings()) > 0 {
		return slices.Clone(m.Findings)
	}
	return slices.Concat(finding.OldOutlook.Each(m.GetOutlook()...), finding.OldWarning.Each(m.GetWarnings()...))
}

// Found returns the problem as a new finding. That of a server of 0.15.0 has its sentence, as it came.
func (p *TenantProblem) Found() *finding.Finding {
	f := &finding.Finding{Code: p.Kind, Severity: finding.Outlook, Text: p.Text, Manual: finding.TenantsFile.Manual, Values: map[string]string{}}
	if p.Fault {
		f.Severity = finding.Fault
	}
	proto.Merge(f, p.Finding)
	return f
}
