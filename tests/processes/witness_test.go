package processes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// witnesses are the clients of a cluster whose agents are upgraded or replaced. They
// notice if a lock is lost, if somebody waits for long, or if a token does not rise.
type witnesses struct {
	*underFire // has the clients that write down what they do, and the checks of that
	kept       []*kept
	paces      map[*agent]*pace
	// rest ends the paces.
	rest func()
	// pauses has the longest pause of a pace before each check.
	pauses []time.Duration
}

// kept is a lock that is held from the beginning to the end, while another application
// waits for it.
type kept struct {
	name         string
	holder, next *application
	first        answer
	granted      <-chan answer
}

// witnessPrefix is the beginning of the names of the locks for which many clients
// compete.
const witnessPrefix = "contested/"

// witnessed starts clients of all kinds. They use the given agents, of which there must be
// at least three.
func (c *cluster) witnessed(agents []*agent) *witnesses {
	t := c.t
	t.Helper()
	w := &witnesses{paces: map[*agent]*pace{}, underFire: &underFire{
		cluster: c, random: rand.New(rand.NewPCG(1, 0)), began: clock(), strikes: map[string]int{}, had: map[*agent]bool{},
	}}
	w.store = newStore(t, filepath.Join(c.Dir, "store"))
	t.Cleanup(func() {
		for _, x := range w.customers {
			x.kill()
		}
	})
	// A holder whose TTL is 30 s may be without a leader for 24 s, which is enough on a
	// busy machine. The tests take longer, so they notice if leases are not renewed.
	const ttl = 30 * time.Second
	w.keep("held by Go", agents[0].application().open(ttl), agents[1].python(ttl))
	w.keep("held by Python", agents[1].python(ttl), agents[2].application().open(ttl))

	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for i, a := range agents {
		p := &pace{last: clock()}
		w.paces[a] = p
		all.Go(func() { p.run(ctx, t, a) })
		w.send(a, []string{sessionClient, pythonClient, plainClient, toolClient}[i%4], witnessPrefix)
	}
	w.rest = sync.OnceFunc(func() { cancel(); all.Wait() })
	t.Cleanup(w.rest)
	return w
}

func (w *witnesses) keep(name string, holder, next *application) {
	w.t.Helper()
	first := holder.lock(name)
	// The wait lasts for the whole test, which takes minutes on a busy machine.
	granted := next.begin(order{Do: "lock", Lock: name, Patience: time.Hour})
	w.waiters(name, 1)
	w.kept = append(w.kept, &kept{name, holder, next, first, granted})
}

// check checks that all locks are still held. It returns the longest pause of an
// application's locks since the last check.
func (w *witnesses) check(when string) time.Duration {
	w.t.Helper()
	for _, k := range w.kept {
		now := k.holder.must(order{Do: "check", Lock: k.name})
		if !now.Valid || now.Token != k.first.Token {
			w.t.Fatalf("%s: the lock %q: %+v; granted was token %d", when, k.name, now, k.first.Token)
		}
		select {
		case r := <-k.granted:
			w.t.Fatalf("%s: another one got the lock %q: %+v", when, k.name, r)
		default:
		}
	}
	pause := time.Duration(0)
	for _, p := range w.paces {
		pause = max(pause, p.pause())
	}
	w.pauses = append(w.pauses, pause)
	return pause
}

// excuse waits until the application of a restarted agent gets locks again, and forgets its pause. That
// only shows how long this machine takes to stop and start a program.
func (w *witnesses) excuse(restarted *agent) {
	w.t.Helper()
	p, back := w.paces[restarted], clock()
	if p == nil {
		return
	}
	until(w.t, formTime, "a lock at "+restarted.Name, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.last < back {
			return fmt.Errorf("the last one was %v ago", clock()-p.last)
		}
		p.longest = 0
		return nil
	})
}

// leave ends the clients, and checks what they have seen.
func (w *witnesses) leave() {
	w.t.Helper()
	w.rest()
	for _, k := range w.kept {
		k.holder.must(order{Do: "unlock", Lock: k.name})
		if got := w.good(k.granted, fmt.Sprintf("the next one's lock %q", k.name)); got.Token <= k.first.Token {
			w.t.Errorf("the lock %q has token %d after %d", k.name, got.Token, k.first.Token)
		}
	}
	for _, x := range w.customers {
		x.leave()
	}
	w.nothingIsLeft(witnessPrefix)
	w.judge()
	w.dismiss()
	figure(w.t, "longest pause of an application's locks in each step: %s", spread(w.pauses))
	// A busy machine causes pauses too, so a single long one proves nothing.
	if usual := slices.Sorted(slices.Values(w.pauses))[(len(w.pauses)-1)/2]; usual > awayTime {
		w.t.Errorf("in half of the steps, an application waited %s or longer for a lock that nobody else wants", usual)
	}
}

// awayTime is how long an agent or the leader may be away if no lock is to be lost, with
// the default TTL. The documentation says so. So an application never has to wait longer
// for a lock that nobody else wants.
const awayTime = 8 * time.Second
