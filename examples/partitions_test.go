package examples

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	partitions = 64
	// longTTL outlasts each wait of a test, so a partition that moves has not waited for such a lease.
	longTTL  = "1h"
	shortTTL = "1s"
	patience = 30 * time.Second
)

func TestPartitions(t *testing.T) {
	t.Parallel()
	s := startService(t, devagent.Start(t, bin))
	a, b := s.worker("a", longTTL), s.worker("b", longTTL)
	s.awaitShares("a", "b")

	before := len(s.moves())
	c := s.worker("c", longTTL)
	s.awaitShares("a", "b", "c")
	for _, m := range s.moves()[before:] {
		if m.worker != "c" {
			t.Errorf("when c joined, partition %d moved to %s", m.partition, m.worker)
		}
	}

	b.Kill()
	s.awaitShares("a", "c")

	// The store refuses the paused worker's late checkpoints, and the worker gets its share again.
	d := s.worker("d", shortTTL)
	s.pauseUntil(d, func() bool { return strings.Contains(d.Log(), "is stale") }, "a", "c")
	s.awaitShares("a", "c", "d")
	d.Kill()

	// A second worker of a name waits, and takes over when the first has stopped.
	s.worker("a", longTTL)
	s.awaitWaiter("a")
	s.terminate(a)
	s.terminate(c)
	s.awaitShares("a")
}

func TestPartitionsWithoutGuard(t *testing.T) {
	t.Parallel()
	s := startService(t, devagent.Start(t, bin), "--without-guard")
	s.worker("a", longTTL)
	s.pauseUntil(s.worker("d", shortTTL), func() bool { return !s.store.Running() }, "a")
	if status := s.store.Cmd.ProcessState.ExitCode(); status != 1 || !strings.Contains(s.store.Log(), "FAILED: worker") {
		t.Errorf("the store exits with %d, want 1 and a duplicate", status)
	}
}

func TestPartitionsLeaveAWorkerThatHangs(t *testing.T) {
	needs.Only(t, "agents")
	t.Parallel()
	s := startService(t, devagent.Start(t, bin))
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	devagent.Must(t, err)
	defer func() { _ = silent.Close() }()
	b := devagent.Run(t, s.command("--address", silent.Addr().String(), "--ttl", longTTL, "worker", "b"))
	call, err := silent.Accept() // which gets no answer
	devagent.Must(t, err)
	defer func() { _ = call.Close() }()

	s.worker("a", longTTL)
	s.terminate(b)
	s.awaitShares("a")
}

func TestPartitionsOutlastTheAgent(t *testing.T) {
	needs.Only(t, "agents")
	t.Parallel()
	host := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Dev: true, Policy: devagent.AllowAll}).Hosts[0]
	s := startService(t, &host.Agent)
	a, b := s.worker("a", longTTL), s.worker("b", longTTL)
	s.awaitShares("a", "b")

	// A worker that loses its member lock, or the lock of a partition, takes it again.
	for _, lock := range []string{"examples/partition/0", "examples/member/a"} {
		first := s.awaitLock(lock, "is held", func(l raftlock.LockInfo) bool { return l.Held })
		_, err := host.Client.ForceRelease(t.Context(), lock, "a test")
		devagent.Must(t, err)
		s.awaitLock(lock, "is taken again", func(l raftlock.LockInfo) bool { return l.Token > first.Token })
		s.awaitShares("a", "b")
	}

	// The agent forgets the end of b before a can resume its watch, which therefore starts again.
	resume := devagent.Suspend(t, a.PID())
	host.Restart(t)
	b.Kill()
	s.awaitLock("examples/member/b", "is free", func(l raftlock.LockInfo) bool { return !l.Held })
	var others sync.WaitGroup
	for i := range 100 {
		others.Go(func() {
			for range 90 { // an agent keeps 16,384 changes
				lock, err := host.Client.Lock(t.Context(), fmt.Sprint("other/", i))
				if err != nil || lock.Unlock(t.Context()) != nil {
					t.Errorf("cannot take and release another lock: %v", err)
					return
				}
			}
		})
	}
	others.Wait()
	resume()
	s.awaitShares("a")
}

func TestDrainWaitsForPartitions(t *testing.T) {
	needs.Only(t, "agents")
	t.Parallel()
	cluster := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	host := cluster.AddHost(t, "--role", "forwarder")
	cluster.AwaitReady(t)
	s := startService(t, &cluster.Hosts[0].Agent)
	s.worker("a", longTTL)
	s.agent = &host.Agent
	b := s.worker("b", longTTL)
	s.awaitShares("a", "b")

	drain := devagent.Run(t, host.Command("raftlock", "admin", "drain"))
	if drain.Exits(2 * time.Second) {
		t.Fatal("the drain has not waited for the worker")
	}
	s.terminate(b)
	s.awaitShares("a")
	if !drain.Exits(patience) || !drain.Cmd.ProcessState.Success() {
		t.Fatal("the drain has not succeeded after the worker's end")
	}

	// A worker that starts on a drained host joins when the drain ends.
	b = s.worker("b", longTTL)
	devagent.Await(t, patience, "the refusal", func() bool { return strings.Contains(b.Log(), "drain") })
	devagent.Output(t, host.Command("raftlock", "admin", "drain", "--cancel"))
	s.awaitShares("a", "b")

	devagent.Output(t, host.Command("raftlock", "admin", "drain", "--revoke-after", "0", "--wait", patience.String()))
	s.awaitShares("a")
}

