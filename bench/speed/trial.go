package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/bench/load"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// longTTL keeps heartbeats out of the figures.
const longTTL = time.Hour

// trial measures one feature at one size, with agents of its own. After an error, its methods do nothing.
type trial struct {
	load.Meter
	programs
	ctx  context.Context
	opt  options
	size int
	net  loopback
	all  *children
	// socket is that of the agent that was started last, and client and session are connected to it.
	socket  string
	client  *raftlock.Client
	session *raftlock.Session
	// control has the same agent without the feature.
	control  *trial
	cleanups []func()
}

func newTrial(ctx context.Context, opt options, p programs, parent string, size int) *trial {
	dir, err := os.MkdirTemp(parent, "")
	return &trial{
		Meter:    load.Meter{Client: os.Getpid(), Budget: opt.duration / budgetShare, Err: err},
		programs: p, ctx: ctx, opt: opt, size: size, net: newLoopback(), all: &children{dir: dir},
	}
}

func (t *trial) later(cleanup func()) { t.cleanups = append(t.cleanups, cleanup) }

// close ends the trial. It removes the directory unless the logs are needed.
func (t *trial) close() {
	if t.control != nil {
		t.control.close()
	}
	for _, cleanup := range slices.Backward(t.cleanups) {
		cleanup()
	}
	for _, p := range t.all.all {
		_ = p.stop(syscall.SIGKILL)
	}
	t.all.stop()
	if t.Err == nil {
		t.OK(os.RemoveAll(t.all.dir))
	}
}

func (t *trial) path(name string) string { return filepath.Join(t.all.dir, name) }

// write writes a file with a head and one entry for each item of the size, and returns its path.
func (t *trial) write(name, head string, entry func(i int) string, tail string) string {
	text := []byte(head)
	for i := range t.size {
		text = append(text, entry(i)...)
	}
	t.OK(os.WriteFile(t.path(name), append(text, tail...), 0o600))
	return t.path(name)
}

// voter starts a cluster of one voter, and reports whether it serves. Arguments like OTEL_X=y are its environment.
func (t *trial) voter(args ...string) bool {
	t.OK(writeKeyFile(t.path("key")))
	return t.agent("voter", append(args, "--expect", "1", "--initial", "voter", "--join-only=false", "--key-file", t.path("key"), "--bind", t.net.host(1))...)
}

// forwarder starts a voter and a forwarder.
func (t *trial) forwarder() bool {
	return t.voter() && t.agent("forwarder", "--role", "forwarder", "--expect", "1", "--initial", "voter", "--key-file", t.path("key"),
		"--bind", t.net.host(2), "--join", t.net.host(1))
}

func (t *trial) agent(name string, args ...string) bool {
	if t.Err != nil {
		return false
	}
	t.socket = t.path(name + ".sock")
	o := startOptions{path: t.sidecar, args: []string{
		"--config=", "--name", name, "--data-dir", t.path(name), "--socket", t.socket, "--admin-socket", adminSocket(t.socket),
		"--log-level", "warn", "--limit-rate", "off", "--limit-concurrent", "off",
	}}
	for _, arg := range args {
		if strings.HasPrefix(arg, "OTEL_") {
			o.env = append(o.env, arg)
		} else {
			o.args = append(o.args, arg)
		}
	}
	if _, err := t.all.start(name, o); !t.OK(err) {
		return false
	}
	t.Servers = pids(t.all.all)
	ctx, cancel := context.WithTimeout(t.ctx, startTimeout)
	defer cancel()
	if t.OK(waitUntil(ctx, "wait for "+name, t.all.all, func() (bool, error) {
		s, err := statusOf(ctx, t.socket)
		return err == nil && s.HasQuorum, err
	})) {
		t.client, t.session = t.connect()
	}
	return t.Err == nil && t.OK(load.Times(20, t.lock))
}

// connect opens another connection and session.
func (t *trial) connect() (*raftlock.Client, *raftlock.Session) {
	c, err := raftlock.NewClient(raftlock.WithSocket(t.socket), raftlock.WithTTL(longTTL))
	if !t.OK(err) {
		return nil, nil
	}
	t.later(func() { _ = c.Close() })
	s, err := c.Session(t.ctx)
	t.OK(err)
	return c, s
}

// lock takes and releases a lock that no feature uses.
func (t *trial) lock() error { return t.lockOnce("unrelated") }

func (t *trial) lockOnce(name string, opts ...raftlock.LockOption) error {
	l, err := t.session.Lock(t.ctx, name, opts...)
	if err != nil {
		return err
	}
	return l.Unlock(t.ctx)
}

func (t *trial) names() []string { return load.Names(t.opt.seed, t.size) }

// fill takes as many locks as the size says, and keeps them.
func (t *trial) fill() error {
	names, locks := t.names(), make([]*raftlock.Lock, t.size)
	t.later(func() { clear(locks) }) // keeps the handles until then
	return load.Each(t.size, func(i int) (err error) {
		locks[i], err = t.session.Lock(t.ctx, names[i])
		return err
	})
}

// beside measures an unrelated lock. It takes turns with agents that lack the feature, because the machine's speed varies.
func (t *trial) beside() {
	if t.Err != nil || t.control == nil {
		return
	}
	c := t.control
	if len(t.Servers) == 1 {
		c.voter()
	} else {
		c.forwarder()
	}
	const turns = 5
	for range turns {
		c.Once(load.CostAlone, 40, func() error { return load.Times(40, c.lock) })
		t.Once(load.CostBeside, 40, func() error { return load.Times(40, t.lock) })
	}
	t.OK(c.Err)
	t.Costs = append(t.Costs, c.Costs...)
}

// crowd is load.Crowd until the trial ends. It returns a function that waits for as many steps as the size says.
func (t *trial) crowd(member func(ctx context.Context, i int, step func()) error) (next, all func() error) {
	next, stop := load.Crowd(t.ctx, t.size, member)
	t.later(stop)
	return next, func() error { return load.Times(t.size, next) }
}

// command measures a command of the CLI.
func (t *trial) command(what string, items int, args ...string) {
	t.RepeatCommands(what, items, func() error { return t.Run(t.ctx, append([]string{t.cli}, args...)) })
}

// check measures "config check".
func (t *trial) check(what string, args ...string) {
	t.OK(writeKeyFile(t.path("key")))
	argv := append([]string{t.sidecar, "config", "check", "--config=", "--key-file", t.path("key")}, args...)
	t.RepeatCommands(what, t.size, func() error { return t.Run(t.ctx, argv) })
}

// web returns a function that sends a request over HTTP: a POST if it has a body.
func (t *trial) web() func(path, body string) ([]byte, error) {
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", t.socket)
	}}}
	t.later(client.CloseIdleConnections)
	return func(path, body string) ([]byte, error) {
		method := http.MethodPost
		if body == "" {
			method = http.MethodGet
		}
		q, err := http.NewRequestWithContext(t.ctx, method, "http://localhost"+path, strings.NewReader(body))
		if err != nil {
			return nil, err
		}
		q.Header.Set("Content-Type", "application/json")
		a, err := client.Do(q)
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(a.Body)
		if a.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s: %s", path, a.Status, text)
		}
		return text, errors.Join(err, a.Body.Close())
	}
}
