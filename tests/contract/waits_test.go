package contract

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// calls are the kinds of lock calls that a waiter has. Each takes the lock of its own name.
type calls struct {
	waits     []string // they take a limit
	unlimited []string // they take none
	tries     []string // they do not wait for a holder
	fragile   []string // they wait in their own session or under an outer lock, so the end of a lease may end them
	lasting   []string // they wait under an outer lock, with a lease that outlasts every fault
	loops     []string // they take their lock again, with the same object, when they have lost it
	jobs      []string // they run a scheduled job, whose lease outlasts every fault
	periodic  []string // they try with a minimum time, which is the waiter's TTL

	steadfast []string // those of the above that wait for the end of a drain
	direct    []string // those of the above that pass a priority and metadata, and get the client's own error

	group string   // names the subtests, if a client has several groups of calls
	only  []string // their scenarios; nil for all
}

// patient returns the calls that must outlast every fault.
func (c calls) patient() []string { return slices.Concat(c.waits, c.unlimited) }

// expiring returns the calls that wait with the waiter's TTL.
func (c calls) expiring() []string { return slices.Concat(c.patient(), c.fragile) }

func (c calls) waiting() []string { return slices.Concat(c.expiring(), c.lasting) }

// takePart reports whether a scenario applies to these calls.
func (c calls) takePart(scenario string) bool {
	if slices.Contains(jobEnds, scenario) {
		return len(c.jobs) > 0
	}
	if slices.Contains(lateTries, scenario) {
		return len(c.periodic) > 0
	}
	return c.only == nil || slices.Contains(c.only, scenario)
}

// A waitTrial is one scenario for all calls of one waiter. The rival holds their locks.
type waitTrial struct {
	*trial
	scenario string
	calls    calls
	table    table
	held     []*raftlock.Lock
}

var waitScenarios = map[string]func(*waitTrial){
	"restart": func(t *waitTrial) { t.restart(syscall.SIGTERM) },
	"crash":   func(t *waitTrial) { t.restart(syscall.SIGKILL) },
	"failover": func(t *waitTrial) {
		leader, local, _ := t.startVoters()
		t.connect(local.Socket, local.Socket, never)
		t.keepsItsPlace(leader.Kill)
	},

	"agent-down":    func(t *waitTrial) { t.agentAway(syscall.SIGKILL) },
	"agent-stopped": func(t *waitTrial) { t.agentAway(syscall.SIGTERM) },
	"cut-off": func(t *waitTrial) {
		t.startAlone()
		t.queue(t.calls.waiting())
		t.agent.Disconnect()
		time.Sleep(pastAllLeases)
		t.agent.Reconnect()
		t.expectQueuedAgain(t.calls.waiting())
	},
	// The sessions may last, because no leader runs that could end them.
	"no-quorum": func(t *waitTrial) {
		leader, local, third := t.startVoters()
		t.connect(local.Socket, local.Socket, short)
		t.queue(t.calls.patient())
		leader.Pause()
		third.Pause()
		time.Sleep(pastTheLease)
		leader.Resume()
		third.Resume()
		t.release()
		t.expectOutcome(t.calls.patient(), "ok")
	},
	"pause": func(t *waitTrial) {
		t.startAlone()
		t.queue(t.calls.waiting())
		t.pause()
		time.Sleep(pastAllLeases)
		t.worker.Signal(syscall.SIGCONT)
		t.expectQueuedAgain(t.calls.waiting())
	},
	"grant-in-a-pause": func(t *waitTrial) {
		t.startAlone()
		t.queue(t.calls.expiring())
		t.pause()
		t.release()
		time.Sleep(pastAllLeases)
		t.hold(t.calls.expiring()) // the grants have expired
		t.worker.Signal(syscall.SIGCONT)
		t.expectQueuedAgain(t.calls.expiring())
	},
	"idle-in-a-pause": func(t *waitTrial) {
		t.startAlone()
		all := slices.Concat(t.calls.patient(), t.calls.tries)
		t.send("return")
		t.call(all, 0)
		t.expectOutcome(all, "ok")
		t.pause()
		t.agent.Disconnect() // so that the calls come before the clients hear of their sessions' end
		time.Sleep(pastTheLease)
		t.call(all, 0)
		t.worker.Signal(syscall.SIGCONT)
		time.Sleep(moment)
		t.agent.Reconnect()
		t.expectOutcome(all, "ok")
	},

	"begin-cut-off":    func(t *waitTrial) { t.beginIn(cutOff) },
	"begin-agent-down": func(t *waitTrial) { t.beginIn(agentDown) },
	"retry-cut-off":    func(t *waitTrial) { t.retryIn(cutOff) },
	"retry-agent-down": func(t *waitTrial) { t.retryIn(agentDown) },
	"retry-afterwards": func(t *waitTrial) { t.retryAfter(cutOff) },

	"job-ends-cut-off":    func(t *waitTrial) { t.endJobsIn(cutOff) },
	"job-ends-agent-down": func(t *waitTrial) { t.endJobsIn(agentDown) },

	"try-cut-off":    func(t *waitTrial) { t.tryIn(cutOff) },
	"try-agent-down": func(t *waitTrial) { t.tryIn(agentDown) },

	"drain":    (*waitTrial).drain,
	"timeouts": (*waitTrial).timeOut,
	// A limit that began again with each session would never end.
	"limit": func(t *waitTrial) {
		t.startAlone()
		t.hold(t.calls.waits, raftlock.WithHoldAtLeast(never)) // that outlasts the rival's session
		began := time.Now()
		t.call(t.calls.waits, short)
		for !t.allEnded(t.calls.waits) && time.Since(began) < patience {
			t.agent.Expire()
			time.Sleep(short / 6)
		}
		t.expectSince(began, short)
		t.expectCount("ended", t.calls.waits, 1)
		t.expectOutcome(t.calls.waits, "timeout")
	},
	"work-has-begun": func(t *waitTrial) {
		t.startAlone()
		all := slices.Concat(t.calls.patient(), t.calls.tries)
		t.call(all, 0)
		t.awaitStarts(all)
		t.agent.Expire()
		t.send("return")
		t.awaitEach(all, "ends", t.hasEnded)
		time.Sleep(moment)
		t.expectCount("start", all, 1)
	},
}

