package daemon

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/internal/chore"
)

const (
	// diskProbeInterval is the interval between test writes of a Raft member.
	diskProbeInterval = 2 * time.Second
	// diskTimeout is how long a test write may take before the disk counts as hanging.
	diskTimeout = 2 * time.Second
)

// diskProbe detects a hung disk with test writes. Raft heartbeats do not touch the disk, so an idle
// cluster would otherwise look healthy until the next acquire.
type diskProbe struct {
	began atomic.Pointer[time.Time] // start of the write in progress, or nil
}

// start runs write in a goroutine, unless the previous write is still running. The goroutine is
// never waited for, so that a hung disk cannot block a shutdown.
func (p *diskProbe) start(write func()) {
	if now := time.Now(); p.began.CompareAndSwap(nil, &now) {
		go func() {
			write()
			p.began.Store(nil)
		}()
	}
}

// hangs reports whether a write has been under way for diskTimeout.
func (p *diskProbe) hangs() bool {
	began := p.began.Load()
	return began != nil && time.Since(*began) >= diskTimeout
}

// watchDisk tests the disk of a Raft member until ctx ends. Forwarders do not need their disk.
func (d *Daemon) watchDisk(ctx context.Context) error {
	for hung := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-chore.After(diskProbeInterval):
		}
		switch hangs := d.disk.hangs(); {
		case hangs && !hung:
			hung = true
			d.log.Warn("the disk hangs: a write to the data directory does not finish", "path", d.opt.DataDir)
		case !hangs && hung:
			hung = false
			d.log.Info("the disk works again")
		}
		if d.agent.Node() != nil {
			d.disk.start(d.data.touch)
		}
	}
}

// touch writes and fsyncs one byte of the lock file, whose content is unused. Errors are ignored:
// the probe only detects hangs, and Raft stops by itself when one of its writes fails.
func (d *dataDir) touch() {
	_, _ = d.lock.WriteAt([]byte{'\n'}, 0)
	_ = d.lock.Sync()
}
