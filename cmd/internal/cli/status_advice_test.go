package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/internal/finding"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func found(row *finding.Row, agent string) []raftlock.Finding {
	return []raftlock.Finding{{Code: row.Code, Severity: strings.TrimPrefix(row.Severity.String(), "SEVERITY_"), Values: map[string]string{"agent": agent}}}
}

func TestAdviceYieldsToAKnownCause(t *testing.T) {
	majority, minority := []string{"if voters are down", "if they run"}, []string{"start the missing voters", "if they already run"}
	for name, c := range map[string]struct {
		missing string // of n1 to n5; n1 is asked
		status  raftlock.Status
		want    []string
	}{
		"no cause":               {"n2 n3 n4", raftlock.Status{}, append(majority, "the missing voters may still run")},
		"a recovery is running":  {"n2 n3 n4", raftlock.Status{Findings: found(finding.RecoveryWait, "")}, nil},
		"a lost address":         {"n2 n3 n4", raftlock.Status{Findings: found(finding.AddressLost, "")}, nil},
		"a certificate expired":  {"n2", raftlock.Status{CertificateExpires: time.Now().Add(-time.Hour)}, []string{"renew the expired"}},
		"a certificate is valid": {"n2", raftlock.Status{CertificateExpires: time.Now().Add(time.Hour)}, minority},
		"the leader misses one":  {"n2", raftlock.Status{Findings: found(finding.AddressLost, "")}, minority},
		"another key":            {"n2 n3 n4", raftlock.Status{Findings: found(finding.ForeignTarget, "")}, []string{"if outlook names", "the missing"}},
		"one voter is refused":   {"n2", raftlock.Status{Findings: found(finding.ForeignTarget, "")}, []string{"if outlook names"}},
		"a stranger is refused":  {"", raftlock.Status{Findings: found(finding.ForeignTarget, "")}, nil},
		"its disk hangs":         {"n2", raftlock.Status{Findings: found(finding.DiskHangs, "n2")}, nil},
		"one of two disks hangs": {"n2 n3", raftlock.Status{Findings: found(finding.DiskHangs, "n2")}, minority},
		"this agent is missing":  {"n1", raftlock.Status{}, nil},
	} {
		s, missing := c.status, strings.Fields(c.missing)
		s.Agent, s.ClusterID, s.HasQuorum, s.Conditions = "n1", "c", true, health.Verdict{health.VoterMissing}
		if len(missing) > 2 {
			s.HasQuorum, s.Conditions = false, health.Verdict{health.NoQuorum}
		}
		if len(s.Findings) > 0 && s.Findings[0].Severity == "PROBLEM" {
			s.Conditions = slices.Insert(s.Conditions, 0, health.Problem)
		}
		for _, name := range strings.Fields("n1 n2 n3 n4 n5") {
			s.Nodes = append(s.Nodes, raftlock.Node{Name: name, Role: "voter", Alive: !slices.Contains(missing, name)})
		}
		if got := append(repair(s, summarize(s)), recovery(s, summarize(s))...); !slices.EqualFunc(got, c.want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
