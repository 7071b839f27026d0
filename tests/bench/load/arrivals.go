package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// arrivalTimeout is how long a caller of Arrivals waits for its lock.
	arrivalTimeout = time.Second
	// arrivalWarmUp is how long callers arrive before they are counted. Until then, queues are still filling.
	arrivalWarmUp = 2 * arrivalTimeout
)

// Overload has what Arrivals measures besides the locks that were granted in time.
type Overload struct {
	// Quiet is the slowest acquire of the application at Request.Quiet.
	Quiet time.Duration `json:"quiet"`
	// Recovery is the time from the last arrival until all calls have returned, and one more has succeeded.
	Recovery time.Duration `json:"recovery"`
	// Lost counts the applications that could not release a lock which they took before the load.
	Lost int `json:"lost"`
}

// arrive runs the workload Arrivals.
func (p Program) arrive(ctx context.Context, a *applications, q Request) (s Sample, err error) {
	ctx, cancel := context.WithTimeout(ctx, q.Duration+graceTimeout)
	defer cancel()
	quiet, err := p.Open(ctx, q.Quiet, 0)
	if err != nil {
		return s, fmt.Errorf("open the quiet application: %w", err)
	}
	defer func() { err = errors.Join(err, quiet.Close()) }()
	prefix := fmt.Sprintf("speed/%d/", time.Now().UnixNano())
	kept := make([]func(context.Context) error, len(a.list))
	if err := a.each(func(n int) (err error) {
		kept[n], err = a.list[n].Lock(ctx, fmt.Sprint(prefix, "kept/", n))
		return err
	}); err != nil {
		return s, err
	}

	var probing sync.WaitGroup
	end := time.Now().Add(arrivalWarmUp + q.Duration)
	probing.Go(func() {
		for n := 0; time.Now().Before(end); n++ {
			took, _ := takeAndRelease(ctx, ctx, quiet, fmt.Sprint(prefix, "quiet/", n))
			s.Quiet = max(s.Quiet, took)
			sleep.For(ctx, probeEvery)
		}
	})
	s.Ops, s.Elapsed = a.offer(ctx, q, prefix), q.Duration
	_, _ = takeAndRelease(ctx, ctx, a.list[0], prefix+"last")
	s.Recovery = time.Since(end)
	probing.Wait()
	for _, unlock := range kept {
		if unlock(ctx) != nil {
			s.Lost++
		}
	}
	return s, nil
}

// offer starts the callers, and waits for them. It returns how many after the warm-up got their lock in time.
func (a *applications) offer(ctx context.Context, q Request, prefix string) int {
	var granted atomic.Int64
	var callers sync.WaitGroup
	warm, all := int(arrivalWarmUp.Seconds()*q.Rate), int((arrivalWarmUp+q.Duration).Seconds()*q.Rate)
	began := time.Now()
	for n := range all {
		time.Sleep(time.Until(began.Add(time.Duration(float64(n) / q.Rate * float64(time.Second)))))
		callers.Go(func() {
			call, cancel := context.WithTimeout(ctx, arrivalTimeout)
			defer cancel()
			if took, ok := takeAndRelease(call, ctx, a.list[n%len(a.list)], fmt.Sprint(prefix, n)); ok && took <= arrivalTimeout && n >= warm {
				granted.Add(1)
			}
		})
	}
	callers.Wait()
	return int(granted.Load())
}

// takeAndRelease returns how long the acquire took, and whether it succeeded.
func takeAndRelease(acquiring, releasing context.Context, app Application, name string) (time.Duration, bool) {
	began := time.Now()
	unlock, err := app.Lock(acquiring, name)
	took := time.Since(began)
	if err == nil {
		_ = unlock(releasing) // if this fails, the lease releases the lock
	}
	return took, err == nil
}
