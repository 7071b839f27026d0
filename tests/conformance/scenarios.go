package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

// A duty is numbered as in docs/protocol.md.
type duty int

const (
	noDuty duty = iota
	dutyIDs
	dutyPing
	dutyDeadline
	dutyLost
	dutyRevoked
	dutyResume
	dutyToken
	dutyGone
	dutyHangUp
	dutyFork
)

func (d duty) String() string {
	if d == noDuty {
		return "basic use"
	}
	return fmt.Sprint("duty ", int(d))
}

type scenario struct {
	name       string
	ttl        time.Duration
	story      func(*trial)
	first      bool
	killsAgent bool
}

var scenarios = []scenario{
	{name: "first lock", ttl: longTTL, story: firstLock, first: true},
	{name: "lost welcome", ttl: longTTL, story: lostWelcome},
	{name: "pings", ttl: shortTTL, story: pings},
	{name: "pause", ttl: shortTTL, story: pause},
	{name: "late renewal", ttl: shortTTL, story: lateRenewal},
	{name: "late grant", ttl: shortTTL, story: lateGrant},
	{name: "revocation", ttl: shortTTL, story: revocation},
	{name: "broken connection", ttl: longTTL, story: brokenConnection},
	{name: "lost unlock", ttl: longTTL, story: lostUnlock},
	{name: "minimum time", ttl: longTTL, story: minimumTime},
	{name: "abandoned wait", ttl: longTTL, story: abandonedWait},
	{name: "lost request", ttl: longTTL, story: lostRequest},
	{name: "gone", ttl: longTTL, story: gone},
	{name: "bye", ttl: longTTL, story: bye},
	{name: "silent agent", ttl: shortTTL, story: silentAgent},
	{name: "close", ttl: longTTL, story: closeSession},
	{name: "unused grant", ttl: longTTL, story: unusedGrant},
	{name: "try", ttl: longTTL, story: try},
	{name: "shared", ttl: longTTL, story: shared},
	{name: "permits", ttl: longTTL, story: permits},
	{name: "asked", ttl: longTTL, story: asked},
	{name: "busy application, full pool", ttl: shortTTL, story: fullPool},
	{name: "busy application, CPU time", ttl: longTTL, story: quiet},
	{name: "fork", ttl: longTTL, story: fork},
	{name: "agent restart", ttl: longTTL, story: func(t *trial) { outage(t, t.agent) }, killsAgent: true},
	{name: "leader failure", ttl: longTTL, story: func(t *trial) { outage(t, t.leader) }, killsAgent: true},
}

func firstLock(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
}

func lostWelcome(t *trial) {
	t.proxy.stall("welcome")
	t.startOpen(t.proxy.socket)
	first := t.message(noDuty, "the client does not say hello", "hello")
	t.message(noDuty, "the agent does not accept the client's hello", "welcome")
	t.proxy.cut()
	second := t.message(dutyIDs, "the client does not try again when its first welcome is lost", "hello")
	if second.ID != 1 || second.Key == first.Key {
		t.fail(dutyIDs, "before the first welcome, each hello needs id 1 and a new key")
	}
	t.answer(dutyIDs, "the client opened no session", "ok")
}

func pings(t *trial) {
	deliver := t.proxy.stall("welcome")
	t.startOpen(t.proxy.socket)
	t.message(noDuty, "the client does not say hello", "hello")
	t.message(dutyPing, "the client does not ping while it waits for welcome", "ping")
	deliver()
	t.answer(noDuty, "the client opened no session", "ok")
	t.lock(t.name, 0)
	before := len(t.proxy.seen("ping"))
	sleep.For(t.ctx, t.ttl*4/3)
	if n := len(t.proxy.seen("ping")) - before; n < 8 { // of 12, so that timers may be late
		t.fail(dutyPing, "the client sent %d pings in %v, want one every %v", n, t.ttl*4/3, (t.ttl / 9).Round(time.Millisecond))
	}
	if !t.valid(t.name) {
		t.fail(dutyDeadline, "the client lost a lock although the agent moved its deadline")
	}
}

// pause stops the client until its lock has another holder. Only the clock can tell it that.
func pause(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
	t.proxy.stall("gone")
	t.proxy.stall("bye")
	t.driver.Signal(syscall.SIGSTOP)
	t.rivalLocks(t.name)
	t.driver.send("check", t.name)
	t.driver.Signal(syscall.SIGCONT)
	t.wantLost(t.checked(), dutyDeadline, "after a pause, when it has another holder")
}

