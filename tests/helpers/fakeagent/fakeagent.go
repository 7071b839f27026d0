// Package fakeagent is an agent and its cluster in the memory of one process, for the tests of the
// Go SDK and the CLI. No program that we ship contains it.
//
// It grants locks in turn, sets deadlines to the clock reading of a heartbeat plus 0.98 TTL, and
// supports all requests of a session. Nothing expires, and it forgets nothing.
//
// Tests that need only a working agent use a real one (tests/helpers/devagent). This one is for what a real
// agent cannot be made to do: run on virtual time, give scripted answers, lose single messages, list
// the requests that it got, and report a client that breaks the protocol.
//
// A client reaches it through [Session.Dial], which needs no goroutine, or on a socket: see [Serve] and [Listen].
// While a client runs, use the exported fields only inside [Agent.With].
package fakeagent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

const ok = api.Reason_REASON_OK

// Agent is one fake agent.
type Agent struct {
	api.UnimplementedRaftLockServer
	api.UnimplementedAdminServer

	Now         func() time.Duration
	VirtualTime bool // no time passes while a message is on its way
	FailGets    int  // how many of the next calls of Get find no quorum

	fault func(format string, args ...any)
	watch func(s *Session, pid int) // set by Listen
	stop  func()                    // set by Listen

	mu          sync.Mutex
	changed     chan struct{} // closed and replaced at each event
	token       uint64
	sessions    []*Session // those that were opened
	locks       map[string]*lock
	reach       api.Reason // if set, acquires are not answered
	refuses     api.Reason // if set, requests are refused with this reason
	refusalText string     // the detail of refused acquires in sessions
	deafTo      func(pid int) bool
	events      []string
	times       []time.Duration // of the events
	history     []*api.Change
	stat        *api.StatusResponse
	drains      []*api.DrainResponse
	drained     bool // new sessions are refused
	left        *api.RecoverResponse
	backup      func(ctx context.Context, send func([]byte) error) error
	described   map[string]*api.LockInfo // what SetLock has set
	changes     []*api.WatchResponse     // what SetChanges has set
}

// New returns an agent that calls fault when a client breaks the protocol. With nil, it trusts its clients.
func New(now func() time.Duration, fault func(format string, args ...any)) *Agent {
	return &Agent{Now: now, fault: fault, watch: func(*Session, int) {}, changed: make(chan struct{}), locks: map[string]*lock{}, described: map[string]*api.LockInfo{},
		stat: &api.StatusResponse{ClusterId: "fake", Reach: ok}}
}

// With calls do while the agent's mutex is held.
func (a *Agent) With(do func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	do()
}

// Await blocks until cond returns true or ctx ends. cond is called after every change,
// while the agent's mutex is held.
func (a *Agent) Await(ctx context.Context, cond func(events []string) bool) error {
	for {
		a.mu.Lock()
		met, changed, seen := cond(a.events), a.changed, slices.Clone(a.events)
		a.mu.Unlock()
		if met {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w; so far: %q", ctx.Err(), seen)
		}
	}
}

// Events lists what has happened: "open", "join", "grant a 1", "wait a", "release a 1",
// "cancel", "end". "status" means a status request that is not answered.
func (a *Agent) Events() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.events)
}

// When returns the time of the last such event, by the clock, or 0 if there was none.
func (a *Agent) When(event string) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, e := range slices.Backward(a.events) {
		if e == event {
			return a.times[i]
		}
	}
	return 0
}

// note adds an event. The mutex must be held.
func (a *Agent) note(format string, args ...any) {
	a.events = append(a.events, fmt.Sprintf(format, args...))
	a.times = append(a.times, a.Now())
	close(a.changed)
	a.changed = make(chan struct{})
}

// LoseReach imitates an agent without a leader: it reports the reason, and leaves acquires
// unanswered.
func (a *Agent) LoseReach(reason api.Reason) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reach = reason
	a.stat = &api.StatusResponse{ClusterId: "fake", Reach: reason}
}

// IgnoreJoins makes the agent leave the joins of some processes unanswered.
func (a *Agent) IgnoreJoins(of func(pid int) bool) { a.With(func() { a.deafTo = of }) }
