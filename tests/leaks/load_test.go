package leaks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

const (
	// lanes is how many calls a worker makes at the same time.
	lanes = 12
	// grantsEach is how many locks each lane takes in a row, in the most common way.
	grantsEach = 16
	// passes is how often a round repeats the ways that need no outage.
	passes = 2
	// elections is how many elections each worker runs from start to end.
	elections = 4
	// attempts is how often a step is tried. On a busy host, a call can end in another way than
	// planned, for example because a short lease ends early.
	attempts = 4
	// No lease with longTTL ends during the test. It waits for the end of those with shortTTL.
	longTTL  = 2 * time.Minute
	shortTTL = 2 * time.Second
	// changesKept is how many changes of locks each voter keeps for watchers.
	changesKept = 1 << 14
)

// A load leads all workers through the same steps, and plays their rival and their administrator.
type load struct {
	t       *testing.T
	workers []*worker
	// Workers use the voters, which run from start to end. Only for outages they use the forwarder,
	// because a restart would hide what an agent has leaked.
	voters    []*devagent.Member
	forwarder *devagent.Member
	rival     *raftlock.Client
	// grantFor is how long each pass goes on taking free locks.
	grantFor time.Duration
	// serial numbers the steps. It is a part of each lock's name.
	serial int
}

func startLoad(t *testing.T, workers []*worker, grantFor time.Duration) *load {
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 3, Env: []string{fixedGC}})
	l := &load{t: t, workers: workers, grantFor: grantFor, voters: slices.Clone(c.Hosts)}
	l.forwarder = c.AddHost(t, "--role", "forwarder")
	var err error
	l.rival, err = raftlock.NewClient(raftlock.WithSocket(c.Leader(t).Socket), raftlock.WithGrace(0), raftlock.WithTTL(longTTL))
	must(t, err)
	t.Cleanup(func() { _ = l.rival.Close() })
	l.fillChangeLogs()
	l.use(longTTL, l.voters...)
	must(t, l.all("elect", elections, 1))
	return l
}

// fillChangeLogs brings the largest of the voters' bounded buffers to its full size.
func (l *load) fillChangeLogs() {
	const each = 64
	for changes := 0; changes < changesKept; changes += 2 * each * len(l.workers) {
		must(l.t, l.take(each).Unlock(l.t.Context()))
	}
}

// round goes through every way.
func (l *load) round() {
	l.use(longTTL, l.forwarder)
	l.step(l.restart)
	l.use(shortTTL, l.forwarder)
	l.step(l.expiry)
	l.use(longTTL, l.voters...)
	for range passes {
		l.step(l.grants)
		l.step(l.handOver)
		for _, way := range []string{"refused", "timeout", "cancelled"} {
			l.step(func() error { return l.behindRival(way) })
		}
		l.step(func() error { return errors.Join(l.once("hold"), l.force("revoked")) })
		l.step(func() error { return errors.Join(l.once("hold"), l.force("lost", "--now")) })
		for _, way := range []string{"overdue", "failing", "closed", "read"} {
			l.step(func() error { return l.once(way) })
		}
		l.step(l.ownWays)
	}
	l.step(l.acknowledge)
}

// step runs a story with new names.
func (l *load) step(story func() error) {
	for attempt := 1; ; attempt++ {
		l.serial++
		err := story()
		if err == nil {
			return
		}
		if attempt == attempts {
			l.t.Fatal(err)
		}
		l.t.Logf("a step is repeated: %v", err)
	}
}

// restart kills the agent of holders. Other calls find no agent, and then the holders resume.
func (l *load) restart() error {
	held := l.once("hold")
	l.forwarder.Kill()
	absent := l.each(func(w *worker) error { return w.call("timeout", l.prefix(w)+"absent", lanes, 1) })
	l.forwarder.Restart(l.t)
	return errors.Join(held, absent, l.force("revoked"))
}

// expiry pauses the agent of holders until their leases have ended.
func (l *load) expiry() error {
	held := l.once("hold")
	l.forwarder.Pause()
	defer l.forwarder.Resume()
	return errors.Join(held, l.end("lost"))
}