// lateRenewal lets the client read a later deadline just after the old one has passed. The
// client is stopped at that moment, so that no timer of its own notices first.
func lateRenewal(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
	deliver := t.proxy.stall("valid")
	var until float64
	t.await(dutyPing, "the client does not ping", func() bool {
		for _, m := range t.proxy.seen("valid") {
			if m.heldBack {
				return true
			}
			until = max(until, m.Until)
		}
		return false
	})
	// The hello was read after it was sent, so this is not before the client's deadline.
	hello := t.proxy.seen("hello")[0]
	deadline := hello.read.Add(time.Duration((until - hello.Now) * float64(time.Millisecond)))
	sleep.For(t.ctx, min(t.ttl, time.Until(deadline)-t.ttl/9))
	t.driver.Signal(syscall.SIGSTOP)
	sleep.For(t.ctx, min(t.ttl, time.Until(deadline)+t.ttl/50))
	deliver()
	sleep.For(t.ctx, t.ttl/50)
	t.driver.Signal(syscall.SIGCONT)
	sleep.For(t.ctx, t.ttl/9)
	t.wantLost(t.valid(t.name), dutyLost, "although its deadline passed before the next valid came")
	t.message(dutyLost, "the client does not unlock a lock whose deadline has passed", "unlock")
}

// lateGrant lets the client read held after its deadline.
func lateGrant(t *trial) {
	t.open(t.proxy.socket)
	deliver := t.proxy.stall("held")
	t.startLock(t.name, 0)
	late := t.message(noDuty, "the client did not get a free lock", "held")
	sleep.For(t.ctx, t.ttl)
	deliver()
	answer := t.answer(dutyLost, "the client does not ask again after a late grant", "held")
	// On a new connection, the same grant may have come in time.
	if answer == fmt.Sprint("held ", late.Token) && len(t.proxy.seen("hello")) == 1 {
		t.fail(dutyLost, "the application got a lock whose held came after the deadline")
	}
}

func revocation(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
	t.proxy.stall("gone")
	t.call(func(ctx context.Context) error {
		_, err := t.agent.Client.ForceRelease(ctx, t.name, "conformance test")
		return err
	})
	t.rivalLocks(t.name)
	t.wantLost(t.valid(t.name), dutyRevoked, "that was revoked, and has another holder")
}

func brokenConnection(t *trial) {
	t.open(t.proxy.socket)
	token := t.lock(t.name, 0)
	t.proxy.inject(t.proxy.connection().client, `{"op":"unknown","id":1,"unknown":[{"a":null}]}`)
	until := t.message(noDuty, "the agent sent no deadline", "valid").Until
	other := t.waitBehindRival(t.name + "-other")
	hello := t.reconnect()
	if !slices.ContainsFunc(hello.Locks, func(l message) bool { return l.Token == token }) {
		t.fail(dutyToken, "hello does not list the token %d of a held lock", token)
	}
	if hello.Until < until-1 { // a client may round
		t.fail(dutyResume, "hello has until %.0f, but the client's deadline is at least %.0f", hello.Until, until)
	}
	t.call(other.Unlock)
	t.answer(dutyResume, "a wait did not survive a break", "held")
	if !t.valid(t.name) {
		t.fail(dutyResume, "a lock did not survive a break")
	}
}

func lostUnlock(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
	t.proxy.stall("unlock")
	t.driver.send("unlock", t.name)
	t.message(noDuty, "the client does not unlock", "unlock")
	t.reconnect()
	t.message(dutyResume, "the client does not repeat an unlock after a break", "unlock")
	t.answer(dutyResume, "unlock failed after a break", "ok")
}

func minimumTime(t *trial) {
	t.open(t.proxy.socket)
	token := t.lock(t.name, time.Hour)
	t.driver.send("unlock", t.name)
	if t.message(noDuty, "the client does not unlock", "unlock").Token != token {
		t.fail(dutyToken, "unlock lacks the token %d, so the lock loses its minimum time", token)
	}
	t.message(noDuty, "the agent does not accept the client's unlock", "gone")
	if t.info(t.name).Kept == 0 {
		t.fail(noDuty, "the lock is not kept for its minimum time")
	}
}

