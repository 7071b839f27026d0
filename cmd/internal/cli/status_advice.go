package cli

// This file has the lines that raftlock status derives from the list of agents. Their words are in the table of findings.

import (
	"slices"

	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/internal/finding"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// unexplained returns the cures of the advice, except those that a finding of the status hides.
func unexplained(s raftlock.Status, advice finding.List) (cures []string) {
	all := slices.Clone(advice)
	for _, f := range s.Findings {
		if !s.HasQuorum || f.Severity != "PROBLEM" { // this agent's problems do not explain what the leader misses
			all.Add(&finding.Finding{Code: f.Code, Values: f.Values})
		}
	}
	for _, f := range all.Shown() {
		if f.Severity == finding.Advice {
			cures = append(cures, f.Cure)
		}
	}
	return cures
}

// repair says what to do about missing voters.
func repair(s raftlock.Status, v summary) []string {
	var advice finding.List
	switch noQuorum := s.ClusterID != "" && s.Conditions.Has(health.NoQuorum); {
	case s.Replaced: // the first line has the steps
	case certificateExpired(s) && (len(v.gone) > 0 || noQuorum):
		advice.Add(finding.RenewCertificate.New(nil))
	case s.HasQuorum && len(v.gone) > 0:
		advice = forMissing(s, v, finding.StartVoters, finding.VotersRun)
	case len(v.gone) > 0:
		advice = forMissing(s, v, finding.StartMajority, finding.MajorityRuns)
	case noQuorum:
		advice.Add(finding.StartMajority.New(nil), finding.MajorityRuns.New(nil))
	case s.Conditions.Worst() == health.TooFewVoters: // the leader may have removed dead voters by now
		advice.Add(finding.ReplaceHost.New(nil))
	}
	if (!s.HasQuorum || len(v.gone) > 0) && len(advice) > 0 && failsAuthentication(s) { // the voters may all run
		advice = slices.Insert(advice, 0, finding.CorrectKeys.New(nil))
	}
	return unexplained(s, advice)
}

// forMissing returns advice about each missing voter, so that a finding about one does not hide it for the others.
// The agent that was asked runs, even if it counts as missing.
func forMissing(s raftlock.Status, v summary, rows ...*finding.Row) (advice finding.List) {
	for _, name := range v.gone {
		for _, row := range rows {
			if f := row.New(nil); name != s.Agent {
				f.Values["agent"] = name
				advice.Add(f)
			}
		}
	}
	return advice
}

// recovery says where the steps are for voters that cannot come back. An agent that sees no other may be cut off.
func recovery(s raftlock.Status, v summary) []string {
	seesOthers := slices.ContainsFunc(s.Nodes, func(n raftlock.Node) bool { return n.Alive && n.Name != s.Agent })
	mayVote := slices.ContainsFunc(s.Nodes, func(n raftlock.Node) bool { return n.Alive && n.Role == "unknown" })
	switch {
	case s.Conditions.Worst() != health.NoQuorum || !seesOthers:
	case len(v.gone) > 0:
		return unexplained(s, forMissing(s, v, finding.MajorityMayBeLost))
	case s.QuorumSize == 0 && mayVote:
		return unexplained(s, finding.List{finding.DisksMayBeAway.New(nil), finding.DisksMayBeLost.New(nil)})
	}
	return nil
}

// apart says which agents cannot work with this one.
func apart(s raftlock.Status) []string {
	var others []string
	for _, n := range s.Nodes {
		if s.HasQuorum && s.QuorumSize > 0 && n.Alive && (n.Role == "fresh" || n.Role == "unknown") {
			others = append(others, n.Name)
		}
	}
	switch {
	case len(others) > 0:
		return []string{finding.Sentence(finding.Outsiders.New(finding.Values{"agents": finding.Some(others, agentsNamed)}))}
	case s.ClusterID == "" && len(s.Nodes) == 1 && !betweenHosts(s.Nodes) && len(unexplained(s, finding.List{finding.AloneOnLoopback.New(nil)})) > 0:
		return []string{finding.Sentence(finding.AloneOnLoopback.New(nil))}
	}
	return nil
}