// grants lets each worker take free locks at its own pace, so that a slow client does not hold up the others.
func (l *load) grants() error {
	return l.each(func(w *worker) (err error) {
		repeat(l.grantFor, func() {
			err = cmp.Or(err, w.call("granted", fmt.Sprintf("%s%d/", l.prefix(w), w.locks), lanes, grantsEach))
		})
		return err
	})
}

func (l *load) behindRival(way string) error {
	taken := l.take(lanes)
	return errors.Join(l.once(way), taken.Unlock(l.t.Context()))
}

// handOver releases the rival's locks when all workers wait for them.
func (l *load) handOver() error {
	taken, granted := l.take(lanes), make(chan error, 1)
	go func() { granted <- l.once("granted") }()
	for tick := time.Tick(moment); len(granted) == 0; <-tick {
		if totals := l.voters[0].Status(l.t.Context()).Totals; totals != nil && int(totals.Waits) >= len(taken) {
			break
		}
	}
	released := taken.Unlock(l.t.Context())
	return errors.Join(released, <-granted)
}

// force revokes the locks of this step, and lets their holders end them in this way.
func (l *load) force(way string, flags ...string) error {
	args := append([]string{"admin", "force-release", "--yes", "--pattern", fmt.Sprintf("%08d/*", l.serial)}, flags...)
	for attempt := 1; ; attempt++ {
		out, err := l.voters[0].Command("raftlock", args...).CombinedOutput()
		if err == nil {
			return l.end(way)
		}
		if attempt == attempts {
			l.t.Fatalf("raftlock %v: %v\n%s", args, err, out)
		}
	}
}

func (l *load) ownWays() error {
	return l.each(func(w *worker) (err error) {
		for _, way := range clients[w.name].ownWays {
			err = errors.Join(err, w.call(way, l.prefix(w)+way, lanes, 1))
		}
		return err
	})
}

// acknowledge makes a small call with the clients that are now idle. The state keeps the answers to a
// session's last requests until a later one acknowledges them. After a burst, their number depends on
// timing, and varies enough to look like a leak.
func (l *load) acknowledge() error {
	err := l.take(1).Unlock(l.t.Context())
	for _, ttl := range []time.Duration{longTTL, shortTTL} {
		l.use(ttl, l.forwarder)
		err = errors.Join(err, l.all("granted", 1, 1))
	}
	return err
}

// take lets the rival take each worker's first n locks of this step.
func (l *load) take(n int) raftlock.Locks {
	var names []string
	for _, w := range l.workers {
		for i := range n {
			names = append(names, fmt.Sprint(l.prefix(w), i))
		}
	}
	ctx, cancel := context.WithTimeout(l.t.Context(), patience)
	defer cancel()
	taken, err := l.rival.LockAll(ctx, names)
	must(l.t, err)
	return taken
}

func (l *load) prefix(w *worker) string { return fmt.Sprintf("%08d/%s/", l.serial, w.name) }

// use spreads the workers over these agents.
func (l *load) use(ttl time.Duration, agents ...*devagent.Member) {
	for i, w := range l.workers {
		_, err := w.ask("use", agents[i%len(agents)].Socket, ttl.Milliseconds())
		must(l.t, err)
	}
}

// once lets each lane of each worker make one call.
func (l *load) once(way string) error { return l.all(way, lanes, 1) }

// end is once for the locks of "hold", which are already counted.
func (l *load) end(way string) error {
	return l.each(func(w *worker) error {
		_, err := w.ask(way, l.prefix(w), lanes, 1)
		return err
	})
}

func (l *load) all(way string, lanes, each int) error {
	return l.each(func(w *worker) error { return w.call(way, l.prefix(w), lanes, each) })
}

// each calls f for all workers at the same time.
func (l *load) each(f func(*worker) error) error {
	return sideBySide(len(l.workers), func(i int) error { return f(l.workers[i]) })
}

func sideBySide(n int, f func(int) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = f(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}
