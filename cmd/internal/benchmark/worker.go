package benchmark

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

type worker struct {
	run     *run
	session *raftlock.Session
	name    string
	acquire Latencies
	release Latencies
	handOff Latencies
	refused uint64
	err     error
}

// work acquires and releases the lock in a loop. It returns nil when ctx ends.
func (w *worker) work(ctx context.Context) error {
	for ctx.Err() == nil {
		asked := w.run.cfg.Clock()
		lock, err := w.session.Lock(ctx, w.name)
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return nil
		case refused(err):
			w.refused++
			sleep.For(ctx, refusedPause)
			continue
		default:
			return err
		}
		if err := w.releaseLock(ctx, lock, asked); err != nil {
			return err
		}
	}
	return nil
}

// releaseLock releases the lock and counts the operation. It does so even if ctx has ended, so that no
// lock stays held.
func (w *worker) releaseLock(ctx context.Context, lock *raftlock.Lock, asked time.Duration) error {
	clock := w.run.cfg.Clock
	granted := clock()
	w.acquire.Add(granted - asked)
	// Count a hand-off only if this worker had to wait: the last release came after its request.
	if before := time.Duration(w.run.released.Load()); before > asked {
		w.handOff.Add(granted - before)
	}
	releasing := clock()
	if w.run.cfg.Contend {
		w.run.released.Store(int64(releasing))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseMax)
	defer cancel()
	if err := lock.Unlock(ctx); err != nil {
		return fmt.Errorf("release %q: %w", w.name, err)
	}
	w.release.Add(clock() - releasing)
	w.run.pairs.Add(1)
	return nil
}

// refused reports whether the request was refused because of load, and therefore had no effect.
func refused(err error) bool {
	return errors.Is(err, raftlock.ErrRateLimited) || errors.Is(err, raftlock.ErrQueueFull) || errors.Is(err, raftlock.ErrLimit)
}
