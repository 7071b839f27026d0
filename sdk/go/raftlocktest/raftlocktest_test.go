package raftlocktest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/internal/reused"
	"github.com/raftlock/raftlock/sdk/go/raftlocktest"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	bin, err := os.MkdirTemp("", "raftlocktest")
	if err == nil {
		defer func() { _ = os.RemoveAll(bin) }()
		err = devagent.Programs("../../..", bin)
	}
	if err != nil || os.Setenv("RAFTLOCK_SIDECAR", filepath.Join(bin, "raftlock-sidecar")) != nil {
		panic(err)
	}
	m.Run()
}

func TestLoseTakesTheLockFromAllHoldersDuringAnOutage(t *testing.T) {
	agent := raftlocktest.Start(t)
	first, second := agent.Hold("a", raftlock.WithPermits(2)), agent.Hold("a", raftlock.WithPermits(2))
	other := agent.Hold("b")
	agent.Disconnect()
	agent.Lose(first)
	<-second.Lost()
	if first.Valid() || !other.Valid() {
		t.Errorf("the lost lock is valid: %v; the other one: %v", first.Valid(), other.Valid())
	}
	agent.Reconnect()
	next := agent.Hold("a")
	agent.Lose(first)
	expect(t, next.Unlock(t.Context()), nil)
}

// The request reaches the leader after its caller has given up, and must not start the minimum time.
func TestRequestThatWasHeldBackLeavesNothing(t *testing.T) {
	agent := raftlocktest.Start(t)
	client := agent.Client()
	_, err := client.Lock(t.Context(), "opens the session")
	expect(t, err, nil)
	agent.Disconnect()
	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	expect(t, report(short, client, noWork), context.DeadlineExceeded)
	agent.Reconnect()
	expect(t, report(t.Context(), client, noWork), nil)
}

