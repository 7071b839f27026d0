package tenants

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/filewatch"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/typed"
)

// ErrDenied is wrapped by the errors of Admit. Their text may be shown to whoever sent the token.
var ErrDenied = errors.New("the token is refused")

// shortHash is how much of a Hash identifies a token or a file for people.
const shortHash = len("sha256:") + 8

// Config is what NewRegistry needs. Wall and Log are required.
type Config struct {
	// Path is the tenants file.
	Path string
	// Accounts checks ServiceAccount tokens. If it is nil, they are refused.
	Accounts *Accounts
	// Store keeps the tenants' first prefixes across restarts. It may be nil.
	Store Store
	// Memory is how many bytes of memory this agent may use, or 0 if that is unknown.
	Memory int64
	Wall   func() time.Time
	Log    *slog.Logger
}

// Registry has the tenants of the last valid tenants file. Any goroutine may call its methods.
type Registry struct {
	cfg Config

	// loading guards loaded, and is held while the history changes; take it before mu. It is a channel because
	// it is held during a write to disk, and waiting for a mutex would stop virtual time.
	loading chan struct{}
	loaded  *file

	mu                    sync.Mutex // guards the rest
	text                  string
	digest, entriesDigest string // as in linkpb.TenantPort
	tenants               []*Tenant
	grants                map[string]*grant // the keys are those of file.owners
	invalid               error             // why the newest file was not loaded
	history               history
	historyData           []byte // history, encoded
	historyDigest         string
	disputed              []string // the tenants whose first prefix is disputed
	dispute               error    // describes them
	remarks               []string
}

// grant is what one token, or the tokens of one namespace, may do. It is revoked when that changes.
type grant struct {
	tenant  *Tenant
	revoked context.Context
	revoke  context.CancelFunc
}

// NewRegistry makes a Registry without tenants.
func NewRegistry(cfg Config) *Registry { return &Registry{cfg: cfg, loading: make(chan struct{}, 1)} }

// Open makes a Registry, and loads the file.
func Open(cfg Config) (*Registry, error) {
	r := NewRegistry(cfg)
	contents, err := filewatch.Read(cfg.Path)
	if err != nil {
		return nil, err
	}
	return r, r.Load(contents[0])
}

// Run loads the file again when it changes, until ctx ends. Then it returns nil.
func (r *Registry) Run(ctx context.Context) error {
	r.mu.Lock()
	known := []string{r.text}
	r.mu.Unlock()
	filewatch.Run(ctx, known, func(contents []string, err error) {
		if err == nil {
			err = r.Load(contents[0])
		}
		if err != nil {
			r.cfg.Log.Error("cannot reload the tenants file: keeping the previous one", key.Error, err)
		} else {
			for _, remark := range r.Remarks() {
				r.cfg.Log.Warn("possible mistake in the tenants file", "reason", remark)
			}
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.invalid = err
	}, r.cfg.Path)
	return nil
}

// Load replaces the tenants by those in text, and ends the logins whose token or tenant is gone or has
// changed. If text is invalid, or changes a first prefix without confirming it, it changes nothing.
func (r *Registry) Load(text string) error {
	f, err := parse(r.cfg.Path, text)
	if err != nil {
		return err
	}
	r.loading <- struct{}{}
	defer func() { <-r.loading }()
	if err := r.remember(f); err != nil {
		return err
	}
	r.mu.Lock()
	old := r.grants
	r.text, r.tenants, r.grants = text, f.tenants, map[string]*grant{}
	r.remarks = f.remarks
	r.digest, r.entriesDigest = Hash(text)[:shortHash], f.entriesDigest()
	for name, t := range f.owners {
		g := old[name]
		if g != nil && reflect.DeepEqual(g.tenant, t) {
			delete(old, name)
		} else {
			g = &grant{tenant: t}
			g.revoked, g.revoke = context.WithCancel(context.Background()) // it outlives every request
		}
		r.grants[name] = g
	}
	r.mu.Unlock()
	for _, g := range old {
		g.revoke()
	}
	r.cfg.Log.Info("read the tenants file", "tenants", len(f.tenants), "hash", r.Digest())
	if warning := r.Warning(); warning != nil {
		r.cfg.Log.Warn("possible mistake in the tenants file", "reason", finding.Sentence(warning.Finding))
	}
	return nil
}

// Tenants returns all tenants, sorted by name.
func (r *Registry) Tenants() []*Tenant {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.tenants)
}

// Remarks names the lines of the loaded file that are probably mistakes.
func (r *Registry) Remarks() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.remarks)
}

// Digest identifies the loaded file.
func (r *Registry) Digest() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.digest
}

// Warning says what is probably wrong with the loaded file, or returns nil.
func (r *Registry) Warning() *Problem {
	var sum int64
	for _, t := range r.Tenants() {
		sum += t.Quotas.Memory
	}
	if r.cfg.Memory == 0 || sum <= r.cfg.Memory {
		return nil
	}
	return NewProblem(finding.TenantsQuotas.New(finding.Values{"quotas": typed.Size(sum), "memory": typed.Size(r.cfg.Memory)}))
}

// Admit checks a token. Until stop is called, end is called in a goroutine of its own when the token
// expires or is removed, or its tenant changes. That may happen twice.
func (r *Registry) Admit(ctx context.Context, token string, end func()) (login Login, stop func(), err error) {
	g, login, err := r.find(ctx, strings.TrimSpace(token))
	if err != nil {
		return Login{}, nil, fmt.Errorf("%w: %w", ErrDenied, err)
	}
	login.Tenant, login.registry = g.tenant, r
	unwatch := context.AfterFunc(g.revoked, end)
	if login.Expires.IsZero() {
		return login, func() { unwatch() }, nil
	}
	expiry := time.AfterFunc(login.Expires.Sub(r.cfg.Wall()), end)
	return login, func() { unwatch(); expiry.Stop() }, nil
}

func (r *Registry) find(ctx context.Context, token string) (*grant, Login, error) {
	hash := Hash(token)
	switch g := r.grant(hash); {
	case token == "":
		return nil, Login{}, errors.New("it is empty")
	case g != nil:
		return g, Login{Credential: hash[:shortHash]}, nil
	case strings.Count(token, ".") != 2:
		return nil, Login{}, fmt.Errorf("no tenant in the servers' tenants file has its hash, which begins with %s", hash[:shortHash])
	case r.cfg.Accounts == nil:
		return nil, Login{}, errors.New("the servers accept no ServiceAccount tokens, because they have no --tenants-audience")
	}
	namespace, login, err := r.cfg.Accounts.check(ctx, token, r.cfg.Wall())
	if err != nil {
		return nil, Login{}, err
	}
	if g := r.grant(namespaceKey(namespace)); g != nil {
		return g, login, nil
	}
	return nil, Login{}, fmt.Errorf("the namespace %s belongs to no tenant", namespace)
}

func (r *Registry) grant(name string) *grant {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.grants[name]
}
