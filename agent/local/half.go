// Package local assembles the half of an agent that serves the applications of one host or pod. An
// agent and a tenant's sidecar both have it, and each adds the router that connects it to the leader.
//
// Its owner runs [Half.Run] and [Half.EndOrphans], each in a goroutine of its own.
package local

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/orphans"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/agent/local/uplink"
	"github.com/raftlock/raftlock/agent/local/watch"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

var errStopped = errors.New("the agent has stopped")

// Config is what New needs.
type Config struct {
	// Sessions configures the sessions, except for Wake. The other parts share its clock, log,
	// tracer, metrics and audit log.
	Sessions session.Config
	// Caller is as in plain.Config, and Gone as in orphans.Config. Both may be nil.
	Caller func(context.Context) audit.Caller
	Gone   func(*command.Process) bool
	// Ticked is called after each check of the deadlines.
	Ticked func()
}

// Half has the sessions, plain requests and watches of one host, and the ticker that drives them.
type Half struct {
	cfg      Config
	sessions *session.Host
	plain    *plain.Client
	watching *watch.Hub

	wake    chan struct{}      // capacity 1
	probes  chan chan struct{} // see ProbeTicker
	stopped chan struct{}      // closed when Run's context ends
}

// New makes a Half. It starts nothing.
func New(cfg Config) *Half {
	h := &Half{cfg: cfg, wake: make(chan struct{}, 1), probes: make(chan chan struct{}), stopped: make(chan struct{})}
	s := cfg.Sessions
	s.Wake = h.Wake
	h.sessions = session.New(s)
	h.plain = plain.New(plain.Config{
		Incarnation: s.Incarnation, Clock: s.Clock, Log: s.Log, Tracer: s.Tracer, Metrics: s.Metrics, Audit: s.Audit,
		Reach: h.Reach, Caller: cfg.Caller, Explain: h.sessions.Explain(),
	})
	h.watching = watch.NewHub(h.plain.Query)
	return h
}

// Sessions returns the sessions of this host's processes.
func (h *Half) Sessions() *session.Host { return h.sessions }

// Plain returns the part that sends requests without a session to the leader.
func (h *Half) Plain() *plain.Client { return h.plain }

// Watching returns the part that follows the changes of locks.
func (h *Half) Watching() *watch.Hub { return h.watching }

// Parts returns the parts that share the router's link.
func (h *Half) Parts() uplink.Parts { return uplink.Parts{h.sessions, h.plain} }

// Reach returns OK, NO_LEADER or NO_QUORUM, or the reason for which the cluster refuses a tenant's sidecar.
func (h *Half) Reach() api.Reason { return h.sessions.Reach() }

// InUse reports whether this host has a session, or a plain hold or wait.
func (h *Half) InUse() bool {
	if h.sessions.HasSessions() {
		return true
	}
	waits, holds := h.plain.Count()
	return waits+holds > 0
}

// Census counts the sessions, waits and holds of this host's applications.
func (h *Half) Census() session.Census {
	c := h.sessions.Census()
	waits, holds := h.plain.Count()
	c.Waits, c.Holds = c.Waits+waits, c.Holds+holds
	return c
}

// Backlog returns how many acquires wait in this agent, because the leader is busy.
func (h *Half) Backlog() int { return h.sessions.Backlog() + h.plain.Backlog() }

// HoldAges returns the holds of this host's applications.
func (h *Half) HoldAges() []measure.Hold { return append(h.sessions.HoldAges(), h.plain.HoldAges()...) }

// Run runs the ticker until ctx ends, and then closes the applications' streams. It releases no lock of
// a living process.
func (h *Half) Run(ctx context.Context) {
	var ticker sync.WaitGroup
	defer ticker.Wait()
	ticker.Go(func() { h.tick(ctx) })
	<-ctx.Done()
	close(h.stopped)
	h.sessions.Close()
	h.plain.Close()
	h.sessions.Explain().Flush()
	h.watching.Close()
}

// EndOrphans ends the sessions that earlier runs of the named agent have left behind, until ctx ends.
func (h *Half) EndOrphans(ctx context.Context, agent string) {
	if h.cfg.Gone == nil {
		return
	}
	s := h.cfg.Sessions
	_ = orphans.Run(ctx, orphans.Config{ // it does not fail
		Agent: agent, Incarnation: s.Incarnation, Clock: s.Clock, Gone: h.cfg.Gone, Leader: h.plain, Sessions: h.sessions, Log: s.Log,
	})
}

// Wake makes the ticker check the deadlines at once.
func (h *Half) Wake() {
	sleep.Wake(h.wake)
}

// tick runs the deadlines and heartbeats of the sessions, and repeats plain requests.
func (h *Half) tick(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		var checked chan struct{}
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-h.wake:
		case checked = <-h.probes:
		}
		timer.Reset(h.sessions.Tick())
		h.plain.Retry()
		h.cfg.Ticked()
		if checked != nil {
			close(checked)
		}
	}
}

// ProbeTicker returns nil when the ticker has completed one check of the deadlines.
func (h *Half) ProbeTicker(ctx context.Context) error {
	probes, checked := h.probes, make(chan struct{})
	for {
		select {
		case probes <- checked:
			probes = nil // ask only once
		case <-checked:
			return nil
		case <-h.stopped:
			return errStopped
		case <-ctx.Done():
			return fmt.Errorf("the ticker does not answer: %w", ctx.Err())
		}
	}
}
