package contract

import (
	"context"
	"slices"
	"time"
)

// shortestTry is how long a try waits for an agent and a leader, however short its minimum time is.
const shortestTry = 5 * time.Second

// An outage starts the agents and the waiter, and returns the functions that begin and end it.
type outage func(*waitTrial) (begin, end func())

func cutOff(t *waitTrial) (begin, end func()) {
	t.startAlone()
	return t.agent.Disconnect, t.agent.Reconnect
}

func agentDown(t *waitTrial) (begin, end func()) {
	leader, local, _ := t.startVoters()
	t.connect(leader.Socket, local.Socket, short)
	return local.Kill, func() { local.Restart(t) }
}

// beginIn makes each client's first call during an outage, which then outlasts a lease.
func (t *waitTrial) beginIn(start outage) {
	begin, end := start(t)
	begin()
	t.send("return")
	t.call(t.calls.patient(), 0)
	time.Sleep(pastTheLease)
	t.expectCount("start", t.calls.patient(), 0)
	end()
	t.expectOutcome(t.calls.patient(), "ok")
}

// tryIn makes tries with a minimum time during an outage. They give up, although their callers would wait.
func (t *waitTrial) tryIn(start outage) {
	begin, end := start(t)
	begin()
	began, all := time.Now(), t.calls.periodic
	t.send("return")
	t.call(all, never)
	failing := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(t.allowed(name, "timeout"), "ok") })
	t.await("a try gives up", func() bool { return slices.ContainsFunc(all, t.hasEnded) || time.Since(began) > pastTheLease })
	t.expectSince(began, shortestTry)
	t.awaitEach(failing, "gives up", t.hasEnded)
	end()
	t.expectOutcome(all, "timeout")
}

// loseIn returns when an outage has cost each call its lock, and the caller has handled that.
// The loops handle it by themselves, and are waiting again.
func (t *waitTrial) loseIn(start outage) (end func()) {
	begin, end := start(t)
	all := t.calls.patient()
	t.call(all, 0)
	t.call(t.calls.loops, 0)
	t.awaitStarts(slices.Concat(all, t.calls.loops))
	begin()
	time.Sleep(pastTheLease)
	t.send("return")
	t.awaitEach(all, "ends", t.hasEnded)
	for _, name := range all {
		t.nextOutcome(name) // each kind of call reports a loss in its own way
	}
	return end
}

// retryIn is the usual retry loop: it calls again while the outage that has cost it the lock goes on.
func (t *waitTrial) retryIn(start outage) {
	end := t.loseIn(start)
	t.call(t.calls.patient(), 0)
	time.Sleep(moment)
	end()
	t.expectOutcome(slices.Concat(t.calls.patient(), t.calls.loops), "ok")
}

// retryAfter calls again as the outage ends, so a client may not know yet that its session has ended.
func (t *waitTrial) retryAfter(start outage) {
	end := t.loseIn(start)
	end()
	t.call(t.calls.patient(), 0)
	t.expectOutcome(slices.Concat(t.calls.patient(), t.calls.loops), "ok")
}

// endJobsIn lets the jobs end during an outage, which lasts until their calls have returned.
// The rival must then get their locks, long before the leases end.
func (t *waitTrial) endJobsIn(start outage) {
	begin, end := start(t)
	jobs := t.calls.jobs
	t.call(jobs, 0)
	t.awaitStarts(jobs)
	begin()
	t.send("return")
	t.awaitEach(jobs, "ends", t.hasEnded)
	end()
	for _, name := range jobs {
		got := t.nextOutcome(name)
		ctx, cancel := context.WithTimeout(t.Context(), patience/3)
		if _, err := t.rivalClient.Lock(ctx, name); err != nil {
			t.Log(err)
			got = "still taken"
		}
		cancel()
		t.expectCell(name, got, "ok")
	}
}
