package load

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// leaderBound is how long the question for the leader may take.
	leaderBound = 2 * time.Second
	// openBound is how long opening the applications may take.
	openBound = 30 * time.Second
)

// applications has those of one request. Worker w uses the one with the index w/share.
type applications struct {
	list  []Application
	share int
	// released is when the holder of the shared lock began to release it. Only the holder
	// uses it.
	released atomic.Int64
}

func (p Program) open(ctx context.Context, q Request) (_ *applications, err error) {
	ctx, cancel := context.WithTimeout(ctx, openBound)
	defer cancel()
	a := &applications{share: max(1, q.Share)}
	for n := range (max(1, q.Workers) + a.share - 1) / a.share {
		x, err := p.Open(ctx, q.Servers, n)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("open an application: %w", err), a.close())
		}
		a.list = append(a.list, x)
	}
	return a, nil
}

func (a *applications) close() error {
	var errs []error
	for _, x := range a.list {
		errs = append(errs, x.Close())
	}
	return errors.Join(errs...)
}

// run runs a workload and returns what was measured.
func (p Program) run(ctx context.Context, q Request) (Sample, error) {
	a, err := p.open(ctx, q)
	if err != nil {
		return Sample{}, err
	}
	if q.Run == Hold {
		_, err := a.list[0].Lock(ctx, "speed/held")
		return Sample{}, err // the application stays open
	}
	s, err := a.run(ctx, q)
	return s, errors.Join(err, a.close())
}

func (a *applications) run(ctx context.Context, q Request) (Sample, error) {
	l := load{Request: q}
	switch q.Run {
	case Pairs:
		l.step = timed(a.pair)
	case StartUnlockPairs:
		l.step = timed(a.startUnlockPair)
	case HandOffs:
		l.step = a.contend
	case Reads, StaleReads:
		l.step = timed(func(ctx context.Context, w int) error { return a.of(w).Read(ctx, lockOf(w), q.Run == StaleReads) })
	case Wait:
		unlock, err := a.list[0].Lock(ctx, "speed/held")
		if err != nil {
			return Sample{}, err
		}
		got := time.Now()
		return Sample{Ops: 1, Got: got}, unlock(ctx)
	default:
		return Sample{}, fmt.Errorf("unknown workload %q", q.Run)
	}
	return l.run(ctx)
}

func (a *applications) of(worker int) Application { return a.list[worker/a.share] }

// lockOf returns the name of a worker's own lock.
func lockOf(worker int) string { return fmt.Sprintf("speed/%d", worker) }

func (a *applications) pair(ctx context.Context, worker int) error {
	unlock, err := a.of(worker).Lock(ctx, lockOf(worker))
	if err != nil {
		return err
	}
	return unlock(ctx)
}

func (a *applications) startUnlockPair(ctx context.Context, worker int) error {
	if app, ok := a.of(worker).(StartUnlocker); ok {
		return app.LockAndStartUnlock(ctx, lockOf(worker))
	}
	return a.pair(ctx, worker)
}

var epoch = time.Now()

func (a *applications) contend(ctx context.Context, worker int) (time.Duration, error) {
	unlock, err := a.of(worker).Lock(ctx, "speed/shared")
	if err != nil {
		return 0, err
	}
	took := time.Since(epoch) - time.Duration(a.released.Load())
	a.released.Store(int64(time.Since(epoch)))
	return took, unlock(ctx)
}

// timed returns a step whose latency is the time of the whole call.
func timed(do func(ctx context.Context, worker int) error) func(context.Context, int) (time.Duration, error) {
	return func(ctx context.Context, w int) (time.Duration, error) {
		begin := time.Now()
		err := do(ctx, w)
		return time.Since(begin), err
	}
}
