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

// diskProbe detects a hung disk. An idle Raft would not: heartbeats need no
// disk, so the cluster looks healthy until an application asks for a lock.
type diskProbe struct {
	began atomic.Pointer[time.Time] // start of the write in progress, or nil
}

// start calls write, unless the last call has not returned. Nobody waits for the goroutine,
// because a disk that hangs would keep the agent from stopping.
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

// touch writes one byte to the lock file, whose content means nothing, and waits for the disk.
// It ignores errors: a disk that reports one does not hang, and Raft stops at its own next write.
func (d *dataDir) touch() {
	_, _ = d.lock.WriteAt([]byte{'\n'}, 0)
	_ = d.lock.Sync()
}
