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
	"github.com/raftlock/raftlock/tests/devagent"
)

// calls are the kinds of lock calls that a waiter has. Each takes the lock of its own name.
type calls struct {
	waits     []string // they take a limit
	unlimited []string // they take none
	tries     []string // they do not wait for a holder
	ending    []string // they wait, but fail when their session ends
}

// patient returns the calls that must outlast every fault.
func (c calls) patient() []string { return slices.Concat(c.waits, c.unlimited) }

func (c calls) waiting() []string { return slices.Concat(c.patient(), c.ending) }

// A waitTrial is one scenario for all calls of one waiter. The rival holds their locks.
type waitTrial struct {
	*trial
	calls calls
	held  []*raftlock.Lock
}

var waitScenarios = map[string]func(*waitTrial){
	"restart": func(t *waitTrial) { t.restart(syscall.SIGTERM) },
	"crash":   func(t *waitTrial) { t.restart(syscall.SIGKILL) },
	"failover": func(t *waitTrial) {
		leader, local, _ := t.startVoters()
		t.connect(local.Socket, local.Socket, never)
		t.keepsItsPlace(leader.Kill)
	},

	"agent-down": func(t *waitTrial) {
		leader, local, _ := t.startVoters()
		t.connect(leader.Socket, local.Socket, short)
		t.queue(t.calls.waiting())
		local.Kill()
		t.awaitWaiters(t.calls.waiting(), 0)
		local.Restart(t)
		t.expectQueuedAgain()
	},
	"cut-off": func(t *waitTrial) {
		t.startAlone()
		t.queue(t.calls.waiting())
		t.agent.Disconnect()
		time.Sleep(pastTheLease)
		t.agent.Reconnect()
		t.expectQueuedAgain()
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
		time.Sleep(pastTheLease)
		t.worker.Signal(syscall.SIGCONT)
		t.expectQueuedAgain()
	},
	"grant-in-a-pause": func(t *waitTrial) {
		t.startAlone()
		t.queue(t.calls.patient())
		t.pause()
		t.release()
		t.hold(t.calls.patient()) // the grants have expired
		t.worker.Signal(syscall.SIGCONT)
		t.awaitWaiters(t.calls.patient(), 1)
		t.expectCount("start", t.calls.patient(), 0)
		t.release()
		t.expectOutcome(t.calls.patient(), "ok")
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
		t.awaitEach(all, "starts", func(name string) bool { return len(t.printed("start "+name)) > 0 })
		t.agent.Expire()
		t.send("return")
		t.awaitEach(all, "ends", t.hasEnded)
		time.Sleep(moment)
		t.expectCount("start", all, 1)
	},
}

// pastTheLease is how long a process is out of reach until its short lease has ended.
const pastTheLease = short * 3 / 2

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
	t.rivalClient, err = raftlock.NewClient(raftlock.WithSocket(rival), raftlock.WithTTL(never),
		raftlock.WithLogger(slog.New(slog.DiscardHandler)))
	t.must(err)
	t.Cleanup(func() { _ = t.rivalClient.Close() })
	t.spawn(waiter, millis(ttl))
}

// pause returns when all threads of the waiter have stopped.
func (t *waitTrial) pause() {
	t.worker.Signal(syscall.SIGSTOP)
	_, err := syscall.Wait4(t.worker.PID(), nil, syscall.WUNTRACED, nil)
	t.must(err)
}

func (t *waitTrial) restart(signal syscall.Signal) {
	agent := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Dev: true}).Hosts[0]
	t.connect(agent.Socket, agent.Socket, never)
	t.keepsItsPlace(func() {
		agent.Stop(signal)
		agent.Restart(t)
	})
}

// keepsItsPlace checks that after the fault, each call is served before a request that came later.
func (t *waitTrial) keepsItsPlace(fault func()) {
	all := t.calls.waiting()
	t.queue(all)
	for _, name := range all {
		go func() { _, _ = t.rivalClient.Lock(t.Context(), name) }() // it never releases the lock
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
		t.must(err)
		t.held = append(t.held, lock)
	}
}

func (t *waitTrial) release() {
	t.must(raftlock.Locks(t.held).Unlock(t.Context()))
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

// expectQueuedAgain checks what follows the end of the waiter's sessions.
func (t *waitTrial) expectQueuedAgain() {
	t.expectOutcome(t.calls.ending, "session ended")
	t.awaitWaiters(t.calls.patient(), 1)
	t.release()
	t.expectOutcome(t.calls.patient(), "ok")
	t.expectCount("start", t.calls.patient(), 1)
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

func (t *waitTrial) awaitWaiters(names []string, want uint64) {
	t.Helper()
	t.awaitEach(names, fmt.Sprintf("has %d waiters", want), func(name string) bool {
		info, err := t.rivalClient.Get(t.Context(), name)
		return err == nil && info.Waiters == want
	})
}

func (t *waitTrial) expectOutcome(names []string, want string) {
	t.Helper()
	t.awaitEach(names, "ends", t.hasEnded)
	for _, name := range names {
		if got := strings.TrimPrefix(t.printed("ended " + name)[t.seen[name]], "ended "+name+" "); got != want {
			t.Errorf("%s has ended with %q, want %q", name, got, want)
		}
		t.seen[name]++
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
