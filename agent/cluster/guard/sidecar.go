package guard

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/sleep"
)

// Link is the leader's end of a sidecar's link. Beat and Propose return false if the link must end.
type Link interface {
	// Beat renews the sidecar's sessions, except the listed ones.
	Beat(number uint64, except [][]byte) bool
	// Propose passes a valid command through Sidecar.Check and Sidecar.Reserve, and queues it.
	Propose(*linkpb.Propose) bool
	// Send passes a frame through Sidecar.Sending, and queues it. It never blocks.
	Send(*link.Down)
	// Close ends the link, and does not wait.
	Close()
}

// Sidecar guards the link of one sidecar.
type Sidecar struct {
	guard       *Guard
	login       tenants.Login
	tokenInFile atomic.Uint32 // from the latest heartbeat
	pod         string
	agent       string // the sidecar's name in the cluster
	incarnation uint64
	conn        link.TenantConn
	hasLocks    bool // at the login, the tenant had something in the state

	// Enrol sets these.
	*account
	prefix *defaultPrefix // nil if the sidecar has --prefix
	link   Link
	ctx    context.Context // ends with the link

	watches chan struct{}  // semaphore for long polls
	peeks   chan struct{}  // semaphore for watches that only ask for the newest position
	reading sync.WaitGroup // the goroutines that answer reads

	beating  sync.Mutex    // keeps heartbeats in order; lock it before the leader's mutex
	lastBeat atomic.Uint64 // number of the newest heartbeat that was handled
}

// NewSidecar prepares for the link of a sidecar that has logged in. It counts for nothing until Enrol.
func (g *Guard) NewSidecar(login tenants.Login, hello *linkpb.Hello, conn link.TenantConn) *Sidecar {
	g.findHolders()
	pod := cmp.Or(login.Pod, hello.Agent)
	return &Sidecar{
		guard: g, login: login, pod: pod, agent: login.Tenant.Name + "/" + pod, incarnation: hello.Incarnation, conn: conn,
		hasLocks: g.memoryOf(login.Tenant) > 0,
		watches:  make(chan struct{}, watchesMax), peeks: make(chan struct{}, peeksMax),
	}
}

// Name returns the sidecar's name in the cluster, "tenant/pod".
func (s *Sidecar) Name() string { return s.agent }

// Introduce tells the sidecar who it is. Call it after Enrol.
func (s *Sidecar) Introduce(w *linkpb.TenantWelcome) {
	w.Tenant, w.Agent, w.Prefixes, w.Expires = s.login.Tenant.Name, s.agent, s.prefixes(), s.expires()
}

// expires returns when the login token expires, in Unix seconds, or 0 for never.
func (s *Sidecar) expires() int64 {
	if s.login.Expires.IsZero() {
		return 0
	}
	return s.login.Expires.Unix()
}

// Enrol adds the sidecar to its tenant's account, or says why not. ctx must end when l is closed.
// Unless the sidecar is refused, the caller must call Dismiss.
func (s *Sidecar) Enrol(ctx context.Context, l Link) (refusal linkpb.Welcome_Refusal, detail string) {
	if command.ValidName(s.agent) != "" || strings.ContainsAny(s.pod, "/@") {
		return linkpb.Welcome_REFUSAL_DENIED, fmt.Sprintf("the sidecar's name %q must be printable, and have no / or @; correct its --name", s.pod)
	}
	s.guard.mu.Lock()
	defer s.guard.mu.Unlock()
	s.account, s.link, s.ctx = s.guard.accountOf(s.login.Tenant), l, ctx
	if s.needsDisputedPrefix() {
		return linkpb.Welcome_REFUSAL_DENIED, fmt.Sprintf("the leader's tenants file changes the first prefix of %s without confirming it; ask the cluster's operator to correct the file", s.tenant.Name)
	}
	if complaint := s.checkPlace(); complaint != "" {
		s.refused(causeSidecars, "", complaint)
		return linkpb.Welcome_REFUSAL_QUOTA, complaint
	}
	s.sidecars[s.incarnation] = s
	s.choosePrefix()
	s.audit(Event{What: "connect", Detail: s.login.Credential})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsent[s] = 0
	return linkpb.Welcome_REFUSAL_UNSPECIFIED, ""
}

// Dismiss undoes Enrol, and waits for the link's reads.
func (s *Sidecar) Dismiss() {
	s.mu.Lock()
	s.closeLocked(s)
	s.mu.Unlock()
	s.reading.Wait()
	s.guard.mu.Lock()
	defer s.guard.mu.Unlock()
	s.leavePlace()
	s.leavePrefix()
	sleep.Wake(s.guard.dismissed)
}
