package main

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/tests/bench/load"
)

// In each turn, work is repeated until it has used -duration/budgetShare of CPU time.
const budgetShare = 100

// sizeVariable is an environment variable. If it is set, the program is one trial of that size.
const sizeVariable = "RAFTLOCK_SPEED_SIZE"

// trial measures one feature at one size, with servers of its own.
type trial struct {
	load.Trial
	programs
	net    loopback
	all    *children
	cancel func()
	// largest: this is the feature's largest size. Only then is an unrelated lock measured.
	largest bool
	// control gets the same agents without the feature. A comparison of two builds has none.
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

// serveTrial is the process of one trial, with the Go client that this program was built with.
func serveTrial(opt options, size int, out io.Writer) error {
	ctx, p, f := context.Background(), programs{sidecar: opt.sidecar, cli: opt.cli}, opt.features[0]
	t := newTrial(ctx, opt, p, opt.dir, f.name, size)
	if t.largest = size == slices.Max(f.sizes); t.largest && opt.before == "" {
		t.control = newTrial(ctx, opt, p, opt.dir, f.name, 0)
	}
	return t.TakeTurns(os.Stdin, out, func() {
		f.measure(t)
		t.close()
	})
}

// process says how to start the process that calls serveTrial.
func (t *trial) process(opt options) startOptions {
	return startOptions{
		path: t.speed, env: []string{sizeVariable + "=" + strconv.Itoa(t.Size), "PYTHONPATH=" + t.python}, connected: true,
		args: []string{
			"-features", t.Feature, "-sidecar", t.sidecar, "-cli", t.cli, "-before", opt.before, "-dir", t.all.dir,
			"-seed", strconv.FormatUint(t.Seed, 10), "-duration", opt.duration.String(),
		},
	}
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
		t.OK(writeKeyFile(t.sidecar, t.path("key")))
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
	if t.Err != nil || !t.largest {
		return
	}
	if c == nil {
		t.Repeat(load.CostBeside, 1, t.Unrelated)
		return
	}
	for range t.Servers {
		c.agent(nil)
	}
	for t.Turn(load.CostBeside, 1, t.Unrelated) && c.Turn(load.CostAlone, 1, c.Unrelated) {
		t.Costs, c.Costs = append(t.Costs, c.Costs...), nil
	}
	t.OK(c.Err)
}

// command measures a command of the CLI. Its output must name at least that many locks.
func (t *trial) command(what string, items, names int, args ...string) {
	t.Command(what, items, names, slices.Concat([]string{t.cli}, args, []string{"--socket", t.Server})...)
}

// check measures "config check".
func (t *trial) check(what string, flags ...string) {
	t.OK(writeKeyFile(t.sidecar, t.path("key")))
	flags = append(flags, "--key-file", t.path("key"), "--socket", t.path("check.sock"), "--admin-socket", t.path("check-admin.sock"))
	t.Command(what, t.Size, 0, append([]string{t.sidecar, "config", "check", "--config="}, flags...)...)
}

// etcdProcess starts one server of etcd, and says how to start the process of tests/bench/others that runs the trial.
func (t *trial) etcdProcess() startOptions {
	e, err := startEtcd(t.Ctx, t.all, t.net, t.programs, 1, 1)
	if !t.OK(err) {
		return startOptions{}
	}
	t.Server, t.Servers = e.servers[0].address, pids(e.processes())
	t.Metrics, t.RunJob = t.Server+"/metrics", e.lockCommand("", nil, "true")
	t.ListAll = []string{t.etcdctl, "--endpoints", t.Server, "--command-timeout", "1m", "get", "--prefix", ""}
	t.Backup = []string{t.etcdctl, "--endpoints", t.Server, "snapshot", "save", t.path("backup")}
	request, err := json.Marshal(&t.Trial)
	t.OK(err)
	return startOptions{path: t.others, args: []string{"feature", string(request)}, connected: true}
}
