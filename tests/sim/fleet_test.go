package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// fleet is five voters and two standbys that pay for their work, and many thin hosts.
type fleet struct {
	*Cluster
	leader *Member
	others []*Member // the other voters, and then the standbys
	hosts  []*thinHost
}

// fleetStory runs f with a fleet at rest. RAFTLOCK_AGENTS and RAFTLOCK_CORES set its size, and that of a server.
// RAFTLOCK_THIN_SESSIONS and RAFTLOCK_THIN_LOCKS set the sessions of a host, and the locks of a session.
func fleetStory(t *testing.T, trip time.Duration, run int, f func(*fleet)) {
	story(t, func(c *Cluster) {
		c.waitStandbys()
		time.Sleep(5 * time.Second) // the voters measure their distance
		leader, _, others := c.settledLeader()
		load := thinLoad{int(setting(t, "RAFTLOCK_THIN_SESSIONS", 1)), int(setting(t, "RAFTLOCK_THIN_LOCKS", 1))}
		hosts, stop := c.addThinHosts(int(setting(t, "RAFTLOCK_AGENTS", 70)), load)
		defer stop()
		time.Sleep(time.Second + time.Duration(c.W.Rand(fmt.Sprint("fleet/", run)).Int64N(int64(time.Second))))
		f(&fleet{c, leader, append(others, c.Candidates...), hosts})
	}, func(cfg *ClusterConfig) {
		*cfg = clusterApart(5, trip)
		cfg.Forwarders, cfg.Candidates, cfg.Cores, cfg.CheckEvery = 0, 2, int(setting(t, "RAFTLOCK_CORES", 2)), 1000
	})
}

func (m *Member) cpu() *cpu { return m.Host.network().inc.cpu }

// fleetResult is what a fault has cost. handshakes counts those of all servers, divided by the hosts.
type fleetResult struct {
	last       time.Duration // until the last host that keeps its locks has renewed them
	lost       int           // hosts that have lost a lock
	handshakes float64
}

// measure causes a fault, and waits until each host has renewed its locks afterwards, or lost one.
func (f *fleet) measure(fault func()) (r fleetResult) {
	cpus := make(map[*cpu]bool)
	for _, m := range f.Members() {
		m.cpu().handshakes.Store(0)
		cpus[m.cpu()] = true
	}
	began := f.W.Now()
	fault()
	renewed := lease.HolderDeadline(f.W.Now()+time.Millisecond, outageTTL)
	for waiting := slices.Clone(f.hosts); len(waiting) > 0; time.Sleep(20 * time.Millisecond) {
		waiting = slices.DeleteFunc(waiting, func(h *thinHost) bool {
			if l := h.lockThatEndsBy(renewed); l != nil {
				return !l.Valid()
			}
			r.last = f.W.Now() - began
			return true
		})
	}
	for _, m := range f.Members() {
		cpus[m.cpu()] = true
	}
	for c := range cpus {
		r.handshakes += float64(c.handshakes.Load()) / float64(len(f.hosts))
	}
	time.Sleep(2 * time.Second) // the leader may fall under its new load
	r.lost = len(f.hosts) - count(f.hosts, (*thinHost).holds)
	return r
}

func (f *fleet) kill() { f.leader.Host.Crash() }

func (f *fleet) freeze() { f.leader.cpu().frozen.Store(true) }

func (f *fleet) restart() {
	f.leader.terminate()
	f.leader.Host.RestartAfter(time.Second)
}

func (f *fleet) restartAll() {
	for i, m := range f.Members() {
		m.Host.Crash()
		m.Host.RestartAfter(time.Second + time.Duration(i)*40*time.Millisecond)
	}
}

// minority returns as many servers as the cluster can lose together with its leader.
func (f *fleet) minority() []*Member { return append([]*Member{f.leader}, f.others[3:]...) }

func (f *fleet) killMinority() {
	crashAll(f.minority())
}

func (f *fleet) powerOffMinority() {
	powerOffAll(f.minority())
}

func (f *fleet) freezeMinority() {
	for _, m := range f.minority() {
		m.cpu().frozen.Store(true)
	}
}

