package benchmark

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// WorkersMax limits the number of workers, because each has a session of its own.
	WorkersMax = 1000
	// releaseMax is the timeout for releasing a lock, and closeMax for closing a session. If either
	// request is lost, the agent cleans up when this process exits.
	releaseMax = 10 * time.Second
	closeMax   = 5 * time.Second
	// progressEvery is how often the progress is reported.
	progressEvery = time.Second
	// refusedPause is a worker's backoff after the agent refuses a request because of load.
	refusedPause = 10 * time.Millisecond
)

// Config says what to measure. No field has a default.
type Config struct {
	// Open opens the session of one worker. Each worker has its own, as separate
	// processes would.
	Open func(context.Context) (*raftlock.Session, error)
	// OpenTimeout limits the time to open all sessions.
	OpenTimeout time.Duration
	Workers     int
	// Contend makes all workers use the same lock. Otherwise each has its own.
	Contend bool
	// Prefix is the lock name prefix. No other client should use it.
	Prefix   string
	Duration time.Duration
	// Clock returns the time. It must be monotonic.
	Clock func() time.Duration
	// Progress, if not nil, is called periodically with the number of acquire/release operations so
	// far. Run waits for the call to return.
	Progress func(elapsed time.Duration, pairs uint64)
}

// Report is the result of a measurement.
type Report struct {
	Workers int           `json:"workers"`
	Contend bool          `json:"contend"`
	Elapsed time.Duration `json:"elapsed_nanos"`
	// Pairs is the number of completed acquire/release operations.
	Pairs       uint64  `json:"pairs"`
	PairsPerSec float64 `json:"pairs_per_second"`
	// Refused counts the acquires that were refused because of a rate limit, a full queue
	// or another limit.
	Refused uint64    `json:"refused"`
	Acquire Quantiles `json:"acquire"`
	Release Quantiles `json:"release"`
	// HandOff is the latency from one worker's release call until the next waiting worker gets the
	// lock. It is measured only with Contend.
	HandOff Quantiles `json:"hand_off"`
}

// Run measures until the duration has passed or ctx ends; neither is an error. If opening a
// session, locking or unlocking fails, Run returns the error and the results so far.
func Run(ctx context.Context, cfg Config) (Report, error) {
	r := &run{cfg: cfg}
	defer r.close(ctx)
	if err := r.open(ctx); err != nil {
		if ctx.Err() != nil {
			err = nil
		}
		return r.report(0), err
	}
	start := cfg.Clock()
	measuring, stop := context.WithTimeout(ctx, cfg.Duration)
	defer stop()
	var working, telling sync.WaitGroup
	for _, w := range r.workers {
		working.Go(func() {
			if w.err = w.work(measuring); w.err != nil {
				stop()
			}
		})
	}
	over := make(chan struct{})
	telling.Go(func() { r.reportProgress(over, start) })
	working.Wait()
	elapsed := cfg.Clock() - start
	close(over)
	telling.Wait()
	for _, w := range r.workers {
		if w.err != nil {
			return r.report(elapsed), w.err // usually all workers have the same error
		}
	}
	return r.report(elapsed), nil
}

type run struct {
	cfg     Config
	workers []*worker
	pairs   atomic.Uint64
	// released is the time of the last release call. It is used only with Contend.
	released atomic.Int64
}

// open opens all sessions at the same time.
func (r *run) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.OpenTimeout)
	defer cancel()
	errs := make([]error, r.cfg.Workers)
	sessions := make([]*raftlock.Session, r.cfg.Workers)
	var opening sync.WaitGroup
	for i := range r.cfg.Workers {
		opening.Go(func() { sessions[i], errs[i] = r.cfg.Open(ctx) })
	}
	opening.Wait()
	var first error
	for i, session := range sessions {
		if errs[i] != nil {
			first = errs[i] // all workers have the same error
			continue
		}
		name := fmt.Sprintf("%sown-%d", r.cfg.Prefix, i)
		if r.cfg.Contend {
			name = r.cfg.Prefix + "contended"
		}
		r.workers = append(r.workers, &worker{run: r, session: session, name: name})
	}
	return first
}

// close ends all sessions. That also releases every lock that they still hold, and ends
// every wait.
func (r *run) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeMax)
	defer cancel()
	var closing sync.WaitGroup
	for _, w := range r.workers {
		// If a session cannot be closed in time, it ends with this process.
		closing.Go(func() { _ = w.session.Close(ctx) })
	}
	closing.Wait()
}

func (r *run) reportProgress(over <-chan struct{}, start time.Duration) {
	if r.cfg.Progress == nil {
		return
	}
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.cfg.Progress(r.cfg.Clock()-start, r.pairs.Load())
		case <-over:
			return
		}
	}
}

// report may be called only when no worker is running.
func (r *run) report(elapsed time.Duration) Report {
	var acquire, release, handOff Latencies
	rep := Report{Workers: r.cfg.Workers, Contend: r.cfg.Contend, Elapsed: elapsed, Pairs: r.pairs.Load()}
	for _, w := range r.workers {
		acquire.Merge(&w.acquire)
		release.Merge(&w.release)
		handOff.Merge(&w.handOff)
		rep.Refused += w.refused
	}
	if elapsed > 0 {
		rep.PairsPerSec = float64(rep.Pairs) / elapsed.Seconds()
	}
	rep.Acquire, rep.Release, rep.HandOff = acquire.Quantiles(), release.Quantiles(), handOff.Quantiles()
	return rep
}