// BenchmarkPartitions lets a fourth worker join, and kills it. It reports how many partitions a join moves, and
// the time from SIGKILL to the first checkpoint of each moved partition.
func BenchmarkPartitions(b *testing.B) {
	s := startService(b, &devagent.StartCluster(b, devagent.Config{Bin: bin, Voters: 3}).Hosts[0].Agent)
	for _, name := range []string{"a", "b", "c"} {
		s.worker(name, "10s")
	}
	s.awaitShares("a", "b", "c")
	var moved, gaps []float64
	for b.Loop() {
		name, before := fmt.Sprint("new", len(moved)), len(s.moves())
		w := s.worker(name, "10s")
		s.awaitShares("a", "b", "c", name)
		joined := len(s.moves())
		moved = append(moved, float64(joined-before))
		killed := time.Now()
		w.Kill()
		s.awaitShares("a", "b", "c")
		for _, m := range s.moves()[joined:] {
			gaps = append(gaps, m.at.Sub(killed).Seconds()*1000)
		}
	}
	for unit, values := range map[string][]float64{"moved": moved, "gap-ms": gaps} {
		slices.Sort(values)
		b.ReportMetric(values[0], "min-"+unit)
		b.ReportMetric(values[len(values)/2], "median-"+unit)
		b.ReportMetric(values[len(values)-1], "max-"+unit)
	}
}

// A service is the store of examples/partitions, with its workers.
type service struct {
	t       testing.TB
	agent   *devagent.Agent // of the next worker
	address string
	store   *devagent.Process

	mu      sync.Mutex
	partial string // of the store's last line
	seen    []move
}

// A move is a worker's first checkpoint of a partition.
type move struct {
	partition int
	worker    string
	at        time.Time
}

func startService(t testing.TB, agent *devagent.Agent, flags ...string) *service {
	s := &service{t: t, agent: agent, address: devagent.OwnAddress() + ":8064"}
	cmd := s.command(append(flags, "store")...)
	cmd.Stdout = s
	s.store = devagent.Run(t, cmd)
	devagent.Until(t, patience, "the store listens", func() error {
		conn, err := net.Dial("tcp", s.address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return s
}

func (s *service) command(args ...string) *exec.Cmd {
	return s.agent.Command("partitions", append([]string{"--address", s.address}, args...)...)
}

func (s *service) worker(name, ttl string) *devagent.Process {
	return devagent.Run(s.t, s.command("--ttl", ttl, "worker", name))
}

// Write takes the store's output.
func (s *service) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lines := strings.Split(s.partial+string(text), "\n")
	s.partial = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		m := move{at: time.Now()}
		if _, err := fmt.Sscanf(line, "partition %d moves to worker %q", &m.partition, &m.worker); err != nil {
			s.t.Errorf("the store prints %q: %v", line, err)
		}
		s.seen = append(s.seen, m)
	}
	return len(text), nil
}

func (s *service) moves() []move {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.seen)
}

// awaitShares waits until each partition's last checkpoint is from the worker to which it falls.
// It ends the test if a store with a fence has exited, as it does at a duplicate.
func (s *service) awaitShares(workers ...string) {
	s.t.Helper()
	want := shares(workers)
	devagent.Until(s.t, patience, fmt.Sprint("the shares of ", workers), func() error {
		if !s.store.Running() {
			if slices.Contains(s.store.Cmd.Args, "--without-guard") {
				return nil // a busy host can pause a worker before the test does
			}
			s.t.Fatal("the store has exited")
		}
		got := map[int]string{}
		for _, m := range s.moves() {
			got[m.partition] = m.worker
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

// shares says to which worker each partition falls.
func shares(workers []string) map[int]string {
	all := map[int]string{}
	for p := range partitions {
		hash := func(w string) string {
			return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d examples/member/%s", p, w)))
		}
		all[p] = slices.MaxFunc(workers, func(a, b string) int { return strings.Compare(hash(a), hash(b)) })
	}
	return all
}

// pauseUntil pauses the worker d until the others have all partitions, and waits for the effect of its late
// checkpoints. A pause can miss the work on every record, and is then repeated.
func (s *service) pauseUntil(d *devagent.Process, effect func() bool, others ...string) {
	s.t.Helper()
	for range 5 {
		s.awaitShares(append(others, "d")...)
		resume := devagent.Suspend(s.t, d.PID())
		s.awaitShares(others...)
		resume()
		if devagent.Happens(5*time.Second, effect) {
			return
		}
	}
	s.t.Fatal("the paused worker's late checkpoints have had no effect")
}

func (s *service) terminate(worker *devagent.Process) {
	s.t.Helper()
	worker.Signal(syscall.SIGTERM)
	if !worker.Exits(patience) || !worker.Cmd.ProcessState.Success() {
		s.t.Fatal("the worker has not exited with 0 after SIGTERM")
	}
}

// awaitLock waits until a lock is as wanted, and returns it.
func (s *service) awaitLock(name, what string, wanted func(raftlock.LockInfo) bool) (info raftlock.LockInfo) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	devagent.Await(s.t, patience, name+" "+what, func() bool {
		var err error
		info, err = s.agent.Client.Get(ctx, name)
		return err == nil && wanted(info)
	})
	return info
}

func (s *service) awaitWaiter(member string) {
	s.t.Helper()
	s.awaitLock("examples/member/"+member, "has a waiter", func(l raftlock.LockInfo) bool { return l.Waiters == 1 })
}
