package hraft

import (
	"fmt"
	"runtime"
	"sync"

	"github.com/raftlock/raftlock/internal/storage"
)

// The fault (no upstream issue): after a failed disk write, the library either panics or carries
// on, although its in-memory state may now differ from the disk. After one failed fsync, a later
// successful one proves nothing.
//
// When: the disk is full or broken, or the file system became read-only.
//
// The repair: the first failed write to any store calls Fatal and blocks all further writes. If
// raft is running, the writing goroutine exits with runtime.Goexit, whose deferred calls release
// any waiters. During startup, raft panics if it cannot write its term, and Start returns that as
// an error.
//
// Tests: TestFailStopWrites, TestFailStopSink, and TestFailedDiskStopsTheNode and
// TestOpenOnAFailedDisk in package consensus.

// failStop allows no more writes after the first one that failed.
type failStop struct {
	fatal func(error)

	mu      sync.Mutex // guards the fields below
	err     error
	running bool
}

// run records that raft has started. From then on, a failed write ends the calling goroutine.
func (f *failStop) run() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running = true
}

// failed returns the first failure, or nil.
func (f *failStop) failed() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

func (f *failStop) write(what string, do func() error) error {
	err := f.failed()
	if err == nil {
		if err = do(); err == nil {
			return nil
		}
		err = fmt.Errorf("a write to the Raft store failed (%s), so all further writes are refused: %w", what, storage.Mark(err))
	}
	return f.stop(err)
}

// stop records err as the first failure, if there was none, and calls Fatal. Once raft
// runs, stop does not return: it ends the calling goroutine.
func (f *failStop) stop(err error) error {
	f.mu.Lock()
	first, running := f.err == nil, f.running
	if first {
		f.err = err
	}
	f.mu.Unlock()
	if first {
		f.fatal(err)
	}
	if running {
		runtime.Goexit()
	}
	return err
}
