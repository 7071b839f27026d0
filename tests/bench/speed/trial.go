package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/tests/bench/load"
)

const (
	// Work is repeated until it has used -duration/budgetShare of CPU time.
	budgetShare = 30
	// besideTurns is how often a trial measures the unrelated lock.
	besideTurns = 3
)

// trial measures one feature at one size, with servers of its own.
type trial struct {
	load.Trial
	programs
	net    loopback
	all    *children
	cancel func()
	// control gets the same agents without the feature. Only the largest size has one.
	control *trial
}

func newTrial(ctx context.Context, opt options, p programs, parent, feature string, size int) *trial {
	t := &trial{programs: p, net: newLoopback(), all: &children{}}
	t.all.dir, t.Err = os.MkdirTemp(parent, "")
	t.Ctx, t.cancel = context.WithCancel(ctx)
	t.Feature, t.Size, t.Seed, t.Open = feature, size, opt.seed, openSubject
	t.Client, t.Budget = os.Getpid(), opt.duration/budgetShare
	return t
}

// close ends the trial. It removes the directory unless the logs are needed.
func (t *trial) close() {
	if t.control != nil {
		t.control.close()
	}
	t.cancel()
	t.Close()
	for _, p := range t.all.all {
		_ = p.cmd.Process.Kill()
	}
	if t.all.stop(); t.Err == nil {
		t.OK(os.RemoveAll(t.all.dir))
	}
}

func (t *trial) path(name string) string { return filepath.Join(t.all.dir, name) }

// write writes a file in the trial's directory, and returns its path.
func (t *trial) write(name string, parts ...string) string {
	t.OK(os.WriteFile(t.path(name), []byte(strings.Join(parts, "")), 0o600))
	return t.path(name)
}

// app is the application at the agent that was started last.
func (t *trial) app() *subject { return t.App.(*subject) }

// agentFlags are those of every agent. The limits would refuse a thousand watches.
var agentFlags = []string{"--config=", "--limit-rate", "off", "--limit-concurrent", "off"}

// agent starts the next agent of a cluster, and connects to it. The first is the only voter, and the second a forwarder.
func (t *trial) agent(env []string, flags ...string) bool {
	if t.Err != nil {
		return false
	}
	i := len(t.Servers)
	if i == 0 {
		t.OK(writeKeyFile(t.path("key")))
	}
	metrics := t.net.host(1+i) + ":7952"
	s, err := startAgent(t.all, agentOptions{
		sidecar: t.sidecar, voters: 1, host: t.net.hostsFrom(1), env: env,
		flags: slices.Concat(agentFlags, flags, []string{"--key-file", t.path("key"), "--metrics-addr", metrics}),
	}, i)
	if !t.OK(err) {
		return false
	}
	t.Metrics = "http://" + metrics + "/metrics"
	t.RunJob = []string{t.cli, "run", "--socket", s.address, "x", "--", "true"}
	t.ListAll = []string{t.cli, "ls", "--all", "--socket", s.address}
	t.Backup = []string{t.cli, "snapshot", "save", t.path("backup"), "--force", "--admin-socket", adminSocket(s.address)}
	return t.connect(s.address)
}

// connect waits until an agent serves, and connects to it.
func (t *trial) connect(socket string) bool {
	t.Server, t.Servers = socket, pids(t.all.all)
	ctx, cancel := context.WithTimeout(t.Ctx, startTimeout)
	defer cancel()
	return t.OK(waitUntil(ctx, "wait for "+socket, t.all.all, func() (bool, error) {
		s, err := statusOf(ctx, socket)
		return err == nil && s.HasQuorum, err
	})) && t.Connect()
}

// beside measures an unrelated lock. It takes turns with the control, because the machine's speed varies.
func (t *trial) beside() {
	c := t.control
	if t.Err != nil || c == nil {
		return
	}
	for range t.Servers {
		c.agent(nil)
	}
	for range besideTurns {
		c.Repeat(load.CostAlone, 1, c.Unrelated)
		t.Repeat(load.CostBeside, 1, t.Unrelated)
	}
	t.OK(c.Err)
	t.Costs = append(t.Costs, c.Costs...)
}

// command measures a command of the CLI. Its output must name at least that many locks.
func (t *trial) command(what string, items, names int, args ...string) {
	t.Command(what, items, names, slices.Concat([]string{t.cli}, args, []string{"--socket", t.Server})...)
}

// check measures "config check".
func (t *trial) check(what string, flags ...string) {
	t.OK(writeKeyFile(t.path("key")))
	flags = append(flags, "--key-file", t.path("key"), "--socket", t.path("check.sock"), "--admin-socket", t.path("check-admin.sock"))
	t.Command(what, t.Size, 0, append([]string{t.sidecar, "config", "check", "--config="}, flags...)...)
}

// measureEtcd starts one server, and lets tests/bench/others run the trial.
func (t *trial) measureEtcd() {
	e, err := startEtcd(t.Ctx, t.all, t.net, t.programs, 1, 1)
	if !t.OK(err) {
		return
	}
	t.Server, t.Servers = e.servers[0].address, pids(e.processes())
	t.Metrics, t.RunJob = t.Server+"/metrics", e.lockCommand("", nil, "true")
	t.ListAll = []string{t.etcdctl, "--endpoints", t.Server, "--command-timeout", "1m", "get", "--prefix", ""}
	t.Backup = []string{t.etcdctl, "--endpoints", t.Server, "snapshot", "save", t.path("backup")}
	request, err := json.Marshal(&t.Trial)
	t.OK(err)
	if costs, err := t.Run(t.Ctx, t.others, "feature", string(request)); t.OK(err) {
		t.OK(json.Unmarshal([]byte(costs), &t.Costs))
	}
}
