package load

import (
	"context"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// Before a measurement, the workers run for duration/warmShare without being counted.
	warmShare = 5
	// graceTimeout is how long workers may go on after the measurement.
	graceTimeout = time.Minute
)

// Sample is the result of one measurement.
type Sample struct {
	Ops     int           `json:"ops"`
	Elapsed time.Duration `json:"elapsed"`
	P50     time.Duration `json:"p50"`
	P99     time.Duration `json:"p99"`
	// Pause is the longest time that a worker was without a lock after a fault.
	Pause time.Duration `json:"pause"`
	// CPU is the CPU time of the cluster's processes, and Clients that of this process.
	CPU     time.Duration `json:"cpu"`
	Clients time.Duration `json:"clients"`
	// Threads is how many threads a CLI keeps while its job runs.
	Threads int `json:"threads,omitempty"`
	// Got is when Wait got the lock, by the host's clock.
	Got time.Time `json:"got,omitzero"`
	// Grants has, for each worker of Probes, the times at which it got a lock.
	Grants [][]time.Time `json:"grants,omitempty"`
	Overload
}

// ResumedAfter returns when the first worker got its lock again after a fault. A grant that was on its way
// at the fault must not count, so for each worker it takes the one that ends the longest wait.
// A wait that is shorter than the time from the fault to its start is a later stall, and does not count either.
func (s Sample) ResumedAfter(fault time.Time) (first time.Time) {
	for _, grants := range s.Grants {
		var resumed time.Time
		var longest time.Duration
		since := fault // for a worker that had no grant before it
		for _, grant := range grants {
			if wait := grant.Sub(since); grant.After(fault) && wait > max(longest, since.Sub(fault)) {
				resumed, longest = grant, wait
			}
			since = grant
		}
		if longest > 0 && (first.IsZero() || resumed.Before(first)) {
			first = resumed
		}
	}
	return first
}

// load runs the workers of one request.
type load struct {
	Request
	// step does one operation of one worker and returns its latency. That may be
	// shorter than the time of the call. ctx ends when a worker has failed.
	step func(ctx context.Context, worker int) (time.Duration, error)
}

// results collects the latencies of operations that end while isCounting is true.
type results struct {
	isCounting atomic.Bool
	stopped    atomic.Bool
	mu         sync.Mutex // guards took
	took       []time.Duration
}

// run runs the workers. Each begins its next operation as soon as the last one was
// answered. An operation is counted if it ends during the measured time, even if it
// began before.
func (l load) run(ctx context.Context) (Sample, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var t results
	var all sync.WaitGroup
	defer all.Wait() // if run returns early with an error
	defer t.stopped.Store(true)
	for w := range l.Workers {
		all.Go(func() {
			if err := l.work(ctx, w, &t); err != nil {
				fail(err)
			}
		})
	}
	sleep.For(ctx, l.Duration/warmShare)
	before, err := l.usage()
	if err != nil {
		return Sample{}, err
	}
	t.isCounting.Store(true)
	begin := time.Now()
	sleep.For(ctx, l.Duration)
	t.isCounting.Store(false)
	elapsed := time.Since(begin)
	s, err := l.usage()
	if err != nil {
		return Sample{}, err
	}
	t.stopped.Store(true)
	late := time.AfterFunc(graceTimeout, func() { fail(context.DeadlineExceeded) })
	defer late.Stop()
	all.Wait()
	if ctx.Err() != nil {
		return Sample{}, context.Cause(ctx)
	}
	slices.Sort(t.took)
	s.Ops, s.Elapsed, s.P50, s.P99 = len(t.took), elapsed, quantile(t.took, 50), quantile(t.took, 99)
	s.CPU, s.Clients = s.CPU-before.CPU, s.Clients-before.Clients
	return s, nil
}

func (l load) work(ctx context.Context, w int, t *results) error {
	var took []time.Duration
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.took = append(t.took, took...)
	}()
	for !t.stopped.Load() && ctx.Err() == nil {
		d, err := l.step(ctx, w)
		if err != nil {
			return err
		}
		if t.isCounting.Load() {
			took = append(took, d)
		}
	}
	return nil
}

// usage returns a sample with the CPU time that the processes have used so far.
func (l load) usage() (s Sample, err error) {
	if s.CPU, err = CPUTime(l.Cluster...); err == nil {
		s.Clients, err = CPUTime(os.Getpid())
	}
	return s, err
}

// quantile returns a percentile of sorted durations (nearest rank), or 0 if there are
// none.
func quantile(sorted []time.Duration, percent int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[max(0, (len(sorted)*percent+99)/100-1)]
}
