package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// leaderTimeout limits the request for the leader, which takes a few round trips for each server.
	leaderTimeout = 10 * time.Second
	// openTimeout is how long opening the applications may take.
	openTimeout = 30 * time.Second
	// atOnce is how many applications are opened or closed at a time.
	atOnce = 32
)

// applications holds the applications of one request. Worker w uses the one at index w/share.
type applications struct {
	list  []Application
	share int
	// released is when the holder of the shared lock began to release it. Only the holder
	// uses it.
	released atomic.Int64
}

func (p Program) open(ctx context.Context, q Request) (*applications, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	a := &applications{share: max(1, q.Share)}
	a.list = make([]Application, (max(1, q.Workers)+a.share-1)/a.share)
	open := p.Open
	if q.Plain {
		open = p.OpenPlain
	}
	err := a.each(func(n int) (err error) {
		a.list[n], err = open(ctx, q.Servers, n)
		return err
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open an application: %w", err), a.close())
	}
	return a, nil
}

func (a *applications) close() error {
	return a.each(func(n int) error {
		if a.list[n] == nil {
			return nil
		}
		return a.list[n].Close()
	})
}

// each calls do for all applications, atOnce of them at a time, and returns one of the errors.
func (a *applications) each(do func(n int) error) error {
	errs := make([]error, len(a.list))
	var all sync.WaitGroup
	for first := range atOnce {
		all.Go(func() {
			for n := first; n < len(errs); n += atOnce {
				errs[n] = do(n)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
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
	var s Sample
	if q.Run == Arrivals {
		s, err = p.arrive(ctx, a, q)
	} else {
		s, err = a.run(ctx, q)
	}
	return s, errors.Join(err, a.close())
}

func (a *applications) run(ctx context.Context, q Request) (Sample, error) {
	l := load{Request: q}
	switch q.Run {
	case Acquires:
		l.step = a.acquire
	case StartUnlocks:
		l.step = a.acquireAndStartUnlock
	case HandOffs:
		l.step = a.contend
	case Reads, StaleReads:
		l.step = func(ctx context.Context, w int) (time.Duration, error) {
			begin := time.Now()
			err := a.of(w).Read(ctx, lockOf(w), q.Run == StaleReads)
			return time.Since(begin), err
		}
	case Probes:
		return a.probe(ctx, q)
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

func (a *applications) acquire(ctx context.Context, worker int) (time.Duration, error) {
	begin := time.Now()
	unlock, err := a.of(worker).Lock(ctx, lockOf(worker))
	if err != nil {
		return 0, err
	}
	took := time.Since(begin)
	return took, unlock(ctx)
}

func (a *applications) acquireAndStartUnlock(ctx context.Context, worker int) (time.Duration, error) {
	app, ok := a.of(worker).(StartUnlocker)
	if !ok {
		return a.acquire(ctx, worker)
	}
	begin := time.Now()
	err := app.LockAndStartUnlock(ctx, lockOf(worker))
	return time.Since(begin), err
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
