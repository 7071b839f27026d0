//go:build linux

package recording

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/local/tenant"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/internal/finding/report"
	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/tests/sim"
)

// settle is the time after a change in which agents notice it.
const settle = 20 * time.Second

const teamToken = "the token of the team"

var discard = slog.New(slog.DiscardHandler)

// world is a simulated cluster: the voters v1 to v3, of which v1 leads, the forwarder f1, the agent c1, which is off,
// and perhaps the tenant's sidecar t1.
type world struct {
	*sim.Cluster
	t *testing.T

	mu    sync.Mutex // guards hosts
	hosts map[string]*host

	// These are the settings of the tenant's sidecar.
	token, prefix atomic.Value
	// brokenStandby keeps c1 from opening its Raft stores.
	brokenStandby atomic.Bool
	// refusesKey is the name of a host whose key f1 takes for another cluster's, if it cannot connect to it.
	refusesKey atomic.Value
	// saved is a backup of an earlier cluster.
	saved []byte
	// recovered gets the id of the cluster that a recovery in the background has made.
	recovered chan string
}

// host has what the daemon adds to an agent on a real host.
type host struct {
	telemetry *telemetry.Telemetry
	findings
	config atomic.Pointer[agent.Config] // of its latest start
}

func newWorld(t *testing.T, withTenant bool) *world {
	w := startWorld(t, withTenant)
	w.Candidates[0].Host.PowerOff()
	w.awaitFirstLeader()
	return w
}

// startWorld starts all agents, c1 too, and returns at once.
func startWorld(t *testing.T, withTenant bool) *world {
	w := &world{t: t, hosts: make(map[string]*host)}
	w.token.Store(teamToken)
	w.prefix.Store("team/")
	cfg := sim.ClusterConfig{Voters: 3, Forwarders: 1, Candidates: 1, PreferLeader: []string{"v1"}}
	cfg.Agent, cfg.Sidecar = w.configureAgent, w.configureSidecar
	if withTenant {
		cfg.Tenants, cfg.Sidecars = tenantsFile("1MiB"), 1
	}
	w.Cluster = sim.NewCluster(sim.New(t, 1), cfg)
	w.StopChecking()
	return w
}

func (w *world) awaitFirstLeader() {
	w.Wait(5*time.Minute, "v1 as the leader", func() bool { return w.Leader() == w.Voters[0] })
	time.Sleep(settle)
}

func tenantsFile(memory string) string {
	return fmt.Sprintf("tenants: {team: {tokens: [%q], locks: [team/], quotas: {memory: %s}}}", tenants.Hash(teamToken), memory)
}

func (w *world) close() {
	w.Close()
	for _, h := range w.hosts {
		must(w.t, h.telemetry.Shutdown(context.Background()))
	}
}

func (w *world) host(name string) *host {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hosts[name] == nil {
		tel, err := telemetry.Setup(context.Background(), telemetry.Config{Log: discard})
		if err != nil {
			panic(err) // this may not be the test's goroutine
		}
		w.hosts[name] = &host{telemetry: tel}
	}
	return w.hosts[name]
}

func (w *world) configureAgent(cfg *agent.Config) {
	h := w.host(cfg.Name)
	cfg.Software, cfg.Joins, cfg.Metrics = version, true, h.telemetry.Instruments()
	if cfg.Name == "c1" && w.brokenStandby.Load() {
		cfg.Open = func() (*hraft.Stores, error) { return nil, errors.New("open raft.db: permission denied") }
	}
	if host, ok := w.refusesKey.Load().(string); ok && cfg.Name == "f1" {
		cfg.DialProblem = func(address string) string {
			if strings.HasPrefix(address, host+":") {
				return "no key in common"
			}
			return ""
		}
	}
	h.connectAgent(cfg)
	h.config.Store(cfg)
}

func (w *world) configureSidecar(cfg *tenant.Config) {
	h := w.host(cfg.Name)
	cfg.Token = func() (string, error) { return w.token.Load().(string), nil }
	cfg.TokenFile, cfg.Prefix, cfg.Metrics = "/token", new(w.prefix.Load().(string)), h.telemetry.Instruments()
	cfg.Join = cfg.Join[:1]
	h.connectSidecar(cfg)
}

