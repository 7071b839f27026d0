package contract

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The key phrases of the warnings.
const (
	graceEnded   = "did not return within the grace"
	unreleased   = "was not released within the grace"
	revoked      = "revoked"
	maximumTime  = "maximum time"
	lost         = "lost"
	overdue      = "has not returned"
	stillWaiting = "still waiting"
	leftElection = "left the election"
	shortTerms   = "returns at once"
)

var phrases = []string{graceEnded, unreleased, revoked, maximumTime, lost, overdue, stillWaiting, leftElection, shortTerms}

const (
	defaultGrace = 5 * time.Second
	overdueAfter = 10 * time.Second
	waitingAfter = 5 * time.Second
	// short is a TTL or maximum time that a scenario waits out. A busy host does not cause its end.
	short = 6 * time.Second
)

// row is a row of the contract in docs/work.md.
type row struct{ event, warning string }

var (
	stopRow    = row{"the caller stops it", ""}
	resignRow  = row{"the leader resigns", graceEnded}
	releaseRow = row{"its handle is released", ""}
	revokeRow  = row{"an administrator revokes it", revoked}
	closeRow   = row{"the client is closed", graceEnded}
	maximumRow = row{"the maximum time ends", maximumTime}
	leaseRow   = row{"the lease ends", lost}
	overdueRow = row{"the work goes on for 10 s after it was told", overdue}
	waitingRow = row{"there is no agent or quorum for 5 s", stillWaiting}
	errorRow   = row{"an error ends an election", leftElection}
	shortRow   = row{"the work returns within 100 ms, three terms in a row", shortTerms}
)

type scenario struct {
	name  string
	row   row             // empty for what the page says outside its table
	only  func(kind) bool // nil for all kinds
	story func(*trial)
}

// isFor reports whether the scenario applies. Those named handle/ are for the kinds that are not managed.
func (s scenario) isFor(k kind) bool {
	return strings.HasPrefix(s.name, "handle/") == (k.holds != managed) && (s.only == nil || s.only(k))
}

func with(command string) func(kind) bool { return func(k kind) bool { return k.has(command) } }

func loops(k kind) bool { return k.loop }

func takesTTL(k kind) bool { return !k.ownTTL }

// calm has no time that could end.
var calm = times{ttl: never, grace: never}

