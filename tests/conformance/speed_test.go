package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// compared has the clients of the benchmarks. They take turns, and Go is the baseline.
var compared = []string{"go", "node", "java"}

// warmUp is how many locks each client takes before the measurement, for the JIT compilers.
const warmUp = 500

// BenchmarkAcquire reports the median latency of acquiring a free lock at a follower, minus the
// round trip to the driver.
func BenchmarkAcquire(b *testing.B) {
	c := newCluster(b)
	_, follower, err := c.roles(b.Context())
	devagent.Must(b, err)
	drivers := map[string]*driver{}
	for _, client := range compared {
		drivers[client] = openDriver(b, c, client, follower)
	}
	locks, checks := map[string][]time.Duration{}, map[string][]time.Duration{}
	round := func() {
		for _, client := range compared {
			d := drivers[client]
			locks[client] = append(locks[client], timed(b, d, "held", "lock", client, patience.Milliseconds(), 0))
			checks[client] = append(checks[client], timed(b, d, "valid", "check", client))
			timed(b, d, "ok", "unlock", client)
		}
	}
	for range warmUp {
		round()
	}
	clear(locks)
	clear(checks)
	for b.Loop() {
		round()
	}
	latency := func(client string) float64 { return medianMs(locks[client]) - medianMs(checks[client]) }
	b.ReportMetric(0, "ns/op")
	for _, client := range compared {
		b.ReportMetric(latency(client), client+"-ms")
		b.ReportMetric(medianMs(checks[client]), client+"-pipe-ms")
		if client != "go" {
			b.ReportMetric(latency(client)/latency("go"), client+"/go")
		}
	}
}

// BenchmarkKilledHolder reports the median time from SIGKILL until a waiter at another agent has the lock.
func BenchmarkKilledHolder(b *testing.B) {
	c := newCluster(b)
	ctx := b.Context()
	leader, follower, err := c.roles(ctx)
	devagent.Must(b, err)
	waiter, err := raftlock.NewSession(ctx, raftlock.WithSocket(leader.Socket), raftlock.WithGrace(0))
	devagent.Must(b, err)
	defer func() { _ = waiter.Close(ctx) }()
	times := map[string][]time.Duration{}
	for b.Loop() {
		for _, client := range compared {
			d := openDriver(b, c, client, follower)
			timed(b, d, "held", "lock", client, patience.Milliseconds(), 0)
			killed := make(chan time.Time, 1)
			go func() {
				poll(ctx, func() bool {
					info, err := leader.Client.Get(ctx, client)
					return err == nil && info.Waiters == 1
				})
				killed <- time.Now()
				d.Signal(syscall.SIGKILL)
			}()
			lock, err := waiter.Lock(ctx, client)
			if err == nil {
				times[client] = append(times[client], time.Since(<-killed))
				err = lock.Unlock(ctx)
			}
			devagent.Must(b, err)
			d.stop()
		}
	}
	b.ReportMetric(0, "ns/op")
	for _, client := range compared {
		b.ReportMetric(medianMs(times[client]), client+"-ms")
	}
}

// BenchmarkCPU reports the CPU time that a lock and its release cost each client's process, and the
// same for redis-py's Lock. In each iteration, the clients take turns with a batch of such pairs. The
// result is from the median batch.
func BenchmarkCPU(b *testing.B) {
	const batch, compiledAfter = 100, 3000
	c := newCluster(b)
	_, follower, err := c.roles(b.Context())
	devagent.Must(b, err)
	python, env := devagent.Python(b, root)
	redis := startRedis(b, c.Dir)
	drivers := map[string]*driver{}
	for client, socket := range map[string]string{"python": follower.Socket, "asyncio": follower.Socket, "redis": redis, "redis-asyncio": redis} {
		drivers[client] = openCommand(b, c, slices.Concat([]string{"env"}, env, []string{python, "testdata/pairs_driver.py", client}), socket)
	}
	for _, client := range compared {
		drivers[client] = openDriver(b, c, client, follower)
	}
	for client, d := range drivers {
		pairs := batch
		if client == "node" || client == "java" {
			pairs = compiledAfter
		}
		timed(b, d, "ok", "pairs", client, pairs)
	}
	times := map[string][]time.Duration{}
	for b.Loop() {
		for client, d := range drivers {
			before := cpuTime(b, d)
			timed(b, d, "ok", "pairs", client, batch)
			times[client] = append(times[client], (cpuTime(b, d)-before)/batch)
		}
	}
	b.ReportMetric(0, "ns/op")
	for client := range drivers {
		b.ReportMetric(medianMs(times[client]), client+"-ms")
	}
	b.ReportMetric(medianMs(times["python"])/medianMs(times["redis"]), "python/redis")
	b.ReportMetric(medianMs(times["asyncio"])/medianMs(times["redis-asyncio"]), "asyncio/redis")
}

// cpuTime returns the user and system time of all threads of a driver. /proc has it only in steps of 10 ms.
func cpuTime(b *testing.B, d *driver) time.Duration {
	clock := int32(^d.PID()<<3 | 2) // what clock_getcpuclockid returns on Linux
	var used unix.Timespec
	devagent.Must(b, unix.ClockGettime(clock, &used))
	return time.Duration(used.Nano())
}

func startRedis(b *testing.B, dir string) (socket string) {
	needs.Programs(b, "redis-server")
	socket = filepath.Join(dir, "redis.sock")
	devagent.Run(b, exec.Command("redis-server", "--port", "0", "--unixsocket", socket, "--dir", dir, "--save", ""))
	ctx, cancel := context.WithTimeout(b.Context(), startWithin)
	defer cancel()
	if !poll(ctx, func() bool { _, err := os.Stat(socket); return err == nil }) {
		b.Fatal("redis-server has not created its socket")
	}
	return socket
}

func openDriver(b *testing.B, c *cluster, client string, at *agent) *driver {
	return openCommand(b, c, driverOf(b, client), at.Socket)
}

func openCommand(b *testing.B, c *cluster, command []string, socket string) *driver {
	d, err := startDriver(command, c.Dir)
	devagent.Must(b, err)
	b.Cleanup(d.stop)
	timed(b, d, "ok", "open", socket, (10 * time.Second).Milliseconds())
	return d
}

func timed(b *testing.B, d *driver, want string, command ...any) time.Duration {
	start := time.Now()
	if _, err := d.ask(b.Context(), want, command...); err != nil {
		b.Fatal(err)
	}
	return time.Since(start)
}

func medianMs(times []time.Duration) float64 {
	return slices.Sorted(slices.Values(times))[len(times)/2].Seconds() * 1000
}
