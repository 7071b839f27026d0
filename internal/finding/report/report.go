// Package report puts findings into a status, and derives from them the fields that have sentences. It starts no goroutine.
package report

import (
	"slices"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// Add adds findings to those of a status that is otherwise complete, and drops the hidden ones. From the rest it
// derives the fields that have sentences, and Replaced. Nothing else may write those fields.
func Add(s *api.StatusResponse, more ...*finding.Finding) {
	all := finding.List(slices.Clone(s.Findings))
	all.Add(more...)
	shown := all.Shown()
	s.Findings, s.Replaced = shown, finding.Recovery.In(shown)
	s.Starting, s.TenantsFault = finding.Sentence(shown.First(finding.Starting)), finding.Sentence(shown.First(finding.Fault))
	var doing *finding.Finding
	if health.Of(s).Has(health.Problem) {
		doing = shown.First(finding.Problem)
	}
	s.Doing, s.Outlook, s.Warnings = finding.Sentence(doing), nil, nil
	var further []string
	for _, f := range shown {
		switch text := finding.Sentence(f); {
		case f == doing, f.Severity == finding.Starting:
		case f.Severity == finding.Problem:
			further = append(further, text)
		case f.Severity == finding.Warning:
			s.Warnings = append(s.Warnings, text)
		default:
			s.Outlook = append(s.Outlook, text)
		}
	}
	s.Warnings = append(s.Warnings, further...)
}

// Doing returns the sentence of the most urgent problem that does harm now, or "".
func Doing(problems finding.List) string {
	s := &api.StatusResponse{}
	Add(s, problems...)
	return s.Doing
}
