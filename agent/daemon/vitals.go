package daemon

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/agent/cluster/vitals"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// cpuSample is the CPU time that cpuDelay asks for. It is more than a process with a small quota gets
	// in one period of the kernel's scheduler.
	// A limit of 5 ms in each period of 100 ms (50m in Kubernetes) or more is not noticed.
	cpuSample = 5 * time.Millisecond
	// Short naps catch the pauses of a process that a single timer would miss.
	nap  = 200 * time.Millisecond
	naps = 7
)

// host returns the measurements of this host.
func (d *Daemon) host() vitals.Host {
	h := vitals.Host{Write: d.data.Touch, Space: d.disk().Space, TryFiles: d.disk().TryFiles}
	if !d.opt.Dev { // it has nobody to compare itself with
		h.CPUDelay = func(ctx context.Context) time.Duration { return cpuDelay(ctx, cpuTime) }
	}
	return h
}

// disk returns the disk of Raft's stores.
func (d *Daemon) disk() hraft.Disk {
	return hraft.Disk{Dir: d.data.RaftDir(), SizeMax: int64(d.opt.DataDirSize)}
}

// cpuDelay returns the longest time that this process waits for cpuSample of CPU time, in about 1.5 s.
// It asks for the CPU at the end of each nap, and then by spinning. The time of all threads counts,
// so a process that is only busy has no delay, and an idle one that would be starved has.
func cpuDelay(ctx context.Context, used func() (time.Duration, bool)) (longest time.Duration) {
	note := func(waited, got time.Duration) {
		longest = max(longest, time.Duration(float64(waited)*float64(cpuSample)/float64(max(got, cpuSample))))
	}
	before, ok := used()
	for range naps {
		due := time.Now().Add(nap)
		if !sleep.For(ctx, nap) {
			return longest
		}
		now, _ := used()
		note(time.Since(due), now-before)
		before = now
	}
	began, now := time.Now(), before
	for ok && now-before < cpuSample && time.Since(began) < time.Second {
		now, ok = used()
	}
	note(time.Since(began)-(now-before), now-before)
	return longest
}

// cpuTime returns the CPU time that this process has used.
func cpuTime() (time.Duration, bool) {
	var t unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t)
	return time.Duration(t.Nano()), err == nil
}
