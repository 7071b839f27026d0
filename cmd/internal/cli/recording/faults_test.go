//go:build linux

package recording

import (
	"slices"
	"sync/atomic"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/local/tenant"
	"github.com/raftlock/raftlock/sim"
)

// fault is a problem that the daemon finds on a real host. Its own tests check when it does.
type fault string

const (
	dataDeleted        fault = "the data directory /data was deleted or moved away"
	addressLost        fault = "this host no longer has the address 10.0.0.1"
	certificateExpired fault = "other agents refuse this agent's new connections: the certificate expired at noon"
	restartFails       fault = "with these files a restart would fail, so correct them first: /policy"
)

// findings tells an agent of faults, as the daemon does.
type findings struct{ faults atomic.Pointer[[]fault] }

func (f *findings) textOf(one fault) func() string {
	return func() string {
		if faults := f.faults.Load(); faults != nil && slices.Contains(*faults, one) {
			return string(one)
		}
		return ""
	}
}

func (f *findings) connectAgent(cfg *agent.Config) {
	cfg.RestartProblem, cfg.CertificateProblem = f.textOf(restartFails), f.textOf(certificateExpired)
	cfg.Addressing.Lost = f.textOf(addressLost)
}

func (f *findings) connectSidecar(cfg *tenant.Config) { cfg.RestartProblem = f.textOf(restartFails) }

func (f *findings) connectService(cfg *service.Config) { cfg.RestartProblem = f.textOf(restartFails) }

// set replaces the faults of a member's host.
func (f *findings) set(m *sim.Member, faults []fault) {
	f.faults.Store(&faults)
	if a := m.Agent(); slices.Contains(faults, dataDeleted) {
		a.ReportProblem(string(dataDeleted))
	} else if a != nil {
		a.ClearProblem()
	}
}
