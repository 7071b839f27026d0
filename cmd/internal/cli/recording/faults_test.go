//go:build linux

package recording

import (
	"slices"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/local/tenant"
	"github.com/raftlock/raftlock/internal/finding"
)

// fault is a problem that the daemon finds on a real host. Its own tests check when it does.
type fault string

const (
	dataDeleted        fault = "the data directory /data was deleted or moved away"
	addressLost        fault = "this host no longer has the address 10.0.0.1"
	certificateExpired fault = "new connections with other agents fail: the certificate expired at noon"
	restartFails       fault = "with these files a restart would fail, so correct them first: /policy"
)

// findings tells an agent of faults, as the daemon does.
type findings struct{ board finding.Board }

func (f *findings) connectAgent(cfg *agent.Config) { cfg.Findings = f.board.List }

func (f *findings) connectSidecar(cfg *tenant.Config) { cfg.Problems = &f.board }

// set replaces the faults of the host.
func (f *findings) set(faults []fault) {
	for row, one := range map[*finding.Row]fault{
		finding.DataDeleted: dataDeleted, finding.AddressLost: addressLost, finding.Certificate: certificateExpired, finding.RestartFails: restartFails,
	} {
		var found *finding.Finding
		if slices.Contains(faults, one) {
			found = &finding.Finding{Code: row.Code, Severity: row.Severity, Text: string(one), Manual: row.Manual}
		}
		f.board.Set(row, found)
	}
}
