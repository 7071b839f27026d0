package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

// probeEvery is how often a worker of Probes asks for another lock.
const probeEvery = 50 * time.Millisecond

// probe runs the workload Probes. A worker's pause is its longest time between two grants.
func (a *applications) probe(ctx context.Context, q Request) (Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, q.Duration+graceTimeout)
	defer cancel()
	s := Sample{Grants: make([][]time.Time, q.Workers)}
	var all sync.WaitGroup
	for w := range q.Workers {
		all.Go(func() { s.Grants[w] = a.probeUntil(ctx, w, time.Now().Add(q.Duration)) })
	}
	all.Wait()
	for w, grants := range s.Grants {
		for i := 1; i < len(grants); i++ {
			s.Pause = max(s.Pause, grants[i].Sub(grants[i-1]))
		}
		s.Grants[w] = grants[1:] // without the start
	}
	return s, ctx.Err()
}

// probeUntil asks for locks until a request that began after end has succeeded. It returns the time of its
// start, and those of all grants.
func (a *applications) probeUntil(ctx context.Context, worker int, end time.Time) []time.Time {
	ctx, finish := context.WithCancel(ctx)
	defer finish()
	var mu sync.Mutex // guards grants
	grants := []time.Time{time.Now()}
	var asking sync.WaitGroup
	for n := 0; ctx.Err() == nil; n++ {
		isLast := time.Now().After(end)
		asking.Go(func() {
			unlock, err := a.of(worker).Lock(ctx, fmt.Sprintf("%s-%d", lockOf(worker), n))
			if err != nil {
				return // the next request is the retry
			}
			mu.Lock()
			grants = append(grants, time.Now())
			mu.Unlock()
			_ = unlock(ctx) // if this fails, closing the application releases the lock
			if isLast {
				finish()
			}
		})
		sleep.For(ctx, probeEvery)
	}
	asking.Wait()
	return grants
}