// cutOffMinority leaves the hosts their paths to all servers.
func (f *fleet) cutOffMinority() {
	for _, a := range f.minority() {
		for _, b := range f.others[:3] {
			f.cutPath(a, b)
		}
	}
}

func (f *fleet) cutHost() { f.cutPath(&Member{Host: f.hosts[0].host}, f.leader) }

// killAndCutHost leaves one host only its paths to the standbys.
func (f *fleet) killAndCutHost() {
	for _, m := range f.Voters {
		f.cutPath(&Member{Host: f.hosts[0].host}, m)
	}
	f.kill()
}

// measureFleet returns the cost of a fault in a new fleet, and fails the test if a lock is lost.
func measureFleet(t *testing.T, trip time.Duration, run int, fault func(*fleet)) (r fleetResult) {
	fleetStory(t, trip, run, func(f *fleet) {
		r = f.measure(func() { fault(f) })
		f.W.tb.Logf("%d hosts: the last after %.2f s, %d lost, %.1f handshakes each", len(f.hosts), r.last.Seconds(), r.lost, r.handshakes)
	})
	if r.lost > 0 {
		t.Errorf("%d hosts lost locks", r.lost)
	}
	return r
}

// The limits hold for up to 1,000 agents, in two runs of three. The third allows for a split vote.
func TestFleetFailsOver(t *testing.T) {
	needs.Also(t, "fleet")
	needs.Long(t)
	const ms = time.Millisecond
	for _, row := range []struct {
		name       string
		fault      func(*fleet)
		trip, last time.Duration
		handshakes float64
	}{
		{"kill", (*fleet).kill, 1 * ms, 2500 * ms, 3},
		{"kill", (*fleet).kill, 30 * ms, 2500 * ms, 3},
		{"kill", (*fleet).kill, 80 * ms, 2500 * ms, 3},
		{"freeze", (*fleet).freeze, 1 * ms, 2500 * ms, 3},
		{"restart", (*fleet).restart, 1 * ms, 2500 * ms, 3},
		{"restart all", (*fleet).restartAll, 1 * ms, 6000 * ms, 10},
	} {
		t.Run(fmt.Sprint(row.name, "-", row.trip), func(t *testing.T) {
			good, bad := 0, 0
			for good < 2 && bad < 2 {
				r := measureFleet(t, row.trip, good+bad, row.fault)
				if r.last <= row.last && r.handshakes <= row.handshakes {
					good++
				} else {
					bad++
				}
			}
			if bad == 2 {
				t.Errorf("want at most %v, and %v handshakes", row.last, row.handshakes)
			}
		})
	}
}

// Half of the hosts get an informant that cannot help them, or one host needs a detour.
func TestFleetKeepsItsLocks(t *testing.T) {
	needs.Also(t, "fleet")
	needs.Long(t)
	for name, fault := range map[string]func(*fleet){
		"minority killed":       (*fleet).killMinority,
		"minority powered off":  (*fleet).powerOffMinority,
		"minority frozen":       (*fleet).freezeMinority,
		"minority cut off":      (*fleet).cutOffMinority,
		"broken path":           (*fleet).cutHost,
		"kill and broken paths": (*fleet).killAndCutHost,
	} {
		t.Run(name, func(t *testing.T) { measureFleet(t, time.Millisecond, 0, fault) })
	}
}

func TestFleetReportsALostQuorum(t *testing.T) {
	needs.Also(t, "fleet")
	needs.Long(t)
	for _, row := range []struct {
		name   string
		fault  func(*Host)
		within time.Duration
	}{{"killed", (*Host).Crash, 5500 * time.Millisecond}, {"powered off", (*Host).PowerOff, 8 * time.Second}} {
		t.Run(row.name, func(t *testing.T) {
			fleetStory(t, time.Millisecond, 0, func(f *fleet) {
				began := f.W.Now()
				for _, m := range []*Member{f.leader, f.others[0], f.others[1]} {
					row.fault(m.Host)
				}
				f.Wait(row.within, "report", func() bool {
					return count(f.hosts, func(h *thinHost) bool { return h.Reach() != api.Reason_REASON_NO_QUORUM }) == 0
				})
				f.W.tb.Logf("%d hosts: the last after %.2f s", len(f.hosts), (f.W.Now() - began).Seconds())
			})
		})
	}
}
