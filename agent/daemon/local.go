package daemon

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/uds"
	"github.com/raftlock/raftlock/uds/limit"
)

// localAgent is what *agent.Agent and *tenant.Sidecar have in common.
type localAgent interface {
	service.Local
	Run(context.Context) error
	Started() bool
	Progress(context.Context) error
}

// hostParts are what an agent of any role needs to serve this host's applications.
type hostParts struct {
	limiter  *limit.Limiter
	policy   session.Policy // nil: there is none
	services service.Config
}

// openHost opens the kernel's clock and the policy.
func (d *Daemon) openHost() (h hostParts, err error) {
	if d.kernel, err = newKernel(); err != nil {
		return h, err
	}
	limits := d.opt.Limits()
	limits.Log = d.log
	h.limiter = limit.New(limits)
	h.services = service.Config{
		Clock: d.kernel.clock, Wall: time.Now, Rand: rand.Reader, Metrics: d.opt.Telemetry.Instruments(),
		Peer: d.kernel.peer, Identity: identity, Departure: uds.Departure, PrepareAnswer: uds.PrepareAnswer, Limiter: h.limiter, Memory: requestMemory{},
		Concurrent: d.opt.Limits().Concurrent, Connection: uds.Connection, Caller: caller,
		LocalLists: limit.NewTurns(), LeaderLists: limit.NewTurns(), Version: d.opt.Version, Log: d.log, KernelLimits: d.kernel.Limits(),
	}
	if d.opt.Audit != nil {
		h.services.Audit = d.opt.Audit.Record
	}
	if d.opt.PolicyFile != "" {
		if d.rules, err = openRules(d.opt, d.kernel.clock); err != nil {
			return h, err
		}
		d.kernel.Places, h.policy, h.services.Policy = true, sessionRules{d.rules}, requestRules{d.rules}
	}
	return h, nil
}

// serve sets the agent and the services behind the sockets.
func (d *Daemon) serve(a localAgent, services *service.API) {
	d.local, d.api = a, services
	if d.rules != nil {
		d.rules.Updated, d.rules.forgetGone = a.Sessions().PolicyChanged, services.ForgetGone
	}
}

// requestMemory implements service.Memory. It charges memory to the connection on which a request
// arrived.
type requestMemory struct{}

func (requestMemory) Full(ctx context.Context) error { return limit.Full(ctx) }

func (requestMemory) Count(ctx context.Context, n int) { limit.Count(ctx, n) }
