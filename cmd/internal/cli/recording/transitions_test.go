//go:build linux

package recording

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/tests/sim"
)

// guess matches the cures that are wrong while all goes well, and ids that nobody can use.
var guess = regexp.MustCompile(`firewall|network|check |--join|admin (voters|follow|recover)|replace it|only if|if voters are down|` +
	`elect no leader|docs/recover|[0-9a-f]{32}`)

var answering = regexp.MustCompile(`(\d) of \d voters answer`)

// transition is something that an operator does, and that goes well.
type transition struct {
	name            string
	prepare, change func(*world)
	// says has what each of the hosts must say at some time.
	says, hosts string
}

const (
	allAgents = "v1 v2 v3 c1 f1"
	restored  = `restored; waiting for old leases, 2\ds left`
)

var transitions = []transition{
	{"first start", (*world).wipeAll, (*world).startAll, `healthy: +no: waiting for`, allAgents},
	{"restart of a follower", nil, func(w *world) { w.restart(w.Voters[1]) }, `voters missing: v2`, "v1 v3 c1 f1"},
	{"restart of the standby", nil, func(w *world) { w.restart(w.Candidates[0]) }, `healthy: +yes`, allAgents},
	{"restart of the forwarder", nil, func(w *world) { w.restart(w.Forwarders[0]) }, `healthy: +yes`, allAgents},
	{"restart of the sidecar", nil, func(w *world) { w.restart(w.Sidecars[0]) }, `leader: +v1:7001`, "t1"},
	{"restart of the leader", nil, func(w *world) {
		must(w.t, w.Voters[0].Agent().HandOver(context.Background()))
		w.restart(w.Voters[0])
	}, `stop no other host`, "v1"},
	{"restart of all", (*world).stopAll, (*world).startAll, `has just started|are electing a leader`, allAgents},
	{"transfer-leader", nil, func(w *world) {
		_, err := w.admin(w.Forwarders[0]).TransferLeader(context.Background(), &api.TransferLeaderRequest{Name: "v2"})
		must(w.t, err)
	}, `leader: +v2`, allAgents + " t1"},
	{"drain of the leader", nil, func(w *world) {
		_, err := w.admin(w.Voters[0]).Drain(context.Background(), &api.DrainRequest{})
		must(w.t, err)
	}, `v1 is being drained; c1 takes its place`, allAgents},
	{"restore", nil, func(w *world) { w.restore(w.backup()) }, restored, allAgents + " t1"},
	{"restore on new hosts", (*world).rebuild, func(w *world) { w.restore(w.saved) }, restored, allAgents + " t1"},
	{"recovery", (*world).beginUsualRecovery, func(w *world) { w.awaitCluster(<-w.recovered) }, `a recovery is under way; waiting for old leases, 2\ds left`, "v1 c1 f1"},
}

func TestTransitionSaysWhatGoesOnAndGuessesNothing(t *testing.T) {
	for _, c := range transitions {
		t.Run(c.name, func(t *testing.T) {
			all := sampleDuring(t, c.prepare, func(w *world) {
				c.change(w)
				time.Sleep(settle)
			})
			for _, s := range all {
				hostsAreLost := strings.Contains(s.text, "two hosts tolerate no failure") // the recovery is over
				if found := guess.FindString(s.text); found != "" && !hostsAreLost {
					t.Fatalf("%q is a guess: %s", found, s)
				}
			}
			for _, s := range all {
				if m := answering.FindStringSubmatch(s.text); m != nil && !strings.Contains(s.text, ", "+m[1]+" there") {
					t.Fatalf("the counts disagree: %s", s)
				}
			}
			for host := range strings.FieldsSeq(c.hosts) {
				first(t, all, host, c.says)
			}
		})
	}
}

