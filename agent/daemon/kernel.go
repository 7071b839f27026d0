package daemon

import (
	"context"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/uds"
)

// kernel translates what this host's kernel says about processes into the types
// of package agent.
type kernel struct {
	*uds.Kernel
	clock func() time.Duration
}

func newKernel() (*kernel, error) {
	clock, err := uds.Clock()
	if err != nil {
		return nil, err
	}
	return &kernel{Kernel: uds.NewKernel(), clock: clock}, nil
}

// peer returns the process that sent a request over a Unix socket.
func (k *kernel) peer(ctx context.Context) (session.Peer, bool) {
	p, ok := uds.PeerFrom(ctx)
	if !ok {
		return nil, false
	}
	exited, stop := p.Watch()
	return &process{peer: p, exited: exited, stop: sync.OnceFunc(stop)}, true
}

// identity returns the user that a request is rate limited as: the user of the connecting process.
// All TCP callers count as one user.
func identity(ctx context.Context) (string, bool) {
	if p, ok := peerIn(ctx); ok {
		return p.Identity(), true
	}
	return httpIdentity, ctx.Value(overHTTP{}) != nil
}

// onBehalfOf is the context key for the *uds.Peer on whose behalf the agent makes an internal
// request.
type onBehalfOf struct{}

// peerIn returns the process for which a request is made.
func peerIn(ctx context.Context) (*uds.Peer, bool) {
	if p, ok := ctx.Value(onBehalfOf{}).(*uds.Peer); ok {
		return p, true
	}
	return uds.PeerFrom(ctx)
}

// caller returns the process that sent a request over a Unix socket, for the audit log. For a
// request over TCP, the process is unknown.
func caller(ctx context.Context) audit.Caller {
	p, ok := uds.PeerFrom(ctx)
	if !ok {
		return audit.Caller{User: httpIdentity}
	}
	return audit.Caller{User: p.Identity(), PID: p.PID, Command: p.Command}
}

// gone reports whether a process recorded in the Raft log has certainly exited.
func (k *kernel) gone(p *command.Process) bool {
	return k.Gone(uds.Recorded{
		PID: p.Pid, StartTicks: p.StartTicks, BootID: p.BootId,
		PIDNamespace: p.PidNamespace, InitialNamespace: p.InitialNamespace,
		PidfdInode: p.PidfdInode,
	})
}

// process implements session.Descendant.
type process struct {
	peer   *uds.Peer
	exited <-chan struct{}
	stop   func()
}

func (p *process) Process() *command.Process {
	r := p.peer.Recorded()
	return &command.Process{
		Pid: r.PID, StartTicks: r.StartTicks, BootId: r.BootID,
		PidNamespace: r.PIDNamespace, InitialNamespace: r.InitialNamespace,
		PidfdInode: r.PidfdInode,
	}
}

func (p *process) Identity() string { return p.peer.Identity() }

func (p *process) Command() string { return p.peer.Command }

func (p *process) Same(q session.Peer) bool {
	other, ok := q.(*process)
	return ok && p.peer.Same(other.peer)
}

func (p *process) Ancestors() (found []session.Ancestor) {
	for _, a := range p.peer.Ancestors() {
		found = append(found, session.Ancestor(a))
	}
	return found
}

func (p *process) Exited() <-chan struct{} { return p.exited }

// Release stops watching for the process's exit.
func (p *process) Release() { p.stop() }