// service returns the service behind a member's socket.
func (w *world) service(m *sim.Member) *service.API {
	h := w.host(m.Host.Name)
	cfg := service.Config{
		Version: version, Clock: m.Host.Clock(), Wall: time.Now, Rand: rand.Reader, Log: discard,
		Identity: func(context.Context) (string, bool) { return "uid:1000", true },
	}
	if m.Sidecar() != nil {
		return service.NewTenant(m.Sidecar(), cfg)
	}
	cfg.Seen = func() (all []service.Seen) {
		for _, x := range h.config.Load().Gossip.Members() {
			all = append(all, service.Seen{
				Name: x.Name, Address: x.Address, ServerID: x.ServerID, ClusterID: x.ClusterID, Forwarder: x.Forwarder, Alive: !x.Dead,
			})
		}
		return all
	}
	return service.New(m.Agent(), cfg)
}

// loseVoters leaves only v1 of the voters.
func (w *world) loseVoters() {
	w.Voters[1].Host.PowerOff()
	w.Voters[2].Host.PowerOff()
	time.Sleep(settle)
}

func (w *world) stopServers() {
	for _, m := range w.Members() {
		m.Host.Crash()
	}
}

func (w *world) recoverAt(m *sim.Member) {
	result, err := m.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
	must(w.t, err)
	w.Wait(time.Minute, "new cluster", func() bool { return m.Agent().ClusterID() == result.ClusterID && m.Agent().Leading() })
	time.Sleep(settle)
}

// beginRecovery starts a recovery on v1, which has to wait for a long lease.
func (w *world) beginRecovery() *sim.Member {
	m := w.Voters[0]
	w.take(m, "long")
	w.loseVoters()
	go func() { _, _ = m.Agent().Recovery().Recover(m.Host.Context(), recovery.Options{}) }() // it ends with the host
	return m
}

// take takes a plain lock for an hour.
func (w *world) take(m *sim.Member, lock string) {
	_, err := w.service(m).Server().Acquire(context.Background(), &api.AcquireRequest{
		Lock: lock, Owner: "app", TtlNanos: new(uint64(time.Hour)), WaitNanos: new(uint64(0)),
	})
	must(w.t, err)
}

// recoverByMistake cuts a voter off, and makes a new cluster from its state. heal ends the cut.
func (w *world) recoverByMistake(m *sim.Member) (heal func()) {
	heal = w.W.Net.Isolate(m.Host)
	time.Sleep(settle)
	w.recoverAt(m)
	time.Sleep(settle)
	return heal
}

// disownWhileCutOff leaves two clusters that see each other, and that both have a leader, because the
// disowned one's questions are lost.
func (w *world) disownWhileCutOff(m *sim.Member) {
	w.W.OnFrame(func(f *sim.Frame) sim.Action {
		if f.From == m.Host.Name && strings.HasPrefix(f.Kind, "ask/recovery") && !strings.HasSuffix(f.Kind, "-reply") {
			return sim.Cut
		}
		return sim.Deliver
	})
	w.disownAndHeal(m)
}

// disownAndHeal disowns a cluster that is only cut off, and then lets the two meet.
func (w *world) disownAndHeal(m *sim.Member) {
	defer w.recoverByMistake(m)()
	_, err := w.Voters[0].Agent().Recovery().Disown(context.Background(), true)
	must(w.t, err)
}

// clone starts the host of another member with a copy of the original's disk.
func (w *world) clone(original, other *sim.Member) {
	other.Host.PowerOff()
	other.Host.Disk.Restore(original.Host.Disk.Backup())
	other.Host.Restart()
}

// isolate cuts a member off from the network, and from gossip.
func (w *world) isolate(m *sim.Member) {
	w.W.Net.Isolate(m.Host)
	for _, other := range w.Members() {
		w.Pool.Hide(m.Host, other.Host, true)
	}
}

// addBrokenStandby starts c1, which cannot open its Raft stores, and waits until the leader has added it.
func (w *world) addBrokenStandby() *sim.Member {
	m := w.Candidates[0]
	w.brokenStandby.Store(true)
	m.Host.Restart()
	w.Wait(time.Minute, "Raft server that cannot start", func() bool { return strings.Contains(report.Doing(m.Agent().Problems()), "raft.db") })
	return m
}

func (w *world) replaceToken() { w.token.Store("another token") }

func (w *world) restartSidecar() { w.Sidecars[0].Host.Restart() }

func (w *world) emptySidecar() {
	w.Sidecars[0].Host.PowerOff()
	w.Sidecars[0].Host.Disk.Wipe()
	w.restartSidecar()
}

func (w *world) forbidPrefix() {
	w.prefix.Store("other/")
	w.restartSidecar()
}

// useUpMemory takes locks, and then lowers the tenant's quota below their size.
func (w *world) useUpMemory() {
	for i := range 8 {
		w.take(w.Sidecars[0], fmt.Sprint(i))
	}
	for _, m := range w.Voters {
		must(w.t, w.host(m.Host.Name).config.Load().Tenants.Registry.Load(tenantsFile("1KiB")))
	}
}