var scenarios = []scenario{
	{"return", row{}, nil, func(t *trial) {
		t.startWork(calm)
		if info, err := t.rivalClient.Get(t.Context(), lockName); err != nil || info.Token != t.token {
			t.Fatalf("the work has token %d, and the lock %+v: %v", t.token, info, err)
		}
		t.expectHeld("told")
		t.finishWork()
		t.expectFree()
		t.expectNextTerm()
		t.expectLog("")
	}},
	{"outage", row{}, func(k kind) bool { return k.deaf }, func(t *trial) {
		t.startWork(times{atMost: never})
		t.agent.Disconnect()
		time.Sleep(15 * time.Second)
		t.agent.Reconnect()
		t.expectHeld()
		t.finishWork()
		t.expectFree()
		t.expectLog("")
	}},

	{"stop", stopRow, with("stop"), func(t *trial) {
		t.startWork(times{ttl: never, grace: time.Millisecond}) // the grace does not apply
		t.send("stop")
		t.expectTold()
		t.expectHeld("ended")
		t.finishWork()
		t.expectFree()
		t.expect("ended")
		t.expectLog("")
	}},

	{"resign", resignRow, with("resign"), func(t *trial) {
		t.startWork(calm)
		t.send("resign")
		t.expectTold()
		t.expectHeld("done resign")
		t.finishWork()
		t.expectFree()
		t.expect("done resign")
		t.expectNextTerm()
		t.expectLog("")
	}},
	{"resign-past-the-grace", resignRow, with("resign"), func(t *trial) {
		t.startWork(times{ttl: never, grace: 2 * time.Second})
		sent := t.send("resign")
		t.expectTold()
		t.expect("timeout resign")
		t.expectSince(sent, 2*time.Second)
		t.expectKeptForWork()
		t.expectNextTerm()
		t.expectLog(graceEnded)
	}},
	{"resign-from-the-work", resignRow, with("resign"), func(t *trial) {
		t.startWork(calm)
		t.send("work resign")
		t.expect("done resign")
		t.expectTold()
		t.expectHeld()
		t.finishWork()
		t.expectFree()
		t.expectNextTerm()
		t.expectLog("")
	}},

	{"release", releaseRow, with("release"), func(t *trial) {
		t.startWork(calm)
		t.send("release")
		t.expectTold()
		t.expectFree()
		t.expect("done release")
		t.finishLateWork()
		t.expectLog("")
	}},

	{"revoke", revokeRow, nil, func(t *trial) {
		t.startWork(calm)
		t.revoke()
		t.expectTold()
		t.expectWarning(revoked)
		t.expectHeld()
		t.finishWork()
		t.expectFree()
		t.expectNextTerm()
		t.expectLog(revoked)
	}},
	{"revoke-past-the-deadline", revokeRow, takesTTL, func(t *trial) {
		t.startWork(times{ttl: short, grace: never})
		t.revoke()
		t.expectTold()
		t.expectFree()
		t.finishLateWork()
		t.expectLog(lost, revoked)
	}},

	{"close", closeRow, with("close"), func(t *trial) {
		t.startWork(calm)
		t.send("close")
		t.expectTold()
		t.expectHeld("done close")
		t.finishWork()
		t.expectFree()
		t.expect("done close")
		t.expect("ended")
		t.expectLog("")
	}},
	{"close-past-the-grace", closeRow, with("close"), func(t *trial) {
		t.startWork(times{ttl: never})
		sent := t.send("close")
		t.expectTold()
		t.expect("done close")
		t.expectSince(sent, defaultGrace)
		t.expectKeptForWork()
		t.expect("ended")
		t.expectLog(graceEnded, lost)
	}},
	{"close-from-the-work", closeRow, func(k kind) bool { return k.has("close") && !k.closeWaits }, func(t *trial) {
		t.startWork(calm)
		t.send("work close")
		t.expect("done close")
		t.expectTold()
		t.expectHeld()
		t.finishWork()
		t.expectFree()
		t.expect("ended")
		t.expectLog("")
	}},
	{"close-from-the-work-past-the-grace", closeRow, with("close"), func(t *trial) {
		t.startWork(times{ttl: never, grace: 2 * time.Second})
		sent := t.send("work close")
		t.expectWarning(graceEnded)
		t.expectSince(sent, 2*time.Second)
		t.expect("done close")
		t.expectTold()
		t.expectKeptForWork()
		t.expect("ended")
		t.expectLog(graceEnded, lost)
	}},
	{"close-renews-until-revoked", closeRow, with("close"), func(t *trial) {
		t.startWork(times{ttl: short, grace: time.Millisecond})
		t.send("close")
		t.expect("done close")
		time.Sleep(short)
		t.expectHeld()
		t.revoke()
		t.expectFree()
	}},
	{"close-and-revoke", closeRow, with("close"), func(t *trial) {
		t.startWork(times{ttl: never, grace: time.Millisecond})
		t.send("close")
		t.expect("done close")
		t.revoke()
		t.expectWarning(revoked)
		t.expectKeptForWork()
	}},
	{"close-until-the-maximum-time", closeRow, func(k kind) bool { return k.has("close") && k.has("maximum") }, func(t *trial) {
		t.startWork(times{ttl: never, grace: time.Millisecond, atMost: short})
		t.send("close")
		t.expect("done close")
		t.expectFree()
		t.expectSince(t.began, short)
	}},
	{"close-has-one-grace", closeRow, with("close"), func(t *trial) {
		t.startWork(times{ttl: never, grace: short})
		t.send("take other")
		t.expect("done take")
		sent := t.send("close")
		time.Sleep(short - moment)
		t.finishWork()
		returned := time.Now()
		t.expect("done close")
		t.expectSince(sent, short)
		if time.Since(returned) >= short {
			t.Error("close has waited a second grace for the other lock")
		}
		t.await("the other lock is free", func() bool {
			_, err := t.rivalClient.TryLock(t.Context(), "other")
			return err == nil
		})
	}},
	{"close-without-work", closeRow, func(k kind) bool { return k.has("close") && !k.tries }, func(t *trial) {
		t.startStandby(calm)
		t.send("close")
		t.expect("done close")
		t.expect("ended")
		t.expectLog("")
	}},

	{"maximum-time", maximumRow, with("maximum"), func(t *trial) {
		t.startWork(times{ttl: never, grace: never, atMost: short})
		t.expectFree()
		t.expectSince(t.began, short)
		t.expectTold()
		t.expectWarning(maximumTime)
		t.expectLog(maximumTime, lost)
		t.finishLateWork()
	}},
	{"extend", maximumRow, with("extend"), func(t *trial) {
		t.startWork(times{ttl: never, grace: never, atMost: short}, "work extend "+millis(never))
		t.expect("done extend")
		time.Sleep(short)
		t.expectHeld("told")
		sent := t.send("work extend 2000")
		t.expectFree()
		t.expectSince(sent, 2*time.Second)
		t.expectTold()
		t.expectLog(maximumTime, lost)
	}},

	{"lease", leaseRow, takesTTL, func(t *trial) {
		t.startWork(times{ttl: short, grace: never})
		t.agent.Disconnect()
		t.expectTold()
		t.expectWarning(lost)
		t.agent.Reconnect()
		t.expectFree()
		if !t.kind.oneSession {
			t.finishLateWork()
		}
		t.expectLog(lost, stillWaiting)
	}},
	{"taken-away", leaseRow, nil, func(t *trial) {
		t.startWork(calm)
		t.agent.LoseName(lockName)
		t.expectTold()
		t.expectWarning(lost)
		t.expectFree()
		t.finishLateWork()
		t.expectLog(lost, revoked)
	}},

	{"overdue", overdueRow, func(k kind) bool { return !k.deaf }, func(t *trial) {
		t.startWork(calm)
		before := time.Now()
		t.agent.LoseName(lockName)
		t.expectWarning(overdue)
		t.expectSince(before, overdueAfter)
		t.expectLog(overdue, lost, revoked)
	}},
	{"overdue-after-stop", overdueRow, with("stop"), func(t *trial) {
		t.startWork(times{ttl: never})
		sent := t.send("stop")
		t.expectWarning(overdue)
		t.expectSince(sent, overdueAfter)
		t.expectHeld()
		t.expectLog(overdue)
	}},

	{"no-agent", waitingRow, func(k kind) bool { return !k.tries && !k.oneSession }, func(t *trial) {
		t.startWorker(times{})
		t.expectWarning(stillWaiting)
		t.expectSince(t.began, waitingAfter)
		time.Sleep(waitingAfter)
		t.expectNo("ended")
		t.expectLog(stillWaiting)
	}},
	{"no-quorum", waitingRow, func(k kind) bool { return !k.tries }, func(t *trial) {
		t.startStandby(calm)
		time.Sleep(waitingAfter)
		t.expectLog("") // to wait for a holder is normal
		t.agent.Disconnect()
		t.expectWarning(stillWaiting)
		t.agent.Reconnect()
		must(t, t.rival.Load().Unlock(t.Context()))
		t.expectStart()
		t.expectLog(stillWaiting)
	}},

	{"work-fails", errorRow, loops, func(t *trial) {
		t.startWork(calm)
		t.send("work fail")
		t.expectFree()
		if err := t.expect("ended"); !strings.Contains(err, "broken step") {
			t.Errorf("the call ended with %q, and not with the work's error", err)
		}
		t.expectLog(leftElection)
	}},
	{"denied", errorRow, loops, func(t *trial) {
		policy := filepath.Join(t.TempDir(), "policy.yaml")
		must(t, os.WriteFile(policy, []byte("rules:\n- who: anyone\n  may: [read]\n"), 0o600))
		t.startAgent("--policy-file", policy)
		t.startWorker(calm)
		t.expect("ended")
		t.expectLog(leftElection)
	}},

	{"short-terms", shortRow, loops, func(t *trial) {
		t.startAgent()
		t.startWorker(calm)
		for range 100 { // on a busy host, not every term is short
			t.send("work return")
		}
		t.expectWarning(shortTerms)
		for range len(t.printed("start")) + 3 {
			t.expectStart()
		}
		t.expectLog(shortTerms)
	}},

	{"handle/close", row{}, nil, func(t *trial) {
		t.startWork(times{ttl: short, grace: never})
		t.send("close")
		t.expectTold()
		time.Sleep(short) // the lock needs renewals
		t.expectInvalid()
		t.expectHeld("done close")
		t.finishWork()
		t.expectFree()
		t.expect("done close")
		t.expectLog("")
	}},
	{"handle/close-past-the-grace", row{}, nil, func(t *trial) {
		t.startWork(times{ttl: never, grace: 2 * time.Second})
		t.expectAfterGrace(t.send("close"), 2*time.Second)
	}},
	{"handle/close-and-loss", row{}, nil, func(t *trial) {
		t.startWork(calm)
		t.send("close")
		t.expectHeld("done close")
		t.agent.LoseName(lockName)
		t.expect("done close")
	}},
	{"handle/close-from-the-holder", row{}, func(k kind) bool { return !k.closeWaits }, func(t *trial) {
		t.startWork(calm)
		t.send("work close")
		t.expect("done close")
		t.expectFree()
		t.expectInvalid()
		t.expectLog("")
	}},
	{"handle/close-from-an-unknown-holder", row{}, func(k kind) bool { return k.closeWaits }, func(t *trial) {
		t.startWork(times{ttl: never, grace: 2 * time.Second})
		t.expectAfterGrace(t.send("work close"), 2*time.Second)
	}},
}
