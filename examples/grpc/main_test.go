//go:build linux

package main

import (
	"syscall"
	"testing"
	"time"
)

const (
	// shortTTL is for tests that wait for a lock to expire.
	shortTTL = 4 * time.Second
	// failoverTTL outlasts an election on a busy host.
	failoverTTL = 7 * time.Second
	// longTTL is longer than waitTimeout, so no expiry can make a test pass.
	longTTL = 10 * time.Minute
)

func TestHoldAndWaitOutlastTheirTTLAndTheLeader(t *testing.T) {
	forEachClient(t, 3, func(t *testing.T, f *fixture) {
		holder := f.start(f.agent.Socket, failoverTTL)
		holder.awaitHeld()
		waiter := f.start(f.agent.Socket, failoverTTL)
		f.awaitWaiters(1)
		f.cluster.Leader(t).Kill()
		holder.awaitHeldAfter(now() + uint64(3*failoverTTL))
		holder.Kill()
		checkHandOff(t, holder, waiter)
	})
}

func TestKilledHolder(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder, waiter := f.holderAndWaiter(longTTL)
		holder.Kill()
		checkHandOff(t, holder, waiter)
	})
}

func TestPausedHolder(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder, waiter := f.holderAndWaiter(shortTTL)
		holder.Signal(syscall.SIGSTOP)
		waiter.awaitHeld()
		holder.Signal(syscall.SIGCONT)
		holder.awaitExit(1, "lost:")
		checkHandOff(t, holder, waiter)
	})
}

func TestFrozenAgent(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder, waiter := f.holderAndWaiter(shortTTL)
		f.agent.Pause()
		f.start(f.agent.Socket, shortTTL, "--timeout", "1").awaitExit(1, "not acquired: timed out")
		holder.awaitExit(1, "lost:")
		checkHandOff(t, holder, waiter)
	})
}

func TestRestartedAgent(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder, waiter := f.holderAndWaiter(shortTTL)
		queued := f.start(f.agent.Socket, longTTL) // only the stream's end can stop this one
		f.awaitWaiters(2)
		f.agent.Restart(t)
		holder.awaitExit(1, "lost:")
		queued.awaitExit(1, "not acquired:")
		checkHandOff(t, holder, waiter)
	})
}

func TestForceRelease(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder, waiter := f.holderAndWaiter(longTTL)
		f.admin("force-release", lockName)
		holder.awaitExit(1, "lost:")
		checkHandOff(t, holder, waiter)
	})
}

// A client that overlooks the revocation extends its deadline with the session's later leases. The
// frozen agent then cannot tell it that the lock is gone.
func TestForceReleaseAndThenFrozenAgent(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder, waiter := f.holderAndWaiter(shortTTL)
		f.admin("force-release", lockName)
		time.Sleep(shortTTL / 2)
		f.agent.Pause()
		holder.awaitExit(1, "lost:")
		checkHandOff(t, holder, waiter)
	})
}

func TestWaitThatIsGivenUpDelaysNobody(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder := f.start(f.agent.Socket, longTTL)
		holder.awaitHeld()
		f.start(f.proxy(), longTTL, "--timeout", "1").awaitExit(1, "not acquired: timed out")
		f.awaitWaiters(0)
		waiter := f.start(f.voter.Socket, longTTL)
		f.awaitWaiters(1)
		holder.Kill()
		checkHandOff(t, holder, waiter)
	})
}

func TestFinishedWorkReleasesTheLock(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder := f.start(f.proxy(), longTTL, "--work", "0.1")
		holder.awaitExit(0, "done")
		checkHandOff(t, holder, f.start(f.voter.Socket, longTTL))
	})
}