// pastTheLease is how long a process is out of reach until its short lease has ended.
const pastTheLease = short * 3 / 2

// pastAllLeases also outlasts the lease of a scheduled job, whose TTL is at least 10 s.
const pastAllLeases = 11 * time.Second

// startAlone starts one agent, and a waiter with a short TTL.
func (t *waitTrial) startAlone() {
	t.startAgent()
	t.spawn(t.agent.Socket, millis(short))
}

func (t *waitTrial) startVoters() (leader, local, third *devagent.Member) {
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 3})
	at := slices.Index(c.Hosts, c.Leader(t))
	return c.Hosts[at], c.Hosts[(at+1)%3], c.Hosts[(at+2)%3]
}

// connect starts the rival and the waiter, each with its socket.
func (t *waitTrial) connect(rival, waiter string, ttl time.Duration) {
	var err error
	t.rivalClient, err = raftlock.NewClient(raftlock.WithSocket(rival), raftlock.WithTTL(never), raftlock.WithProgramName("rival"),
		raftlock.WithLogger(slog.New(slog.DiscardHandler)))
	must(t, err)
	t.Cleanup(func() { _ = t.rivalClient.Close() })
	t.spawn(waiter, millis(ttl))
}

// pause returns when all threads of the waiter have stopped.
func (t *waitTrial) pause() {
	t.worker.Signal(syscall.SIGSTOP)
	_, err := syscall.Wait4(t.worker.PID(), nil, syscall.WUNTRACED, nil)
	must(t, err)
}

func (t *waitTrial) restart(signal syscall.Signal) {
	agent := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Dev: true}).Hosts[0]
	t.connect(agent.Socket, agent.Socket, never)
	t.keepsItsPlace(func() {
		agent.Stop(signal)
		agent.Restart(t)
	})
}

// agentAway ends the waiter's agent for longer than the leases last. SIGTERM lets it answer the plain waits first.
func (t *waitTrial) agentAway(signal syscall.Signal) {
	leader, local, _ := t.startVoters()
	t.connect(leader.Socket, local.Socket, short)
	t.queue(t.calls.waiting())
	local.Stop(signal)
	time.Sleep(pastAllLeases)
	t.awaitWaiters(t.calls.expiring(), 0)
	local.Restart(t)
	t.expectQueuedAgain(t.calls.waiting())
}

// keepsItsPlace checks that after the fault, each call is served before a request that came later.
func (t *waitTrial) keepsItsPlace(fault func()) {
	all := t.calls.waiting()
	t.queue(all)
	for _, name := range all {
		var same []raftlock.LockOption
		if slices.Contains(t.calls.direct, name) {
			same = append(same, raftlock.WithPriority(waiterPriority))
		}
		go func() { _, _ = t.rivalClient.Lock(t.Context(), name, same...) }() // it never releases the lock
	}
	t.awaitWaiters(all, 2)
	fault()
	t.release()
	t.expectOutcome(all, "ok")
}

func (t *waitTrial) hold(names []string, opts ...raftlock.LockOption) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, name := range names {
		lock, err := t.rivalClient.Lock(ctx, name, opts...)
		must(t, err)
		t.held = append(t.held, lock)
	}
}

func (t *waitTrial) release() {
	must(t, raftlock.Locks(t.held).Unlock(t.Context()))
	t.held = nil
}

