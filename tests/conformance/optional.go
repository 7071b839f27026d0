package main

// These scenarios need the driver's optional commands.

import (
	"context"
	"fmt"
	"runtime"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// needs skips the scenario unless the driver knows the command. A driver that is older than the
// question may give any answer, or exit.
func (t *trial) needs(command string) {
	t.driver.send("knows", command)
	t.skipUnless("yes", command)
}

// skipUnless skips the scenario for lack of the command, unless the driver's next answer is want.
func (t *trial) skipUnless(want, command string) {
	ctx, cancel := context.WithTimeout(t.ctx, t.patience())
	defer cancel()
	if answer, _ := t.driver.answer(ctx); answer != want {
		t.skipped = fmt.Sprintf("the driver does not know the command %q", command)
		runtime.Goexit()
	}
}

// wantHeld checks that the driver's next answer is "held" with these numbers, and that the lock is valid.
func (t *trial) wantHeld(problem string, numbers func() string) {
	answer := t.answer(noDuty, problem, "held")
	if want := "held " + numbers(); answer != want {
		t.fail(noDuty, "the driver answered %q, want %q", answer, want)
	}
	if !t.valid(t.name) {
		t.fail(noDuty, "the client calls a lock lost that it has just got")
	}
}

// lastToken returns the token of the agent's last held message, as text.
func (t *trial) lastToken() string {
	t.message(noDuty, "the driver answered held, but the agent granted nothing", "held")
	grants := t.proxy.seen("held")
	return fmt.Sprint(grants[len(grants)-1].Token)
}

// unusedGrant closes the session while the grant of a lock with a minimum time is on its way.
func unusedGrant(t *trial) {
	t.needs("begin")
	t.open(t.proxy.socket)
	deliver := t.proxy.stall("held")
	defer deliver()
	t.driver.send("begin", t.name, time.Hour.Milliseconds())
	t.answer(noDuty, "begin failed", "ok")
	grant := t.message(noDuty, "the client did not get a free lock", "held")
	t.driver.send("close")
	t.await(noDuty, "the client does not react to close", func() bool { return len(t.proxy.seen("unlock", "close")) > 0 })
	if first := t.proxy.seen("unlock", "close")[0]; first.Op != "unlock" || first.ID != grant.ID || first.Token != 0 {
		t.fail(dutyToken, "the client does not cancel id %d before close, so an unused lock is kept for its minimum time", grant.ID)
	}
	t.rivalLocks(t.name)
}

func try(t *trial) {
	t.needs("try")
	t.open(t.proxy.socket)
	rivals := t.rivalLocks(t.name)
	t.driver.send("try", t.name)
	t.mustNotQueue("the client queues for a lock that it should only try")
	t.answer(noDuty, "a try of a held lock did not say so", "taken")
	t.call(rivals.Unlock)
	t.driver.send("try", t.name)
	t.wantHeld("a try did not get a free lock", t.lastToken)
}

func shared(t *trial) {
	t.needs("share")
	t.open(t.proxy.socket)
	t.call(func(ctx context.Context) error {
		_, err := t.rival.RLock(ctx, t.name)
		return err
	})
	t.driver.send("share", t.name, (2 * patience).Milliseconds())
	t.mustNotQueue("the client does not share a lock with another reader")
	t.wantHeld("the client did not get a shared lock", t.lastToken)
}

// permits lets the client take the last of two permits.
func permits(t *trial) {
	t.needs("permit")
	t.open(t.proxy.socket)
	t.call(func(ctx context.Context) error {
		_, err := t.rival.Lock(ctx, t.name, raftlock.WithPermits(2))
		return err
	})
	t.driver.send("permit", t.name, (2 * patience).Milliseconds(), 2)
	t.mustNotQueue("the client does not ask for one of two permits")
	t.wantHeld("the client did not get a free permit", func() string { return t.lastToken() + " 1" })
}

// mustNotQueue fails as soon as the agent queues the client's request, and not only at its timeout.
func (t *trial) mustNotQueue(problem string) {
	t.await(noDuty, "the client does not ask for a lock", func() bool { return len(t.proxy.seen("held", "waiting", "gone")) > 0 })
	if len(t.proxy.seen("waiting")) > 0 {
		t.fail(noDuty, "%s", problem)
	}
}

func asked(t *trial) {
	t.needs("asked")
	t.open(t.proxy.socket)
	token := t.lock(t.name, 0)
	wasAsked := func() bool {
		t.driver.send("asked", t.name)
		return t.answer(noDuty, "asked failed", "yes", "no") == "yes"
	}
	if wasAsked() {
		t.fail(noDuty, "the client says that somebody has asked for its lock, and nobody has")
	}
	t.call(func(ctx context.Context) error {
		_, err := t.agent.Client.AskRelease(ctx, t.name, "conformance test")
		return err
	})
	t.await(noDuty, "the client does not tell the application that somebody has asked for its lock", wasAsked)
	if !t.valid(t.name) || t.info(t.name).Token != token {
		t.fail(noDuty, "the client gave its lock up when it was asked: only the application may decide that")
	}
}