// The holder's lease ends at the leader long before the waiter gives up.
func TestNobodyIsGrantedALockDuringAnOutage(t *testing.T) {
	agent := raftlocktest.Start(t)
	holder, waiter := agent.Client(raftlock.WithTTL(4*time.Second)), agent.Client()
	_, err := holder.Lock(t.Context(), "a")
	expect(t, err, nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	granted := make(chan error, 1)
	go func() { _, err := waiter.Lock(ctx, "a"); granted <- err }()
	for info := (raftlock.LockInfo{}); info.Waiters == 0 && len(granted) == 0; expect(t, err, nil) {
		info, err = holder.Get(ctx, "a")
	}
	agent.Disconnect()
	for info := (raftlock.LockInfo{Waiters: 1}); info.Waiters > 0; expect(t, err, nil) {
		info, err = waiter.Get(ctx, "a", raftlock.Stale())
	}
	cancel()
	expect(t, <-granted, context.Canceled)
}

func TestExpireEndsEverySession(t *testing.T) {
	agent := raftlocktest.Start(t)
	client := agent.Client()
	session, err := client.Session(t.Context(), raftlock.WithTTL(time.Minute))
	expect(t, err, nil)
	lock, err := session.Lock(t.Context(), "a")
	expect(t, err, nil)
	_, err = client.Acquire(t.Context(), raftlock.PlainAcquire{Lock: "plain", Owner: "me", TTL: time.Minute})
	expect(t, err, nil)
	agent.Expire()
	agent.Hold("a")
	agent.Hold("plain")
	<-lock.Lost()
	_, err = session.TryLock(t.Context(), "b")
	expect(t, err, raftlock.ErrExpired)
}

func TestClientCanLockRightAfterExpire(t *testing.T) {
	agent := raftlocktest.Start(t)
	client := agent.Client()
	for range 20 {
		_, err := client.TryLock(t.Context(), "a")
		expect(t, err, nil)
		agent.Expire()
	}
}

func TestResetFreesEverythingAndKeepsSessions(t *testing.T) {
	agent := raftlocktest.Start(t)
	client := agent.Client()
	session, err := client.Session(t.Context())
	expect(t, err, nil)
	for i := range 150 { // more than one page
		_, err := session.Lock(t.Context(), fmt.Sprint(i), raftlock.WithHoldAtLeast(time.Hour))
		expect(t, err, nil)
	}
	expect(t, report(t.Context(), client, noWork), nil)
	waiter, err := client.Session(t.Context())
	expect(t, err, nil)
	waited := make(chan error)
	go func() { _, err := waiter.Lock(t.Context(), "7"); waited <- err }()
	for info := (raftlock.LockInfo{}); info.Waiters == 0; expect(t, err, nil) {
		info, err = client.Get(t.Context(), "7")
	}
	agent.Disconnect()
	agent.Reset()
	expect(t, <-waited, raftlock.ErrExpired)
	if page, err := client.List(t.Context(), raftlock.Filter{}); err != nil || len(page.Locks) > 0 {
		t.Errorf("%d locks are left: %v", len(page.Locks), err)
	}
	expect(t, session.Close(t.Context()), nil)
}

// failing records why a test fails.
type failing struct {
	testing.TB
	said string
}

func (f *failing) Errorf(format string, args ...any) { f.said += fmt.Sprintf(format, args...) }
func (f *failing) Fatalf(format string, args ...any) { f.Errorf(format, args...); runtime.Goexit() }

func TestMistakesAreExplained(t *testing.T) {
	for want, mistake := range map[string]func(testing.TB){
		"nobody holds the lock": func(t testing.TB) { raftlocktest.Start(t).LoseName("free") },
		"unknown flag":          func(t testing.TB) { raftlocktest.Start(t, "--nonsense") },
		"RAFTLOCK_SIDECAR":      func(t testing.TB) { t.Setenv("RAFTLOCK_SIDECAR", "./missing"); raftlocktest.Start(t) },
		"is nil":                func(t testing.TB) { raftlocktest.Start(t).Lose(nil) },
		"released": func(t testing.TB) {
			agent := raftlocktest.Start(t)
			lock := agent.Hold("a")
			_ = lock.Unlock(t.Context())
			agent.Lose(lock)
		},
	} {
		expectFailure(t, want, want, mistake)
	}
}

func TestFlagsAreCopied(t *testing.T) {
	expectFailure(t, "command line", "--test --nonsense", func(t testing.TB) {
		var m reused.Memory
		defer m.Overwrite() // before the cleanup, which reports the command line
		raftlocktest.Start(t, m.String("--nonsense"))
	})
}

func TestAgentThatHangsFailsTheTest(t *testing.T) {
	raftlocktest.SetPatience(t, 200*time.Millisecond)
	const killed = "did not answer within 200ms"
	const started = `echo '{"socket": "/nonexistent"}'; `
	for name, c := range map[string]struct {
		script, want string
		use          func(*raftlocktest.Agent)
	}{
		"start":   {"", killed, func(*raftlocktest.Agent) {}},
		"command": {started, killed, (*raftlocktest.Agent).Expire},
		"hold":    {started, "raftlocktest: ", func(a *raftlocktest.Agent) { a.Hold("a") }},
		"end":     {started, killed, func(*raftlocktest.Agent) {}},
	} {
		program := filepath.Join(t.TempDir(), "hangs")
		expect(t, os.WriteFile(program, []byte("#!/bin/sh\n"+c.script+"exec sleep 3600\n"), 0o700), nil)
		t.Setenv("RAFTLOCK_SIDECAR", program)
		expectFailure(t, name, c.want, func(t testing.TB) { c.use(raftlocktest.Start(t)) })
	}
}

func expectFailure(t *testing.T, name, want string, test func(testing.TB)) {
	t.Helper()
	f, done := &failing{}, make(chan struct{})
	t.Run(name, func(t *testing.T) {
		f.TB = t
		go func() { defer close(done); test(f) }()
		<-done
	})
	if !strings.Contains(f.said, want) {
		t.Errorf("%s: it says %q, and not %q", name, f.said, want)
	}
}

func TestWaitThatIsGivenUpNamesTheHolder(t *testing.T) {
	client := raftlocktest.Start(t).Client()
	held, err := client.Acquire(t.Context(), raftlock.PlainAcquire{Lock: "a", Owner: "backup", TTL: 10 * time.Minute})
	expect(t, err, nil)
	// On a busy machine, a short wait can end before the request is in the queue.
	for wait := 50 * time.Millisecond; wait < time.Minute && !strings.Contains(fmt.Sprint(err), "holds it"); wait *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		_, err = client.Lock(ctx, "a")
		cancel()
	}
	expect(t, err, context.DeadlineExceeded)
	expect(t, err, raftlock.ErrCancelled)
	if want := fmt.Sprintf(`somebody else holds it ("backup" with token %d in exclusive mode, when the wait began)`, held.Token); !strings.Contains(err.Error(), want) {
		t.Errorf("got %q, want %q in it", err, want)
	}
}