func TestCureComesWhenATransitionIsOverdueOrAFaultIsProven(t *testing.T) {
	const atOnce, overdue = 0, 10 * time.Second
	for _, c := range []struct {
		name            string
		prepare, change func(*world)
		host, cure      string
		after           time.Duration
	}{
		{"a new agent stays alone", (*world).wipeAll, func(w *world) { w.Voters[0].Host.Restart() }, "v1", `check that --join`, overdue},
		{"the other voters stay away", (*world).stopAll, func(w *world) {
			w.Voters[0].Host.Restart()
			w.Forwarders[0].Host.Restart()
		}, "v1", `repair: +if voters are down(.*\n)*recovery:`, overdue},
		{"a member starts behind a firewall", nil, func(w *world) {
			w.Forwarders[0].Host.Crash()
			w.W.Net.Isolate(w.Forwarders[0].Host)
			w.Voters[1].Host.Restart()
			w.Forwarders[0].Host.Restart()
		}, "f1", `timed out.*check the firewall`, overdue},
		{"the majority is lost", nil, func(w *world) {
			w.Voters[1].Host.Crash()
			w.Voters[2].Host.Crash()
		}, "c1", `repair: +if voters are down`, atOnce},
		{"two disks are not mounted", (*world).stopAll, func(w *world) {
			w.Voters[1].Host.Disk.Wipe()
			w.Voters[2].Host.Disk.Wipe()
			for _, m := range w.Members() {
				m.Host.Restart()
			}
		}, "v1", `v2, v3 run with new data directories(.*\n)*.*mount it`, atOnce},
		{"an address is lost in a restore", nil, func(w *world) {
			w.host("v2").board.Set(finding.AddressLost, finding.AddressLost.New(finding.Values{"address": "10.0.0.2"}))
			w.restore(w.backup())
		}, "v2", `healthy: +no: no quorum.*set --bind`, atOnce},
		{"a key is refused in a restore", nil, func(w *world) {
			w.refusesKey.Store("v2")
			w.cut(func(f *sim.Frame) bool {
				return f.From == "f1" && f.To == "v2" && strings.HasPrefix(f.Kind, "ask/term")
			})
			w.restore(w.backup())
		}, "f1", `old leases.*no connection to v2.*no key in common`, atOnce},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := sampleDuring(t, c.prepare, func(w *world) {
				c.change(w)
				time.Sleep(settle)
			})
			if s := first(t, all, c.host, c.cure); s.at < c.after || s.at > c.after+5*time.Second {
				t.Errorf("the cure is due after %s, but comes on %s", c.after, s)
			}
		})
	}
}

func TestVoterThatAnswersIsThereInAStuckElection(t *testing.T) {
	all := sampleDuring(t, nil, func(w *world) {
		w.cut(func(f *sim.Frame) bool { return strings.HasPrefix(f.Kind, "raft/") })
		w.Pool.Hide(w.Voters[1].Host, w.Voters[2].Host, true)
		time.Sleep(2 * settle)
	})
	s := first(t, all, "v2", `3 of 3 voters answer, but elect no leader`)
	if !strings.Contains(s.text, "3 there") || strings.Contains(s.text, "missing") {
		t.Errorf("the counts disagree: %s", s)
	}
	if v := health.Of(s.status); !v.Has(health.VoterMissing) {
		t.Errorf("gossip misses v3, but the verdict is %v", v)
	}
}

func TestCrashLoopHidesNoFault(t *testing.T) {
	for _, c := range []struct {
		name       string
		cut        func(*sim.Frame) bool
		fact, cure string
	}{
		{"a closed port", func(f *sim.Frame) bool { return f.To == "v3" || f.From == "v3" }, `the leader gets no answer from v3`, `from v3.*firewall`},
		{"a stuck election", func(f *sim.Frame) bool { return strings.HasPrefix(f.Kind, "raft/") }, `3 of 3 voters answer`, `but elect no leader`},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := sampleDuring(t, nil, func(w *world) {
				w.cut(c.cut)
				for range 14 {
					w.restart(w.Candidates[0])
					time.Sleep(3 * time.Second)
				}
			})
			if s := first(t, all, "v2", c.fact); s.at > 10*time.Second {
				t.Errorf("the fault is first named on %s", s)
			}
			first(t, all, "v2", c.cure)
		})
	}
}

func TestWaitIsNoLongerToldWhenItHasEnded(t *testing.T) {
	for _, c := range []transition{
		{name: "the host of a restore dies", hosts: "v2 c1 f1 t1", change: func(w *world) {
			w.beginRestore(w.backup())
			time.Sleep(settle / 2)
			w.Voters[0].Host.PowerOff()
		}},
		{name: "a recovery is interrupted", hosts: "v1 c1 f1", change: func(w *world) {
			w.loseVoters()
			ctx, cancel := context.WithTimeout(context.Background(), settle/2)
			defer cancel()
			_, _ = w.bestSurvivor().Agent().Recovery().Recover(ctx, recovery.Options{}) // it is interrupted
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := sampleDuring(t, nil, func(w *world) {
				c.change(w)
				time.Sleep(settle)
			})
			for host := range strings.FieldsSeq(c.hosts) {
				first(t, all, host, `waiting for old leases`)
			}
			end := all[len(all)-1].at
			for _, s := range all {
				if s.at > end-settle/4 && strings.Contains(c.hosts, s.host) && strings.Contains(s.text, "old leases") {
					t.Fatalf("nothing waits any more on %s", s)
				}
			}
		})
	}
}

