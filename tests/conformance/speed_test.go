package main

import (
	"slices"
	"syscall"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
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
	if err != nil {
		b.Fatal(err)
	}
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
	if err != nil {
		b.Fatal(err)
	}
	waiter, err := raftlock.NewSession(ctx, raftlock.WithSocket(leader.Socket))
	if err != nil {
		b.Fatal(err)
	}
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
			if err != nil {
				b.Fatal(err)
			}
			d.stop()
		}
	}
	b.ReportMetric(0, "ns/op")
	for _, client := range compared {
		b.ReportMetric(medianMs(times[client]), client+"-ms")
	}
}

func openDriver(b *testing.B, c *cluster, client string, at *agent) *driver {
	d, err := startDriver(driverOf(b, client), c.Dir)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(d.stop)
	timed(b, d, "ok", "open", at.Socket, (10 * time.Second).Milliseconds())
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