func (t *waitTrial) call(names []string, limit time.Duration) {
	for _, name := range names {
		t.send(name + " " + millis(limit))
	}
}

// queue returns when each call waits for the rival. Their work will return at once.
func (t *waitTrial) queue(names []string) {
	t.hold(names)
	t.send("return")
	t.call(names, 0)
	t.awaitWaiters(names, 1)
}

// expectQueuedAgain checks what follows the end of the waiter's sessions. A call waits for the rival again,
// unless the table says that it fails. It must then fail while the rival still holds its lock.
func (t *waitTrial) expectQueuedAgain(names []string) {
	t.awaitWaiters(names, 1)
	t.expectOptionsKept()
	failing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(t.allowed(name, "ok"), "ok") })
	if !devagent.Happens(patience/3, func() bool { return t.allEnded(failing) }) {
		t.Errorf("%q still wait, but must fail", slices.DeleteFunc(failing, t.hasEnded))
	}
	early := map[string]bool{}
	for _, name := range names {
		early[name] = len(t.printed("start "+name)) > 0
	}
	t.release()
	t.awaitEach(names, "ends", t.hasEnded)
	for _, name := range names {
		got, starts := t.nextOutcome(name), len(t.printed("start "+name))
		switch {
		case early[name]:
			got = "started beside the rival"
		case got == "ok" && starts != 1, got != "ok" && starts != 0:
			got = fmt.Sprintf("%s after %d starts", got, starts)
		}
		t.expectCell(name, got, "ok")
	}
}

// expectOptionsKept checks that the calls still wait with their priority and metadata.
func (t *waitTrial) expectOptionsKept() {
	t.Helper()
	t.awaitEach(t.calls.direct, "is in the queue", func(name string) bool {
		info, err := t.rivalClient.Get(t.Context(), name, raftlock.WithPeople())
		if err != nil || len(info.Queue) == 0 {
			return false
		}
		if w := info.Queue[0]; w.Priority != waiterPriority || w.Command != name {
			t.Errorf("%s waits with priority %d and command %q, want %d and its name", name, w.Priority, w.Command, waiterPriority)
		}
		return true
	})
}

func (t *waitTrial) hasEnded(name string) bool { return len(t.printed("ended "+name)) > t.seen[name] }

func (t *waitTrial) allEnded(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !t.hasEnded(name) })
}

// awaitEach does not wait for a call that has ended, so that expectOutcome can report all such calls.
func (t *waitTrial) awaitEach(names []string, what string, happened func(name string) bool) {
	t.Helper()
	for _, name := range names {
		t.await(name+" "+what, func() bool { return t.hasEnded(name) || happened(name) })
	}
}

func (t *waitTrial) awaitStarts(names []string) {
	t.Helper()
	t.awaitEach(names, "starts", func(name string) bool { return len(t.printed("start "+name)) > 0 })
}

func (t *waitTrial) awaitWaiters(names []string, want uint64) {
	t.Helper()
	t.awaitEach(names, fmt.Sprintf("has %d waiters", want), func(name string) bool {
		info, err := t.rivalClient.Get(t.Context(), name)
		return err == nil && info.Waiters == want
	})
}

// expectOutcome waits until the calls have ended with the usual outcome, or with the table's.
func (t *waitTrial) expectOutcome(names []string, usual string) {
	t.Helper()
	t.awaitEach(names, "ends", t.hasEnded)
	for _, name := range names {
		t.expectCell(name, t.nextOutcome(name), usual)
	}
}

func (t *waitTrial) nextOutcome(name string) string {
	t.seen[name]++
	return strings.TrimPrefix(t.printed("ended " + name)[t.seen[name]-1], "ended "+name+" ")
}

func (t *waitTrial) allowed(name, usual string) []string {
	return t.table.outcomes(t.program.release.Version, t.scenario, name, usual)
}

func (t *waitTrial) expectCell(name, got, usual string) {
	t.Helper()
	release, today := t.program.release.Version, t.table.outcomes("", t.scenario, name, usual)
	switch want := t.allowed(name, usual); {
	case slices.Contains(want, got):
		if !slices.Contains(today, got) {
			t.Logf("%s: %q in %s and %q today, as the table says", name, got, release, today)
		}
	case release != "" && slices.Equal(want, today):
		t.Errorf("%s: %q in %s and %q today, and the table gives no reason", name, got, release, today)
	default:
		t.Errorf("%s: %q, but the table says %q", name, got, want)
	}
}

func (t *waitTrial) expectCount(event string, names []string, want int) {
	t.Helper()
	for _, name := range names {
		if got := t.printed(event + " " + name); len(got) != want {
			t.Errorf("%s has printed %q %d times, want %d", name, event, len(got), want)
		}
	}
}
