package main

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// With longTTL, no deadline passes during a scenario. With shortTTL, scenarios wait for one.
	longTTL  = time.Minute
	shortTTL = 3 * time.Second
	// patience bounds the wait for one step. It is well below longTTL.
	patience = 20 * time.Second
	// attempts is how often a scenario with shortTTL is tried: on a busy host, a correct client
	// can lose its session by accident.
	attempts = 3
)

// A result is how a scenario ended. It passed if problem and skipped are empty.
type result struct {
	duty             duty
	problem, details string
	// unsafe means that the client called a lost lock valid. No slow host explains that.
	unsafe  bool
	skipped string
}

// A trial is one attempt at a scenario. Like a testing.T, it ends the scenario's goroutine when
// a step fails.
type trial struct {
	result
	ctx context.Context
	ttl time.Duration
	// name is a lock that no other trial uses.
	name string
	// The client uses agent, which is not the leader.
	leader, agent *agent
	driver        *driver
	proxy         *proxy
	// rival is a session of the Go SDK that competes with the client.
	rival *raftlock.Session
	// started is false until the driver has done something. A runtime may be slow to start.
	started bool
}

var trials atomic.Uint32

func (s scenario) run(ctx context.Context, c *cluster, command []string) result {
	for attempt := 1; ; attempt++ {
		t := &trial{ctx: ctx, ttl: s.ttl, name: fmt.Sprint("lock", trials.Add(1))}
		var story sync.WaitGroup
		story.Go(func() { t.play(c, command, s.story) })
		story.Wait()
		if t.problem == "" || t.unsafe || s.ttl == longTTL || attempt == attempts {
			return t.result
		}
	}
}

func (t *trial) play(c *cluster, command []string, story func(*trial)) {
	var err error
	t.leader, t.agent, err = c.roles(t.ctx)
	t.must(err)
	t.call(func(ctx context.Context) (err error) {
		t.rival, err = raftlock.NewSession(ctx, raftlock.WithSocket(t.agent.Socket), raftlock.WithGrace(0), raftlock.WithTTL(longTTL))
		return err
	})
	defer func() { _ = t.within(patience, t.rival.Close) }()
	t.proxy, err = startProxy(filepath.Join(c.Dir, t.name+".sock"), t.agent.Socket)
	t.must(err)
	defer t.proxy.stop()
	t.driver, err = startDriver(command, c.Dir)
	t.must(err)
	defer t.driver.stop()
	story(t)
}

func (t *trial) fail(d duty, format string, args ...any) {
	t.duty, t.problem = d, fmt.Sprintf(format, args...)
	if t.driver != nil {
		t.details = t.proxy.tail() + tail(t.driver.log)
		if t.ttl == shortTTL && !t.unsafe && len(t.proxy.seen("welcome")) > 0 && len(t.proxy.seen("ping")) == 0 {
			t.duty, t.problem = dutyPing, "the client does not ping" // so its session ended under the scenario
		}
	}
	runtime.Goexit()
}

// must is for steps that do not depend on the client.
func (t *trial) must(err error) {
	if err != nil {
		t.fail(noDuty, "a step of the test itself failed: %v", err)
	}
}

func (t *trial) within(d time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(t.ctx, d)
	defer cancel()
	return f(ctx)
}

// call is for requests to the cluster that do not depend on the client.
func (t *trial) call(f func(context.Context) error) { t.must(t.within(startWithin, f)) }

// patience is how long the client may take for its next step.
func (t *trial) patience() time.Duration {
	if !t.started {
		return startWithin
	}
	return min(patience, 2*t.ttl)
}

// await waits until done returns true, and fails with the problem otherwise.
func (t *trial) await(d duty, problem string, done func() bool) {
	ctx, cancel := context.WithTimeout(t.ctx, t.patience())
	defer cancel()
	if !poll(ctx, done) {
		t.fail(d, "%s", problem)
	}
	t.started = true
}

