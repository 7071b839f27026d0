package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/lease"
	"github.com/raftlock/raftlock/tests/needs"
)

// fleet is five voters and two standbys that pay for their work, and many thin hosts.
type fleet struct {
	*Cluster
	leader *Member
	others []*Member // the other voters, and then the standbys
	hosts  []*thinHost
}

// fleetStory runs f with a fleet at rest. RAFTLOCK_AGENTS and RAFTLOCK_CORES set its size, and that of a server.
func fleetStory(t *testing.T, trip time.Duration, f func(*fleet)) {
	story(t, func(c *Cluster) {
		c.waitStandbys()
		time.Sleep(5 * time.Second) // the voters measure their distance
		leader, _, others := c.settledLeader()
		hosts, stop := c.addThinHosts(int(setting(t, "RAFTLOCK_AGENTS", 100)))
		defer stop()
		time.Sleep(time.Second + time.Duration(c.W.Rand("fleet").Int64N(int64(time.Second))))
		f(&fleet{c, leader, append(others, c.Candidates...), hosts})
	}, func(cfg *ClusterConfig) {
		*cfg = clusterApart(5, trip)
		cfg.Forwarders, cfg.Candidates, cfg.Cores, cfg.CheckEvery = 0, 2, int(setting(t, "RAFTLOCK_CORES", 2)), 1000
	})
}

func (m *Member) cpu() *cpu { return m.Host.network().inc.cpu }

// fleetResult is what a fault has cost. handshakes counts those of all servers, divided by the hosts.
type fleetResult struct {
	last       time.Duration // until the last host that keeps its lock has renewed it
	lost       int
	handshakes float64
	elections  int
}

// measure causes a fault, and waits until each host has renewed its lock afterwards, or lost it.
func (f *fleet) measure(fault func()) (r fleetResult) {
	terms, cpus := f.W.Terms(), make(map[*cpu]bool)
	for _, m := range f.Members() {
		m.cpu().handshakes.Store(0)
		cpus[m.cpu()] = true
	}
	began := f.W.Now()
	fault()
	renewed := lease.HolderDeadline(f.W.Now()+time.Millisecond, outageTTL)
	for waiting := slices.Clone(f.hosts); len(waiting) > 0; time.Sleep(20 * time.Millisecond) {
		waiting = slices.DeleteFunc(waiting, func(h *thinHost) bool {
			if h.holds() && h.host.True(h.lock.Load().Deadline()) > renewed {
				r.last = f.W.Now() - began
				return true
			}
			return !h.holds()
		})
	}
	for _, m := range f.Members() {
		cpus[m.cpu()] = true
	}
	for c := range cpus {
		r.handshakes += float64(c.handshakes.Load()) / float64(len(f.hosts))
	}
	time.Sleep(2 * time.Second) // the leader may fall under its new load
	r.lost, r.elections = len(f.hosts)-count(f.hosts, (*thinHost).holds), f.W.Terms()-terms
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
	for _, m := range f.minority() {
		m.Host.Crash()
	}
}

func (f *fleet) powerOffMinority() {
	for _, m := range f.minority() {
		m.Host.PowerOff()
	}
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

// TestFleet checks the figures of docs/limits.md. They hold up to 1,000 agents.
func TestFleet(t *testing.T) {
	needs.Long(t)
	const ms, anyTime = time.Millisecond, outageTTL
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
		{"restart all", (*fleet).restartAll, 1 * ms, 6000 * ms, 8},
		{"minority killed", (*fleet).killMinority, 1 * ms, anyTime, 3},
		{"minority powered off", (*fleet).powerOffMinority, 1 * ms, anyTime, 4},
		{"minority frozen", (*fleet).freezeMinority, 1 * ms, anyTime, 4},
		{"minority cut off", (*fleet).cutOffMinority, 1 * ms, anyTime, 6},
		{"broken path", (*fleet).cutHost, 1 * ms, anyTime, 1},
		{"kill and broken paths", (*fleet).killAndCutHost, 1 * ms, anyTime, 3},
	} {
		t.Run(fmt.Sprint(row.name, "-", row.trip), func(t *testing.T) {
			fleetStory(t, row.trip, func(f *fleet) {
				r := f.measure(func() { row.fault(f) })
				f.W.tb.Logf("%d hosts: the last after %.2f s, %d lost, %.1f handshakes each, %d elections",
					len(f.hosts), r.last.Seconds(), r.lost, r.handshakes, r.elections)
				if r.lost > 0 || r.last > row.last || r.handshakes > row.handshakes {
					f.W.tb.Errorf("want no loss, at most %v, and %v handshakes", row.last, row.handshakes)
				}
			})
		})
	}
}

func TestFleetReportsALostQuorum(t *testing.T) {
	needs.Long(t)
	for name, fault := range map[string]func(*Host){"killed": (*Host).Crash, "powered off": (*Host).PowerOff} {
		t.Run(name, func(t *testing.T) {
			fleetStory(t, time.Millisecond, func(f *fleet) {
				began := f.W.Now()
				for _, m := range []*Member{f.leader, f.others[0], f.others[1]} {
					fault(m.Host)
				}
				f.Wait(10*time.Second, "report", func() bool {
					return count(f.hosts, func(h *thinHost) bool { return h.Reach() != api.Reason_REASON_NO_QUORUM }) == 0
				})
				f.W.tb.Logf("%d hosts: the last after %.2f s", len(f.hosts), (f.W.Now() - began).Seconds())
			})
		})
	}
}
