package hraft

import (
	"fmt"
	"runtime"
	"sync"
)

// The fault (no upstream issue): after a failed write to its disk, the library does one
// of two wrong things, depending on the write. It panics, and ends the whole process. Or
// it carries on, although its memory may now differ from what is on the disk. And if an
// fsync failed once, a later fsync that succeeds proves nothing.
//
// When: the disk is full or broken, or the file system became read-only.
//
// The repair: after the first write that failed, to whichever store, nothing more is
// written to any of them, and Fatal is called. If raft already runs, the goroutine of
// raft that made the write ends at that point. Its deferred calls still run, so anything
// that waits for the goroutine gets an answer. While raft starts, it panics if it cannot
// write its term, and Start returns that as an error.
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

// run is called when raft has started: from now on, raft's goroutines make the writes.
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
		err = fmt.Errorf("a write to the Raft store failed (%s), so all further writes are refused: %w", what, err)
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
