// Package guard stands between tenants' sidecars and the leader (design section 13). It decides what a
// tenant may do and see (rights.go) and how much of it (account.go), and tells the audit log. It also
// deals with edits of the tenants file (prefix.go, leftovers.go).
//
// It checks no login token: agent/cluster/tenants does. Its tests need a real leader behind it, so they
// are in agent/cluster/leader.
//
// The leader runs [Guard.Run].
// The goroutines of a link belong to [Sidecar.Receive], and [Sidecar.Dismiss] waits for its reads.
package guard

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/watch"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
)

// Config is what a Guard needs of its leader. All fields are required, except Tenants and Audit.
type Config struct {
	Leadership *consensus.Leadership
	// Clock reads the host's CLOCK_BOOTTIME.
	Clock func() time.Duration
	// Changes has the newest changes of locks.
	Changes *watch.Replica
	// Read answers a read of locks or sessions.
	Read func(*linkpb.Query) *linkpb.QueryAnswer
	// ReadConfirmed is like Read, for a caller that has confirmed the leadership since the read arrived.
	ReadConfirmed func(*linkpb.Query) *linkpb.QueryAnswer
	// Tenants returns the entries of the tenants file. It is nil if this agent has none.
	Tenants func() []*tenants.Tenant
	// Audit gets what tenants do. It must not block.
	Audit func(Event)
}

// Guard has the accounts of all tenants during one leadership.
type Guard struct {
	cfg Config
	ctx context.Context // ends with the leadership
	// slots limits the commands of all tenants in the queue of proposals.
	slots *semaphore.Weighted
	// dismissed wakes Run when a link has ended, which is the first sign of an edit. Its capacity is 1.
	dismissed chan struct{}
	// leftovers is what Run has last found, or nil. A search can take seconds, so nobody waits for one.
	leftovers atomic.Pointer[leftovers]

	findingHolders sync.Mutex // guards holdersUntil; lock it before all others
	holdersUntil   time.Duration

	mu       sync.Mutex                // guards the rest; lock it after the leader's mutex, and before an account's
	accounts map[string]*account       // key: the tenant's name
	prefixes map[string]*defaultPrefix // likewise; they outlast the accounts
	holders  holders
}

// New makes the Guard of a leadership that ends with ctx.
func New(ctx context.Context, cfg Config) *Guard {
	g := &Guard{
		cfg: cfg, ctx: ctx, slots: semaphore.NewWeighted(allSlotsMax), dismissed: make(chan struct{}, 1),
		accounts: make(map[string]*account), prefixes: make(map[string]*defaultPrefix),
	}
	if cfg.Audit == nil {
		g.cfg.Audit = func(Event) {}
	} else {
		context.AfterFunc(ctx, cfg.Changes.Follow(g.auditChanges))
	}
	return g
}

// accountOf returns a tenant's account. If the tenant's entry has changed, it ends the links of the
// old account, so that no tenant has two. The caller holds mu.
func (g *Guard) accountOf(t *tenants.Tenant) *account {
	a := g.accounts[t.Name]
	if a != nil && reflect.DeepEqual(a.tenant, t) {
		return a
	}
	if a != nil {
		a.end()
		for _, s := range a.sidecars {
			s.link.Close()
			s.leavePlace() // its Dismiss may come after the next login
		}
	}
	a = g.newAccount(t)
	g.accounts[t.Name] = a
	return a
}

// Use returns how much of its quotas a tenant uses.
func (g *Guard) Use(t *tenants.Tenant) *linkpb.TenantUse {
	use := &linkpb.TenantUse{
		Name: t.Name, SidecarsMax: uint32(t.Quotas.Sidecars), MemoryBytesMax: uint64(t.Quotas.Memory),
		RequestsPerSecondMax: uint32(t.Quotas.RequestsPerSecond), MemoryBytes: uint64(g.memoryOf(t)),
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if a := g.accounts[t.Name]; a != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		use.Sidecars, use.Requests, use.Refusals = uint32(len(a.sidecars)), a.count, maps.Clone(a.refusals)
	}
	return use
}

func (g *Guard) memoryOf(t *tenants.Tenant) (bytes int64) {
	g.cfg.Leadership.Node().Inspect(func(state *fsm.State) { bytes = state.TenantBytes(t.Name) })
	return bytes
}

// nextSearch returns when a search through the state that has just ended may be repeated. Like lists,
// searches take at most a tenth of a CPU.
func (g *Guard) nextSearch(began, interval time.Duration) time.Duration {
	now := g.cfg.Clock()
	return max(began+interval, now+listRest*(now-began))
}

// Problems returns what edits of the tenants file have left for the operator to fix. It needs Config.Tenants.
func (g *Guard) Problems() (problems []*tenants.Problem) {
	for _, t := range g.cfg.Tenants() {
		if p := g.prefixProblem(t); p != nil {
			problems = append(problems, p)
		}
	}
	return append(problems, g.leftoverProblems()...)
}

// sidecarsOf returns a tenant's connected sidecars, in the order of their names. The caller holds mu.
func (g *Guard) sidecarsOf(tenant string) []*Sidecar {
	a := g.accounts[tenant]
	if a == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(a.sidecars), func(x, y *Sidecar) int { return strings.Compare(x.agent, y.agent) })
}

// firstSidecar returns the first of sidecarsOf that matches, or nil. It does not sort, because each status
// calls it. The caller holds mu.
func (g *Guard) firstSidecar(tenant string, matches func(*Sidecar) bool) (first *Sidecar) {
	a := g.accounts[tenant]
	if a == nil {
		return nil
	}
	for _, s := range a.sidecars {
		if matches(s) && (first == nil || s.agent < first.agent) {
			first = s
		}
	}
	return first
}

// Links describes the links of a tenant's sidecars, in the order of their names.
func (g *Guard) Links(tenant string) (links []*linkpb.TenantLink) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sidecarsOf(tenant) {
		links = append(links, &linkpb.TenantLink{Agent: s.Name(), Credential: s.login.Credential, Expires: s.expires(), TokenInFile: s.nextToken(), Pins: s.login.Pins})
	}
	return links
}