// message returns the first message with this op since the last cut.
func (t *trial) message(d duty, problem, op string) message {
	t.await(d, problem, func() bool { return len(t.proxy.seen(op)) > 0 })
	return t.proxy.seen(op)[0]
}

// answer returns the driver's next answer, which has to begin with one of the words.
func (t *trial) answer(d duty, problem string, words ...string) string {
	ctx, cancel := context.WithTimeout(t.ctx, t.patience())
	defer cancel()
	line, err := t.driver.answer(ctx)
	if err != nil {
		t.fail(d, "%s: %v", problem, err)
	}
	if word, _, _ := strings.Cut(line, " "); !slices.Contains(words, word) {
		t.fail(d, "%s: the driver answered %q, want %s", problem, line, strings.Join(words, " or "))
	}
	t.started = true
	return line
}

func (t *trial) startOpen(socket string) { t.driver.send("open", socket, t.ttl.Milliseconds()) }

func (t *trial) open(socket string) {
	t.startOpen(socket)
	t.answer(noDuty, "the client opened no session", "ok")
}

// startLock waits for longer than any step does.
func (t *trial) startLock(name string, minimum time.Duration) {
	t.driver.send("lock", name, (2 * patience).Milliseconds(), minimum.Milliseconds())
}

// lock takes a free lock, and returns its token.
func (t *trial) lock(name string, minimum time.Duration) uint64 {
	t.startLock(name, minimum)
	answer := t.answer(noDuty, "the client did not get a free lock", "held")
	token, _ := strconv.ParseUint(strings.TrimPrefix(answer, "held "), 10, 64)
	if info := t.info(name); token == 0 || token != info.Token {
		t.fail(noDuty, "the driver answered %q, but the lock's token is %d", answer, info.Token)
	}
	return token
}

// valid asks the client whether it holds the lock.
func (t *trial) valid(name string) bool {
	t.driver.send("check", name)
	return t.checked()
}

// checked reads the answer to check.
func (t *trial) checked() bool { return t.answer(noDuty, "check failed", "valid", "lost") == "valid" }

// wantLost fails for good if the client has called its lock valid.
func (t *trial) wantLost(valid bool, d duty, when string) {
	if valid {
		t.unsafe = true
		t.fail(d, "the client calls a lock valid %s", when)
	}
}

func (t *trial) info(name string) (info raftlock.LockInfo) {
	t.call(func(ctx context.Context) (err error) {
		info, err = t.agent.Client.Get(ctx, name)
		return err
	})
	return info
}

func (t *trial) rivalLocks(name string) (l *raftlock.Lock) {
	t.call(func(ctx context.Context) (err error) {
		l, err = t.rival.Lock(ctx, name)
		return err
	})
	return l
}

// waitBehindRival lets the client queue for a lock that the rival holds.
func (t *trial) waitBehindRival(name string) *raftlock.Lock {
	l := t.rivalLocks(name)
	t.startLock(name, 0)
	t.await(noDuty, "the client does not queue for a lock", func() bool { return t.info(name).Waiters == 1 })
	return l
}

// reconnect breaks the connection of an open session, and checks the hello that follows.
// It must list every id so far, so none may be gone yet.
func (t *trial) reconnect() message {
	hellos, locks := t.proxy.seen("hello"), t.proxy.seen("lock")
	t.proxy.cut()
	hello := t.message(dutyResume, "the client does not say hello after a break", "hello")
	if hello.Key != hellos[len(hellos)-1].Key { // an earlier hello may have had no welcome
		t.fail(dutyIDs, "the client changed its key after the first welcome")
	}
	for _, l := range locks {
		if hello.ID <= l.ID {
			t.fail(dutyIDs, "hello has id %d, but a lock has had id %d", hello.ID, l.ID)
		}
		if !slices.ContainsFunc(hello.Locks, func(listed message) bool { return listed.ID == l.ID && listed.Name == l.Name }) {
			t.fail(dutyResume, "hello does not list id %d with name %s, which is not gone", l.ID, l.Name)
		}
	}
	return hello
}
