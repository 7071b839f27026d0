package processes

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// application is the test's view of a process that uses the SDK, on one agent's socket.
// It carries out the test's orders.
type application struct {
	c    *cluster
	at   *agent
	proc *devagent.Process

	mu      sync.Mutex // guards next, waiting and in
	next    int
	waiting map[int]chan answer
	in      *json.Encoder
	pipe    *os.File
}

// patience is how long a test waits for the answer to an order. It is longer than the
// time limits of all orders, so it matters only if an application hangs.
const patience = 90 * time.Second

func (a *agent) application() *application { return a.applicationAs(spawn{}) }

// applicationAs starts an application. It is this binary, or the program that s names.
func (a *agent) applicationAs(s spawn) *application {
	t := a.c.t
	t.Helper()
	theirIn, in, err := os.Pipe()
	must(t, err)
	out, theirOut, err := os.Pipe()
	must(t, err)
	if s.path == "" {
		s.path, s.part = self, partApplication
	}
	s.in, s.out = theirIn, theirOut
	app := &application{c: a.c, at: a, waiting: map[int]chan answer{}, in: json.NewEncoder(in), pipe: in}
	app.proc = start(t, s)
	_, _ = theirIn.Close(), theirOut.Close()
	go app.listen(out)
	a.c.apps = append(a.c.apps, app)
	return app
}

// listen reads the application's answers until the process ends.
func (a *application) listen(out *os.File) {
	defer func() { _ = out.Close() }()
	in := json.NewDecoder(out)
	for {
		var r answer
		err := in.Decode(&r)
		a.mu.Lock()
		if err != nil {
			for _, w := range a.waiting {
				close(w)
			}
			a.waiting = nil
			a.mu.Unlock()
			return
		}
		w := a.waiting[r.ID]
		delete(a.waiting, r.ID)
		a.mu.Unlock()
		if w != nil {
			w <- r
		}
	}
}

// begin sends an order without waiting. The answer comes through the channel. If the
// process ends before that, the channel is closed.
func (a *application) begin(o order) <-chan answer {
	a.c.t.Helper()
	if o.Socket == "" {
		o.Socket = a.at.Socket
	}
	w := make(chan answer, 1)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		close(w)
		return w
	}
	a.next++
	o.ID = a.next
	a.waiting[o.ID] = w
	if err := a.in.Encode(o); err != nil {
		delete(a.waiting, o.ID)
		close(w)
	}
	return w
}

// outcome waits for an answer, which may be a failure.
func (c *cluster) outcome(w <-chan answer, what string) answer {
	c.t.Helper()
	select {
	case r, ok := <-w:
		if !ok {
			c.t.Fatalf("%s: the application has ended", what)
		}
		return r
	case <-time.After(patience):
		c.t.Fatalf("%s: no answer for %s", what, patience)
	}
	return answer{}
}

// ask sends an order and waits for its answer, which may be a failure.
func (a *application) ask(o order) answer {
	a.c.t.Helper()
	return a.c.outcome(a.begin(o), o.what())
}

func (o order) what() string { return fmt.Sprintf("%s %s", o.Do, o.Lock) }

// must sends an order and waits for its answer. If the order has failed, the test ends.
func (a *application) must(o order) answer {
	a.c.t.Helper()
	return a.c.good(a.begin(o), o.what())
}

// good waits for an answer. If it is a failure, the test ends.
func (c *cluster) good(w <-chan answer, what string) answer {
	c.t.Helper()
	r := c.outcome(w, what)
	if r.Failure != nil {
		c.t.Fatalf("%s: %v", what, r.Failure)
	}
	return r
}

// open opens the application's default session, whose name is empty.
func (a *application) open(ttl time.Duration) *application {
	a.c.t.Helper()
	a.must(order{Do: "open", TTL: ttl})
	return a
}

func (a *application) lock(name string) answer {
	a.c.t.Helper()
	return a.must(order{Do: "lock", Lock: name})
}

// wait makes the application wait for a lock. It returns when the cluster has the given
// number of waiters for that lock.
func (a *application) wait(name string, waiters uint64) <-chan answer {
	a.c.t.Helper()
	w := a.begin(order{Do: "lock", Lock: name, Patience: 80 * time.Second})
	a.c.waiters(name, waiters)
	return w
}

// waiters waits until the cluster has exactly n waiters for a lock.
func (c *cluster) waiters(name string, n uint64) {
	c.t.Helper()
	until(c.t, formTime, fmt.Sprintf("%d wait for %s", n, name), func() error {
		for _, a := range c.agents {
			if !a.up() {
				continue
			}
			info, err := a.get(name)
			if err == nil && info.Waiters != n {
				err = fmt.Errorf("%d do", info.Waiters)
			}
			return err
		}
		return nil
	})
}

// watched returns what a holder has seen of its own handle until now.
func (a *application) watched(name string) watchLog {
	a.c.t.Helper()
	return *a.must(order{Do: "report", Lock: name}).Watch
}

// kill kills the application and waits for its end.
func (a *application) kill() {
	a.proc.Stop(unix.SIGKILL)
	_ = a.pipe.Close()
}
