package main

// These scenarios run the client inside a busy application. They use no proxy, so they also fit
// the clients that speak gRPC.

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// A wait of briefWait has to fail within timeoutSlack after that.
	briefWait    = time.Second
	timeoutSlack = 2 * time.Second
	// A quiet client uses at most quietCPU in quietWindow.
	quietCPU    = 20 * time.Millisecond
	quietWindow = 2 * time.Second
	// warmUpCPU is how much it may use before that.
	warmUpCPU = 3 * time.Second
	// clockTick is the unit of the times in /proc/PID/stat.
	clockTick = 10 * time.Millisecond
)

// openBusy fills the shared thread pools, and opens a session. Older drivers may claim to know every
// command, and answer ok to all, so only the answer busy counts.
func (t *trial) openBusy() {
	t.needs("busy")
	t.driver.send("busy")
	t.skipUnless("busy", "busy")
	t.open(t.agent.Socket)
}

func fullPool(t *trial) {
	t.openBusy()
	t.lock(t.name, 0)
	renewed := time.Now().Add(t.ttl * 4 / 3)

	taken := t.name + "-taken"
	t.rivalLocks(taken)
	began := time.Now()
	t.driver.send("lock", taken, briefWait.Milliseconds(), 0)
	t.answer(noDuty, "a wait does not time out while the pool is full", "failed")
	if took := time.Since(began); took < briefWait*9/10 || took > briefWait+timeoutSlack {
		t.fail(noDuty, "a wait of %v failed after %v", briefWait, took.Round(time.Millisecond))
	}
	t.await(noDuty, "a wait that has timed out stays in the queue", func() bool { return t.info(taken).Waiters == 0 })

	sleep.For(t.ctx, time.Until(renewed))
	if !t.valid(t.name) {
		t.fail(dutyPing, "the client lost a lock while the pool was full")
	}
	t.driver.send("unlock", t.name)
	t.answer(noDuty, "unlock failed while the pool was full", "ok")
	t.await(noDuty, "unlock does not free the lock while the pool is full", func() bool {
		_, err := t.rival.TryLock(t.ctx, t.name)
		return err == nil
	})
	t.driver.send("close")
	t.answer(noDuty, "close failed while the pool was full", "ok")
}

func quiet(t *trial) {
	t.openBusy()
	t.lock(t.name, 0)
	t.wantQuiet("holds a lock")
	rivals := t.waitBehindRival(t.name + "-taken")
	t.wantQuiet("waits for a lock")
	t.call(rivals.Unlock)
	t.answer(noDuty, "the client did not get the lock that it waited for", "held")
}

// wantQuiet waits for one quiet window, because a runtime that has just started still compiles code.
func (t *trial) wantQuiet(doing string) {
	var used, total time.Duration
	for end := time.Now().Add(patience); total < warmUpCPU && time.Now().Before(end); total += used {
		before := t.cpuTime()
		sleep.For(t.ctx, quietWindow)
		if used = t.cpuTime() - before; used <= quietCPU {
			return
		}
	}
	t.fail(noDuty, "a client that only %s used %v of CPU time in %v, want at most %v", doing, used, quietWindow, quietCPU)
}

// cpuTime returns what the driver's process group has used. The driver may be a wrapper script.
func (t *trial) cpuTime() (used time.Duration) {
	const group, user, system = 2, 11, 12 // fields after the program's name
	paths, err := filepath.Glob("/proc/[0-9]*/stat")
	t.must(err)
	found := false
	for _, path := range paths {
		stat, _ := os.ReadFile(path) // the process may have exited
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) <= system || fields[group] != strconv.Itoa(t.driver.group) {
			continue
		}
		found = true
		for _, field := range []int{user, system} {
			ticks, err := strconv.Atoi(fields[field])
			t.must(err)
			used += time.Duration(ticks) * clockTick
		}
	}
	if !found {
		t.fail(noDuty, "/proc has no process of the driver")
	}
	return used
}