// first returns the first sample in which a host says something.
func first(t *testing.T, all []sample, host, pattern string) sample {
	t.Helper()
	says := regexp.MustCompile(pattern)
	i := slices.IndexFunc(all, func(s sample) bool { return s.host == host && says.MatchString(s.text) })
	if i < 0 {
		t.Fatalf("%s never says %q", host, pattern)
	}
	return all[i]
}

func (w *world) admin(m *sim.Member) *service.Admin { return service.NewAdmin(w.service(m)) }

func (w *world) restart(m *sim.Member) {
	m.Host.Crash()
	time.Sleep(2 * time.Second)
	m.Host.Restart()
}

// cut breaks each connection on which such a frame travels.
func (w *world) cut(is func(*sim.Frame) bool) {
	w.W.OnFrame(func(f *sim.Frame) sim.Action {
		if is(f) {
			return sim.Cut
		}
		return sim.Deliver
	})
}

func (w *world) stopAll() {
	w.stopServers()
	w.Sidecars[0].Host.Crash()
	time.Sleep(settle)
}

func (w *world) wipeAll() {
	w.stopAll()
	for _, m := range slices.Concat(w.Members(), w.Sidecars) {
		m.Host.Disk.Wipe()
	}
}

// startAll starts one host each second, and those that vote last.
func (w *world) startAll() {
	for _, m := range slices.Backward(slices.Concat(w.Members(), w.Sidecars)) {
		m.Host.Restart()
		time.Sleep(time.Second)
	}
}

// backup collects the parts of a snapshot.
type backup struct {
	api.Admin_SaveSnapshotServer
	file bytes.Buffer
}

func (b *backup) Context() context.Context { return context.Background() }

func (b *backup) Send(part *api.SaveSnapshotResponse) error {
	_, err := b.file.Write(part.Part)
	return err
}

func (w *world) backup() []byte {
	var b backup
	must(w.t, w.admin(w.Voters[0]).SaveSnapshot(&api.SaveSnapshotRequest{}, &b))
	return b.file.Bytes()
}

// rebuild saves a backup, and founds an empty cluster on empty disks.
func (w *world) rebuild() {
	w.saved = w.backup()
	w.wipeAll()
	w.startAll()
	w.awaitFirstLeader()
}

// restore restores a backup on v1, and returns when the new cluster has a leader.
func (w *world) restore(backup []byte) { w.awaitCluster(w.beginRestore(backup)) }

func (w *world) beginRestore(backup []byte) (clusterID string) {
	result, err := w.Voters[0].Agent().Recovery().Restore(context.Background(), bytes.NewReader(backup), recovery.Options{})
	must(w.t, err)
	return result.ClusterID
}

// bestSurvivor returns the one of v1 and c1 that has the newer state.
func (w *world) bestSurvivor() *sim.Member {
	if report, _ := w.Voters[0].Agent().Recovery().Look(context.Background(), recovery.Options{}); report.Best().Here {
		return w.Voters[0]
	}
	return w.Candidates[0]
}

// beginUsualRecovery leaves only v1 of the voters, and returns when a recovery waits for the old leases.
func (w *world) beginUsualRecovery() {
	w.loseVoters()
	m := w.bestSurvivor()
	w.recovered = make(chan string, 1)
	go func() {
		defer close(w.recovered)
		if result, err := m.Agent().Recovery().Recover(context.Background(), recovery.Options{}); err == nil {
			w.recovered <- result.ClusterID
		}
	}()
	w.Wait(time.Minute, "recovery that waits", func() bool { return m.Agent().Recovery().AwaitsLeases() != nil })
}

func (w *world) awaitCluster(id string) {
	w.Wait(time.Minute, "leader of the new cluster", func() bool { l := w.Leader(); return l != nil && l.Agent().ClusterID() == id })
}