// abandonedWait lets a grant cross the unlock of a wait that has timed out.
func abandonedWait(t *trial) {
	t.open(t.proxy.socket)
	deliver := t.proxy.stall("held")
	t.proxy.stall("unlock")
	t.driver.send("lock", t.name, time.Second.Milliseconds(), time.Hour.Milliseconds())
	t.message(noDuty, "the client did not get a free lock", "held")
	t.message(dutyToken, "the client does not unlock a wait that has timed out", "unlock")
	deliver()
	sleep.For(t.ctx, time.Second) // the client reads held, and nothing shows that
	listed := t.reconnect().Locks[0]
	if listed.Token != 0 || t.message(dutyResume, "the client does not repeat an unlock after a break", "unlock").Token != 0 {
		t.fail(dutyToken, "the client sends a token that the application never got, so an unused lock is kept for its minimum time")
	}
	t.answer(dutyToken, "a wait that timed out did not fail", "failed")
	t.rivalLocks(t.name)
}

func lostRequest(t *trial) {
	t.open(t.proxy.socket)
	t.proxy.stall("lock")
	t.startLock(t.name, 0)
	t.message(noDuty, "the client does not ask for a lock", "lock")
	hello := t.reconnect()
	if again := t.message(dutyGone, "the client does not ask again after gone AGAIN", "lock"); again.ID <= hello.ID {
		t.fail(dutyGone, "the client asked again with id %d, which is not new", again.ID)
	}
	t.answer(dutyGone, "the client did not get a lock after gone AGAIN", "held")
}

func gone(t *trial) {
	t.open(t.proxy.socket)
	token := t.lock(t.name, 0)
	t.proxy.inject(t.proxy.connection().agent, fmt.Sprintf(`{"op":"unlock","id":%d,"token":%d}`, t.proxy.seen("held")[0].ID, token))
	t.await(dutyGone, "the client calls a lock valid after gone", func() bool { return !t.valid(t.name) })
	t.startLock(strings.Repeat("x", 513), 0)
	t.answer(dutyGone, "a request with too long a name did not fail", "failed")
}

func bye(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
	t.proxy.inject(t.proxy.connection().agent, "{")
	t.await(dutyGone, "the client calls a lock valid after bye", func() bool { return !t.valid(t.name) })
}

// silentAgent tempts the client to give up its connection.
func silentAgent(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
	t.proxy.stall("valid")
	c := t.proxy.connection()
	t.await(dutyDeadline, "the client calls a lock valid after its deadline", func() bool {
		hungUp := c.ctx.Err() != nil
		valid := t.valid(t.name)
		if hungUp && valid {
			t.fail(dutyHangUp, "the client calls a lock valid after it has hung up")
		}
		return !valid
	})
}

func closeSession(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
	deliver := t.proxy.stall("bye")
	t.driver.send("close")
	t.driver.send("check", t.name)
	t.message(noDuty, "the client does not send close", "close")
	sleep.For(t.ctx, time.Second) // only a client that waits for bye has not answered by now
	deliver()
	t.answer(noDuty, "close failed", "ok")
	t.wantLost(t.checked(), dutyHangUp, "after it has sent close")
}

func fork(t *trial) {
	t.open(t.proxy.socket)
	t.lock(t.name, 0)
	parent := t.proxy.connection()
	t.driver.send("fork")
	if t.answer(dutyFork, "fork failed", "ok", "unsupported") == "unsupported" {
		t.skipped = "the driver cannot fork"
		return
	}
	t.wantLost(t.valid(t.name), dutyFork, "that belongs to its parent")
	t.startOpen(t.agent.Socket)
	t.answer(dutyFork, "the child opened no session", "ok")
	t.startLock(t.name+"-child", 0)
	t.answer(dutyFork, "the child did not get a free lock", "held")
	if parent.ctx.Err() != nil || len(t.proxy.seen("hello", "unlock", "close")) > 1 {
		t.fail(dutyFork, "the child used or shut down its parent's connection")
	}
	t.must(parent.killClient())
	t.await(dutyFork, "the child keeps its dead parent's connection open", func() bool { return parent.ctx.Err() != nil })
}

// outage kills an agent while the client holds one lock and waits for another. There is no
// proxy, so the agent has to recognize the client's own process.
func outage(t *trial, victim *agent) {
	t.open(t.agent.Socket)
	token := t.lock(t.name, 0)
	other := t.waitBehindRival(t.name + "-other")
	victim.Kill()
	sleep.For(t.ctx, time.Second) // the client finds no agent, or no leader
	t.must(victim.Start(t.ctx))
	t.call(other.Unlock)
	t.answer(dutyResume, "a wait did not survive", "held")
	if !t.valid(t.name) || t.info(t.name).Token != token {
		t.fail(dutyResume, "a lock did not survive")
	}
}
