package daemon

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/agent/vitals"
	"github.com/raftlock/raftlock/consensus/hraft"
)

// cpuSample is the CPU time that cpuDelay asks for. It is more than a process with a small quota gets
// in one period of the kernel's scheduler.
const cpuSample = 5 * time.Millisecond

// host returns the measurements of this host.
func (d *Daemon) host() vitals.Host {
	h := vitals.Host{Write: d.data.touch, Space: func() (hraft.Space, bool) { return hraft.SpaceOf(d.data.raft()) }}
	if !d.opt.Dev { // it has nobody to compare itself with
		h.CPUDelay = func() time.Duration { return cpuDelay(cpuTime) }
	}
	return h
}

// touch writes and fsyncs one byte of the lock file, whose content is unused. Errors are ignored:
// only the time counts, and Raft stops by itself when one of its writes fails.
func (d *dataDir) touch() {
	_, _ = d.lock.WriteAt([]byte{'\n'}, 0)
	_ = d.lock.Sync()
}

// cpuDelay returns how long this process waits while it gets cpuSample of CPU time. The time of all
// its threads counts, so a process that is only busy has no delay, and an idle one that would be
// starved has.
func cpuDelay(used func() (time.Duration, bool)) time.Duration {
	began := time.Now()
	before, ok := used()
	for ok {
		var now time.Duration
		if now, ok = used(); now-before >= cpuSample {
			share := float64(cpuSample) / float64(now-before)
			return max(time.Duration(float64(time.Since(began))*share)-cpuSample, 0)
		}
		if waited := time.Since(began); waited > time.Second {
			return waited
		}
	}
	return 0
}

// cpuTime returns the CPU time that this process has used.
func cpuTime() (time.Duration, bool) {
	var t unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t)
	return time.Duration(t.Nano()), err == nil
}
