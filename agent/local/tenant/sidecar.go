package tenant

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/route"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// Config is what New needs. The fields from Gone on may be empty, and are as in agent.Config.
type Config struct {
	// Name is the sidecar's name within its tenant. A token that names a pod overrides it.
	Name string
	// Join has at least one address of the servers' port for tenants.
	Join []string
	// Token returns the token. It is called for each login, and every few seconds.
	Token func() (string, error)
	// TokenFile names the file that Token reads, for messages.
	TokenFile string
	// Dial is like link.DialTenant. If the server is not one of the cluster's, its error is
	// a route.LoginError.
	Dial func(ctx context.Context, address string, login *linkpb.Login) (link.UpConn, *linkpb.Welcome, error)
	// Pins are the certificates that Dial accepts. The servers show them to the operator.
	Pins []string
	// Prefix is put before lock names. If it is nil, that is the tenant's first prefix.
	Prefix *string
	Store  Store
	// Clock reads the host's CLOCK_BOOTTIME. Rand must be cryptographically secure.
	Clock func() time.Duration
	Rand  io.Reader
	Log   *slog.Logger

	Gone           func(*command.Process) bool
	Problems       *finding.Board
	Admit          func(identity, command string, pid int32) (later time.Duration, ok bool)
	Policy         session.Policy
	Limits         string
	TracerProvider trace.TracerProvider
	Metrics        *telemetry.Instruments
	Audit          func(audit.Event)
	Caller         func(context.Context) audit.Caller
}

// Store keeps small files durably. Load returns nil if there is none.
type Store interface {
	Load(key string) ([]byte, error)
	Save(key string, value []byte) error
}

// Sidecar is a tenant's agent. It implements service.Tenant.
type Sidecar struct {
	*local.Half
	cfg    Config
	secret [32]byte // proves the incarnation
	router *route.Tenant

	known    chan struct{}            // closed when identity is first set
	identity atomic.Pointer[identity] // never nil
	wasReady atomic.Bool

	tokenInFile atomic.Uint32 // as in linkpb.Beat
	tokenIsJWT  atomic.Bool
}

// New makes a Sidecar. It starts nothing.
func New(cfg Config) (*Sidecar, error) {
	s := &Sidecar{cfg: cfg, known: make(chan struct{})}
	if _, err := io.ReadFull(cfg.Rand, s.secret[:]); err != nil {
		return nil, fmt.Errorf("generate a random incarnation: %w", err)
	}
	cluster, err := cfg.Store.Load(clusterFile)
	if err != nil {
		return nil, fmt.Errorf("load the cluster's id: %w", err)
	}
	s.identity.Store(&identity{TenantWelcome: &linkpb.TenantWelcome{Agent: cfg.Name, ClusterId: string(cluster)}})
	s.Half = local.New(local.Config{
		Sessions: session.Config{
			Agent: cfg.Name, Incarnation: s.Incarnation(), Clock: cfg.Clock, Log: cfg.Log, Tracer: tracing.Of(cfg.TracerProvider),
			Admit: cfg.Admit, Limits: cfg.Limits, Policy: cfg.Policy, Metrics: recorder{cfg.Metrics, s}, Audit: cfg.Audit,
			CheckName: func(lock string) string { return s.Prefix().Check(lock) }, Tenant: true,
			Report: func(b *linkpb.Beat) { b.TokenInFile = s.tokenInFile.Load() },
		},
		Caller: cfg.Caller, Gone: cfg.Gone,
		Ticked: func() { s.Started() }, // notes the moment, whether or not a probe asks
	})
	s.router = route.NewTenant(route.TenantConfig{
		Join: cfg.Join, Login: s.login, Accept: s.accept, Parts: s.Parts(), Sessions: s.Sessions(), Log: cfg.Log,
	})
	return s, nil
}

// Incarnation returns the random id of this run.
func (s *Sidecar) Incarnation() uint64 { return link.Incarnation(s.secret[:]) }

// Run runs the sidecar until ctx ends. It releases no lock of a living process.
func (s *Sidecar) Run(ctx context.Context) error {
	stopObserving, err := s.cfg.Metrics.Observe(s.observed)
	if err != nil {
		return fmt.Errorf("register the agent's metrics: %w", err)
	}
	defer stopObserving()
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { s.router.Run(ctx) })
	group.Go(func() { s.followToken(ctx) })
	group.Go(func() {
		select {
		case <-s.known:
			s.EndOrphans(ctx, s.Name())
		case <-ctx.Done():
		}
	})
	s.Half.Run(ctx)
	return nil
}

// Progress returns nil when the ticker and the router have answered. It needs no server.
func (s *Sidecar) Progress(ctx context.Context) error {
	if err := s.ProbeTicker(ctx); err != nil {
		return err
	}
	return s.router.Probe(ctx)
}
