package main

import (
	"context"
	"flag"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var contendFor = flag.Duration("contend", 0, "how long TestContention kills agents, after one kill of each kind")

// A hold is a time in which a client surely believed that it had the lock: from after its
// answer held until before the last check that said valid.
type hold struct {
	client   string
	token    uint64
	from, to time.Time
	lost     bool
}

// A worker takes the one lock again and again, through a driver.
type worker struct {
	client  string
	command []string
	agent   *agent
	// volunteers is where a holder offers to work through the next outage.
	volunteers chan<- volunteer

	holds []hold
	// lastGrant is in Unix nanoseconds. The test reads it while the worker runs.
	lastGrant atomic.Int64
	// err ended the last driver.
	err error
}

// A volunteer keeps its lock until done is closed, or until it is lost.
type volunteer struct {
	agent *agent
	done  chan struct{}
}

// Workers in four languages contend for one lock, while the holder's agent or the leader is killed.
func TestContention(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	volunteers := make(chan volunteer)
	var workers []*worker
	for _, client := range []string{"go", "python", "node", "java"} {
		workers = append(workers, &worker{client: client, command: driverOf(t, client), volunteers: volunteers})
	}
	c := newCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	var working sync.WaitGroup
	for i, w := range workers {
		w.agent = c.Hosts[i%len(c.Hosts)]
		working.Go(func() { w.run(ctx, c.Dir) })
	}
	stop := func() { cancel(); working.Wait() }
	defer stop()

	// allWork waits until each worker has got the lock again.
	allWork := func() {
		since := time.Now().UnixNano()
		ctx, cancel := context.WithTimeout(ctx, startWithin)
		defer cancel()
		for _, w := range workers {
			if !poll(ctx, func() bool { return w.lastGrant.Load() > since }) {
				stop()
				t.Fatalf("%s does not get the lock; its last error: %v", w.client, w.err)
			}
		}
	}
	allWork()
	kills := 0
	for end := time.Now().Add(*contendFor); kills < 3 || time.Now().Before(end); kills++ {
		sleep.For(ctx, time.Second)
		leader, _, err := c.roles(ctx)
		devagent.Must(t, err)
		var holder volunteer
		select {
		case holder = <-volunteers:
		case <-time.After(startWithin):
			t.Fatal("nobody gets the lock")
		}
		victim, down := holder.agent, shortTTL/10
		switch kills % 3 {
		case 1:
			victim = leader
		case 2:
			down = shortTTL * 3 / 2 // the holder loses the lock to another worker
		}
		victim.Kill()
		sleep.For(ctx, down)
		devagent.Must(t, victim.Start(ctx))
		close(holder.done)
		allWork()
	}
	stop()

	var holds []hold
	for _, w := range workers {
		holds = append(holds, w.holds...)
		t.Logf("%s: %d holds, %d of them lost", w.client, len(w.holds), len(slices.DeleteFunc(w.holds, func(h hold) bool { return !h.lost })))
	}
	slices.SortFunc(holds, func(a, b hold) int { return a.from.Compare(b.from) })
	overlaps := 0
	for i, h := range holds[1:] {
		if before := holds[i]; h.from.Before(before.to) || h.token <= before.token {
			overlaps++
			t.Errorf("two holds overlap, or their tokens do not rise:\n%+v\n%+v", before, h)
		}
	}
	t.Logf("%d agents killed, %d overlaps", kills, overlaps)
}

// run starts a new driver whenever a call fails, as it does after the session has ended.
func (w *worker) run(ctx context.Context, dir string) {
	for sleep.For(ctx, 100*time.Millisecond) {
		d, err := startDriver(w.command, dir)
		if err != nil {
			w.err = err
			return
		}
		_, err = d.ask(ctx, "ok", "open", w.agent.Socket, shortTTL.Milliseconds())
		for err == nil {
			err = w.holdOnce(ctx, d)
		}
		if ctx.Err() == nil {
			w.err = err
		}
		d.stop()
	}
}

func (w *worker) holdOnce(ctx context.Context, d *driver) error {
	token, err := d.ask(ctx, "held", "lock", "contended", patience.Milliseconds(), 0)
	if err != nil {
		return err
	}
	h := hold{client: w.client, from: time.Now()}
	if h.token, err = strconv.ParseUint(token, 10, 64); err != nil {
		return err
	}
	v := volunteer{agent: w.agent, done: make(chan struct{})}
	select {
	case w.volunteers <- v:
	default:
		close(v.done)
	}
	for done := false; !done && !h.lost; {
		sleep.For(ctx, 5*time.Millisecond)
		asked := time.Now()
		if _, err := d.ask(ctx, "valid", "check", "contended"); err == nil {
			h.to = asked
		} else {
			h.lost = true
		}
		select {
		case <-v.done:
			done = true
		default:
		}
	}
	if !h.to.IsZero() && ctx.Err() == nil {
		w.holds = append(w.holds, h)
		w.lastGrant.Store(h.from.UnixNano())
	}
	_, err = d.ask(ctx, "ok", "unlock", "contended")
	return err
}
