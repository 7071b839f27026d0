package guard

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/local/watch"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/typed"
)

// This file limits how much a tenant takes from the leader. What begins something is refused above
// a quota. Releases and heartbeats must not be refused, so the leader handles them more slowly instead (pace.go).

const (
	// slotsMax limits a tenant's commands in the queue of proposals, and allSlotsMax those of all tenants,
	// which leaves half of the queue to hosts. A large or costly command takes several slots.
	slotsMax    = 256
	allSlotsMax = 2048

	// unsentMax limits the answers that a tenant's sidecars have not read, in bytes.
	unsentMax = 16 << 20
	// frameBytes is about how much memory a frame takes besides its encoding.
	frameBytes = 128
)

// The causes of refusals, in TenantUse.refusals.
const (
	causeDenied   = "denied"
	causeSidecars = "sidecars"
	causeMemory   = "memory"
	causeRate     = "requests-per-second"
)

// account has what a tenant uses during one leadership.
type account struct {
	tenant *tenants.Tenant
	clock  func() time.Duration

	requests, logins *rate.Limiter
	audits           *rate.Limiter // of refusals
	// pace counts frames and their answers. The answers to watches have their own, or hundreds of them
	// would hold up releases. decodePace counts the batches in the shared backlog, and holds up heartbeats.
	pace, watchPace, decodePace pace
	slots, backlog              *semaphore.Weighted
	gets, lists, listTurn       chan struct{} // semaphores, see reads.go

	// changes returns the tenant's part of the lock changes. The first call holds up the state machine
	// for milliseconds, so that part is kept until end is called.
	changes func() *watch.Replica
	end     context.CancelFunc

	sidecars      map[uint64]*Sidecar // key: the incarnation; the Guard's mutex guards it
	subscriptions atomic.Int64        // see Sidecar.Subscribed

	mu       sync.Mutex // guards the rest; it is locked last
	count    uint64
	refusals map[string]uint64
	unsent   map[*Sidecar]int
	// unsentSum is the sum of unsent.
	unsentSum int
}

func (g *Guard) newAccount(t *tenants.Tenant) *account {
	ctx, end := context.WithCancel(g.ctx)
	return &account{
		tenant: t, clock: g.cfg.Clock, end: end,
		changes: sync.OnceValue(func() *watch.Replica {
			part, stop := g.cfg.Changes.Only(t.Has)
			context.AfterFunc(ctx, stop)
			return part
		}),
		pace: newPace(t.Quotas, g.cfg.Clock), watchPace: newPace(t.Quotas, g.cfg.Clock), decodePace: newPace(t.Quotas, g.cfg.Clock),
		requests: perSecond(t.Quotas.RequestsPerSecond),
		logins:   perSecond(2*t.Quotas.Sidecars + 10), // a failover fits, and a reconnect loop does not
		audits:   rate.NewLimiter(1, 20),
		slots:    semaphore.NewWeighted(slotsMax), backlog: semaphore.NewWeighted(sharedBacklogMax),
		gets: make(chan struct{}, getsMax), lists: make(chan struct{}, listsMax), listTurn: make(chan struct{}, 1),
		sidecars: map[uint64]*Sidecar{}, refusals: map[string]uint64{}, unsent: map[*Sidecar]int{},
	}
}

// now is the leader's clock in the form that package rate needs.
func (a *account) now() time.Time { return time.Unix(0, 0).Add(a.clock()) }

// slotsOf returns how many slots a command takes. So the commands in the queue add only a few MiB
// to the state, and take a few milliseconds to apply.
func slotsOf(c *command.Command, bytes int) int64 {
	n := 1 + bytes>>12 + len(c.AckAbove)/16
	switch {
	case c.GetRevoke() != nil, c.GetReclaim() != nil: // they may concern thousands of holders
		n += 63
	case command.PageOf(c) != nil:
		n += 7
	}
	return int64(min(n, slotsMax))
}

// workOf returns how many units of the pace the work of applying a small command is worth, beyond the usual.
func workOf(c *command.Command, s *fsm.State) int {
	switch {
	case c.GetRevoke() != nil, c.GetReclaim() != nil:
		return s.Holders(command.LockOf(c)) / 4
	case command.PlainReleaseOf(c) != nil && s.Holders(command.LockOf(c)) > 0:
		return 8 // admitRelease searches the past changes
	case command.PageOf(c) != nil:
		sess, _ := s.Session(fsm.ID(c.Session))
		return (sess.Holds + sess.Waits + sess.Answers) / 256
	}
	return 0
}

// checkMemory refuses what would add to a tenant that has no memory left. Answers and acknowledgements
// are needed to give locks back, so they may take the same amount again.
func (a *account) checkMemory(c *command.Command, s *fsm.State) *command.Result {
	used, quota := s.TenantBytes(a.tenant.Name), a.tenant.Quotas.Memory
	if used < quota || !s.Adds(c) && !(a.farOverMemory(s) && s.AddsRecord(c)) {
		return nil
	}
	return &command.Result{Code: command.Code_CODE_LIMIT, Limit: command.Limit_LIMIT_TENANT_MEMORY, Detail: fmt.Sprintf(
		"tenant %s has used up its quota \"memory\": its locks and sessions take %s of %s; release locks, or ask the cluster's operator for a higher quota",
		a.tenant.Name, typed.Size(used), typed.Size(quota))}
}

// farOverMemory reports whether the tenant takes twice its quota.
func (a *account) farOverMemory(s *fsm.State) bool {
	return s.TenantBytes(a.tenant.Name)/2 >= a.tenant.Quotas.Memory
}

// checkRate counts a request that begins something, and refuses it above the quota.
func (a *account) checkRate() *command.Result {
	if a.requests.AllowN(a.now(), 1) {
		return nil
	}
	return &command.Result{Code: command.Code_CODE_RATE_LIMITED, Detail: fmt.Sprintf(
		"tenant %s is over its quota \"requests-per-second\" of %d; try again later", a.tenant.Name, a.tenant.Quotas.RequestsPerSecond)}
}

// queued counts bytes that wait to be sent on a link, or that were sent if the number is negative.
// If the tenant has too many, the link with the most ends.
func (a *account) queued(s *Sidecar, bytes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, open := a.unsent[s]; !open {
		return
	}
	a.unsent[s] += bytes
	a.unsentSum += bytes
	if a.unsentSum > unsentMax {
		a.closeLocked(slices.MaxFunc(slices.Collect(maps.Keys(a.unsent)), func(x, y *Sidecar) int { return a.unsent[x] - a.unsent[y] }))
	}
}

func (a *account) closeLocked(s *Sidecar) {
	s.link.Close()
	a.unsentSum -= a.unsent[s]
	delete(a.unsent, s)
}
