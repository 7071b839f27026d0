package route

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/shortage"
)

// A poll must not wait long for an agent, because a dead one would delay each failover. But behind a full
// queue, every answer is late. So only the question gets more time after a timeout, and not its poll: it
// stays in flight, and its answer serves a later poll.
const (
	// askTimeout is how long a poll waits for an answer, and the first timeout of a question. It allows for
	// one round trip between continents. A handshake takes longer there, but goes on, and serves a later question.
	askTimeout    = 500 * time.Millisecond
	askTimeoutMax = 4 * time.Second
	// lateKept is how long a late answer waits for a poll.
	lateKept = time.Second
	// pathKept is how long a path is remembered after its last question.
	pathKept = 10 * time.Second
)

// asker asks other agents who leads, and remembers how the path to each has behaved.
type asker struct {
	send func(ctx context.Context, address string) (*linkpb.Answer, error)
	// life ends the questions that have outlived their polls.
	life     context.Context
	end      context.CancelFunc
	inFlight sync.WaitGroup

	mu    sync.Mutex // guards paths, and the fields of each
	paths map[string]*path
}

// path is what the latest questions to one address have shown.
type path struct {
	timeout time.Duration // of the next question
	trip    time.Duration // how long the last answer took
	askedAt time.Time
	// unansweredSince is when the first question after the last answer was sent, or zero.
	unansweredSince time.Time
	late            chan reply // capacity 1
}

// reply is the result of a question. Its Answer is nil if there was none.
type reply struct {
	*linkpb.Answer
	sent, arrived time.Time
	refused       bool // the question failed before its timeout
	unsent        bool // this host could not open a connection
}

func newAsker(send func(context.Context, string) (*linkpb.Answer, error)) *asker {
	a := &asker{send: send, paths: make(map[string]*path)}
	a.life, a.end = context.WithCancel(context.Background())
	return a
}

// close ends the questions in flight, and waits for them. No call of ask may be running, or follow.
func (a *asker) close() {
	a.end()
	a.inFlight.Wait()
}

// ask sends a question, and waits for up to askTimeout. It may return the late answer to an earlier one.
func (a *asker) ask(ctx context.Context, address string) reply {
	return a.await(ctx, address, askTimeout)
}

// await is like ask, but waits for the given time.
func (a *asker) await(ctx context.Context, address string, wait time.Duration) reply {
	p, timeout, sent := a.begin(address)
	prompt := make(chan reply, 1)
	a.inFlight.Go(func() {
		asking, cancel := context.WithTimeout(a.life, timeout)
		defer cancel()
		answer, err := a.send(asking, address)
		r := reply{answer, sent, time.Now(), err != nil && !errors.Is(err, context.DeadlineExceeded), shortage.Is(err)}
		a.record(p, r, err)
		prompt <- r
	})
	for due := time.After(wait); ; {
		select {
		case r := <-prompt:
			return r
		case r := <-p.late:
			if time.Since(r.arrived) < lateKept {
				return r
			}
		case <-due:
			return reply{}
		case <-ctx.Done():
			return reply{}
		}
	}
}

// begin notes that a question is about to be sent, and returns its timeout.
func (a *asker) begin(address string) (p *path, timeout time.Duration, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.paths, func(_ string, p *path) bool { return time.Since(p.askedAt) > pathKept })
	if p = a.paths[address]; p == nil {
		p = &path{timeout: askTimeout, late: make(chan reply, 1)}
		a.paths[address] = p
	}
	if p.askedAt = time.Now(); p.unansweredSince.IsZero() {
		p.unansweredSince = p.askedAt
	}
	return p, p.timeout, p.askedAt
}

// record sets the next question's timeout, and keeps a late answer.
func (a *asker) record(p *path, r reply, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	took := r.arrived.Sub(r.sent)
	next := min(max(2*took, askTimeout), askTimeoutMax)
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) && !p.unansweredSince.IsZero() {
			p.timeout = max(p.timeout, next)
		}
		return
	}
	p.timeout, p.trip, p.unansweredSince = next, took, time.Time{}
	select {
	case <-p.late: // it is out of date
	default:
	}
	if took >= askTimeout {
		p.late <- r
	}
}

// forget drops what is known of an address, including the answers that are still on their way.
func (a *asker) forget(address string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.paths, address)
}

// pathTo returns what is known of an address, or the zero value if it was not asked lately.
func (a *asker) pathTo(address string) path {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p := a.paths[address]; p != nil && time.Since(p.askedAt) <= pathKept {
		return *p
	}
	return path{}
}
