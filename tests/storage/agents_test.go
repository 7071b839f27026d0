package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

const (
	// patience limits waits for what takes a moment, on a busy host.
	patience = 30 * time.Second
	// retryTime is how long an agent that has logged the error may try again, before its start counts as ended.
	retryTime = 2 * time.Second
)

// A subject is a stopped agent whose starts the test disturbs.
type subject struct {
	*devagent.Member
	t   *testing.T
	dir string
	// saved is a copy of dir, and want is what an agent shows with it. Both are empty for a first start.
	saved string
	want  state
}

// state is what an agent must still know after a fault.
type state struct {
	server, cluster string
	tokens          map[string]uint64 // by lock
	remembersAbsent bool
}

// absent is the name of an agent that has stopped, and whose address only the data directory has.
const absent = "absent-host"

func newSubject(t *testing.T, c *devagent.Cluster, flags ...string) *subject {
	m, err := c.Define("subject", slices.Concat([]string{
		"--bind", devagent.OwnAddress(), "--gossip-port", "17946", "--peer-port", "17950", "--expect", "1", "--join-only=false",
		"--heartbeat-interval", "10ms", "--election-timeout", "100ms",
	}, flags)...)
	must(t, err)
	return &subject{Member: m, t: t, dir: filepath.Join(c.Dir, m.Name)}
}

func firstStart(t *testing.T) *subject {
	return newSubject(t, devagent.StartCluster(t, devagent.Config{Bin: bin}))
}

// voter returns a killed voter with locks in two snapshots and in the journal. Its log has been cut, so it needs the
// newer snapshot.
func voter(t *testing.T) *subject {
	s := busyVoter(t)
	s.Restart(t) // it makes raft.db smaller
	must(t, s.Ready(t.Context()))
	acquire(t, s.Client, "after the restart")
	return s.save()
}

// largeVoter returns a killed voter whose next start rewrites raft.db, to make it smaller.
func largeVoter(t *testing.T) *subject { return busyVoter(t).save() }

// busyVoter returns a running voter that has written three snapshots.
func busyVoter(t *testing.T) *subject {
	s := newSubject(t, devagent.StartCluster(t, devagent.Config{Bin: bin}), "--data-dir-size", "32MiB", "--limit-rate", "off")
	must(t, s.Start(t.Context()))
	must(t, s.Ready(t.Context()))
	filler := raftlock.WithMetadata(map[string]string{"filler": strings.Repeat("x", 4000)})
	snapshots := make(map[string]bool)
	for i := 0; len(snapshots) < 3; i++ {
		acquire(t, s.Client, fmt.Sprint("kept", i))
		for range 100 {
			l, err := s.Client.Lock(t.Context(), "filler", filler)
			must(t, err)
			must(t, l.Unlock(t.Context()))
		}
		found, _ := filepath.Glob(filepath.Join(s.dir, "raft", "snapshots", "*[0-9]"))
		for _, name := range found {
			snapshots[name] = true
		}
	}
	acquire(t, s.Client, "last")
	return s
}

// forwarder returns a killed forwarder whose cluster runs.
func forwarder(t *testing.T) *subject {
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	acquire(t, c.Hosts[0].Client, "kept")
	flags := []string{"--role", "forwarder", "--join", c.Addresses[0], "--key-file", c.KeyFile()}
	other, err := c.Add(t.Context(), absent, append([]string{"--bind", devagent.OwnAddress(), "--gossip-port", "17946", "--peer-port", "17950", "--expect", "1"}, flags...)...)
	must(t, err)
	s := newSubject(t, c, flags...)
	must(t, s.Start(t.Context()))
	s.Await(t, "a stored address", func(status raftlock.Status) bool { return status.HasQuorum && s.remembersAbsent() })
	other.Stop(syscall.SIGTERM)
	return s.save()
}

func acquire(t *testing.T, c *raftlock.Client, lock string) {
	_, err := c.Acquire(t.Context(), raftlock.PlainAcquire{Lock: lock, Owner: "test", TTL: time.Hour})
	must(t, err)
}

// save kills the agent, and keeps its state and files.
func (s *subject) save() *subject {
	var err error
	s.want, err = s.state(s.t.Context(), s.Client)
	must(s.t, err)
	s.Kill()
	s.saved = s.dir + ".saved"
	must(s.t, os.Rename(s.dir, s.saved))
	return s
}

// reset puts the data directory back as it was before any fault.
func (s *subject) reset() {
	must(s.t, os.RemoveAll(s.dir))
	if s.saved != "" {
		must(s.t, os.CopyFS(s.dir, os.DirFS(s.saved)))
	}
}

func (s *subject) remembersAbsent() bool {
	text, _ := os.ReadFile(filepath.Join(s.dir, "peers")) // a sole voter may have none
	return strings.Contains(string(text), absent)
}

// state asks the agent. It fails if that is not ready.
func (s *subject) state(ctx context.Context, c *raftlock.Client) (state, error) {
	status, err := c.Status(ctx)
	// A forwarder must run until it has stored its peers. The others need not wait for that.
	if err != nil || !status.HasQuorum || s.want.remembersAbsent && status.Starting != "" {
		return state{}, errors.Join(err, errors.New("the agent is not ready"))
	}
	now := state{status.ServerID, status.ClusterID, make(map[string]uint64), s.remembersAbsent()}
	for l, err := range c.Locks(ctx, raftlock.Filter{}) {
		if err != nil {
			return state{}, err
		}
		now.tokens[l.Name] = l.Token
	}
	return now, nil
}

func (a state) equal(b state) bool {
	return a.server == b.server && a.cluster == b.cluster && maps.Equal(a.tokens, b.tokens) && a.remembersAbsent == b.remembersAbsent
}

// An outcome is how a start has ended. An agent that neither exits nor gets ready has only output.
type outcome struct {
	output string
	exited bool
	status int
	ready  bool
	state  state
}

// start runs the agent until it exits, is ready, or goes on trying after it has logged errorText. With flags, it
// runs under strace, and the trace is returned.
func (s *subject) start(errorText string, flags ...string) (_ outcome, trace string) {
	if s.Launcher = nil; flags != nil {
		// With --daemonize, the agent is our own child, so that we see its exit.
		s.Launcher = slices.Concat([]string{"strace", "--daemonize", "--follow-forks", "--seccomp-bpf", "--output=" + s.dir + ".trace"}, flags)
	}
	must(s.t, os.RemoveAll(s.LogFile))
	must(s.t, s.Launch(devagent.Spawn))

	var o outcome
	for end := time.Now().Add(patience); !o.exited && !o.ready && time.Now().Before(end); {
		select {
		case <-s.Done():
			o.exited, o.status = true, s.Cmd.ProcessState.ExitCode()
		case <-time.After(50 * time.Millisecond):
			o.state, o.ready = s.ask()
		}
		o.output = s.Log()
		if errorText != "" && strings.Contains(o.output, errorText) {
			end, errorText = time.Now().Add(retryTime), ""
		}
	}
	s.Kill()
	if flags != nil {
		text, err := os.ReadFile(s.dir + ".trace")
		must(s.t, err)
		trace = string(text)
	}
	return o, trace
}

// ask uses a new client, because an old one would pause before it connects again.
func (s *subject) ask() (_ state, ready bool) {
	if conn, err := net.Dial("unix", s.Socket); err != nil || conn.Close() != nil {
		return state{}, false
	}
	c, err := raftlock.NewClient(raftlock.WithSocket(s.Socket), raftlock.WithGrace(0))
	must(s.t, err)
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	now, err := s.state(ctx, c)
	return now, err == nil
}

var must = devagent.Must
