package contract

import "time"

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

// loseIn returns when an outage has cost each call its lock, and the caller has handled that.
func (t *waitTrial) loseIn(start outage) (end func()) {
	begin, end := start(t)
	all := t.calls.patient()
	t.call(all, 0)
	t.awaitEach(all, "starts", func(name string) bool { return len(t.printed("start "+name)) > 0 })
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
	t.expectOutcome(t.calls.patient(), "ok")
}

// retryAfter calls again as the outage ends, so a client may not know yet that its session has ended.
func (t *waitTrial) retryAfter(start outage) {
	end := t.loseIn(start)
	end()
	t.call(t.calls.patient(), 0)
	t.expectOutcome(t.calls.patient(), "ok")
}
