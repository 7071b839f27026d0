//go:build linux

package recording

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/sim"
)

var update = flag.Bool("update", false, "rewrite the files in testdata with what agents say now")

// situation is a state of a cluster, as one agent sees it.
type situation struct {
	name string
	// arrange brings it about, and returns that agent.
	arrange func(*world) *sim.Member
	// also has further sets of faults to record, besides the usual ones.
	also [][]fault
}

var agentSituations = []situation{
	{"healthy", func(w *world) *sim.Member { return w.Voters[1] }, [][]fault{
		{dataDeleted, restartFails}, {addressLost, restartFails}, {dataDeleted, addressLost}, {certificateExpired, restartFails},
		{addressLost, certificateExpired, restartFails},
	}},
	{"voter-missing", func(w *world) *sim.Member {
		w.Voters[2].Host.PowerOff()
		return w.Voters[1]
	}, nil},
	{"draining", func(w *world) *sim.Member {
		w.Forwarders[0].Agent().Sessions().Leave()
		w.Forwarders[0].Agent().Sessions().SetTurn(true)
		return w.Forwarders[0]
	}, nil},
	{"disks-hang", func(w *world) *sim.Member {
		w.Voters[1].Host.Disk.Stall(time.Hour)
		w.Voters[2].Host.Disk.Stall(time.Hour)
		return w.Forwarders[0]
	}, nil},
	{"disk-slow", func(w *world) *sim.Member {
		w.Voters[2].Host.Disk.SetDelay(400 * time.Millisecond)
		return w.Voters[1]
	}, nil},
	{"disk-nearly-full", func(w *world) *sim.Member {
		w.Voters[2].Host.Disk.SetFree(1 << 20)
		return w.Voters[1]
	}, nil},
	{"no-quorum", func(w *world) *sim.Member {
		w.loseVoters()
		return w.Voters[0]
	}, [][]fault{{certificateExpired}, {certificateExpired, restartFails}, {addressLost, certificateExpired, restartFails}}},
	{"duplicate", func(w *world) *sim.Member {
		w.clone(w.Voters[1], w.Forwarders[0])
		return w.Voters[1]
	}, nil},
	{"duplicate-and-recovery", func(w *world) *sim.Member {
		w.loseVoters()
		w.recoverAt(w.Voters[0])
		w.Voters[1].Host.Restart()
		time.Sleep(settle)
		w.clone(w.Voters[1], w.Forwarders[0])
		return w.Voters[1]
	}, nil},
	{"recovery-waits", (*world).beginRecovery, nil},
	{"recovery", func(w *world) *sim.Member {
		w.loseVoters()
		w.recoverAt(w.Voters[0])
		w.Voters[1].Host.Restart()
		return w.Voters[1]
	}, nil},
	{"recovery-and-raft-server", func(w *world) *sim.Member {
		m := w.addBrokenStandby()
		heal := w.W.Net.Isolate(m.Host) // so that it misses the recovery
		w.loseVoters()
		w.recoverAt(w.Voters[0])
		heal()
		return m
	}, nil},
	{"raft-server", (*world).addBrokenStandby, nil},
	{"no-cluster", func(w *world) *sim.Member {
		for _, m := range w.Members() {
			m.Host.PowerOff()
			m.Host.Disk.Wipe()
		}
		w.Voters[0].Host.Restart()
		w.Voters[1].Host.Restart()
		return w.Voters[0]
	}, [][]fault{{certificateExpired}, {certificateExpired, restartFails}}},
	{"no-cluster-and-isolated", func(w *world) *sim.Member {
		m := w.Forwarders[0]
		m.Host.PowerOff()
		m.Host.Disk.Wipe()
		w.isolate(m)
		m.Host.Restart()
		return m
	}, nil},
	{"isolated", func(w *world) *sim.Member {
		w.isolate(w.Voters[1])
		return w.Voters[1]
	}, [][]fault{{certificateExpired, restartFails}}},
	{"old-cluster-has-stopped", func(w *world) *sim.Member {
		w.recoverByMistake(w.Voters[2])()
		return w.Voters[1]
	}, nil},
	{"rival-of-the-old-cluster", func(w *world) *sim.Member {
		w.disownWhileCutOff(w.Voters[2])
		return w.Voters[1]
	}, nil},
	{"disowned-cluster-has-stopped", func(w *world) *sim.Member {
		w.disownAndHeal(w.Voters[2])
		return w.Voters[2]
	}, nil},
	{"two-clusters", func(w *world) *sim.Member {
		w.recoverByMistake(w.Voters[2]) // gossip shows it, but it answers no question
		return w.Voters[1]
	}, nil},
	{"two-clusters-and-recovery", func(w *world) *sim.Member {
		w.recoverByMistake(w.Voters[2])
		w.Voters[0].Host.PowerOff()
		return w.Voters[1]
	}, nil},
}

var tenantSituations = []situation{
	{name: "tenant-healthy", arrange: tenantWith()},
	{name: "tenant-refused", arrange: tenantWith((*world).replaceToken, (*world).restartSidecar)},
	{name: "tenant-refused-and-no-cluster", arrange: tenantWith((*world).replaceToken, (*world).emptySidecar)},
	{name: "tenant-no-cluster", arrange: tenantWith((*world).loseVoters, (*world).emptySidecar)},
	{name: "tenant-no-servers", arrange: tenantWith((*world).stopServers)},
	{name: "tenant-no-servers-and-prefix", arrange: tenantWith((*world).forbidPrefix, (*world).stopServers)},
	{name: "tenant-prefix", arrange: tenantWith((*world).forbidPrefix)},
	{name: "tenant-prefix-and-memory", arrange: tenantWith((*world).useUpMemory, (*world).forbidPrefix)},
	{name: "tenant-memory", arrange: tenantWith((*world).useUpMemory)},
	{name: "tenant-memory-and-token", arrange: tenantWith((*world).useUpMemory, (*world).replaceToken)},
	{name: "tenant-token", arrange: tenantWith((*world).replaceToken)},
}

func tenantWith(steps ...func(*world)) func(*world) *sim.Member {
	return func(w *world) *sim.Member {
		for _, step := range steps {
			step(w)
			time.Sleep(settle)
		}
		return w.Sidecars[0]
	}
}

func TestWhatAnAgentSays(t *testing.T) {
	for _, s := range agentSituations {
		t.Run(s.name, func(t *testing.T) { s.check(t, false, [][]fault{nil, {restartFails}, {dataDeleted}, {addressLost}}) })
	}
}

func TestWhatATenantsSidecarSays(t *testing.T) {
	for _, s := range tenantSituations {
		t.Run(s.name, func(t *testing.T) { s.check(t, true, [][]fault{nil, {restartFails}}) })
	}
}

// check records the situation with each set of faults, and compares that with its file.
func (s situation) check(t *testing.T, withTenant bool, usual [][]fault) {
	needs.Long(t)
	var seen []observation
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, withTenant)
		defer w.close()
		m := s.arrange(w)
		time.Sleep(settle)
		for _, faults := range append(usual, s.also...) {
			seen = append(seen, w.observe(m, faults))
		}
	})
	var got strings.Builder
	for _, o := range seen {
		got.WriteString(o.render(t))
	}
	compare(t, filepath.Join("testdata", s.name+".txt"), got.String())
}

func compare(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		must(t, os.WriteFile(path, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	gotLines, wantLines := strings.Split(got+"(end)", "\n"), strings.Split(string(want)+"(end)", "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Fatalf("%s:%d differs; if that is intended, run this test with -update\n got: %s\nwant: %s",
				path, i+1, gotLines[i], wantLines[i])
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
