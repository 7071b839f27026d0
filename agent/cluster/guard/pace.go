package guard

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// Each second, a pace allows paceFactor times the tenant's quota of requests, and at least paceMin
	// units. A unit is one frame, or bytesPerUnit bytes.
	paceFactor   = 4
	paceMin      = 1000
	bytesPerUnit = 1 << 10
	// paceStep is how often a tenant that is over its pace may go on. Its commands then share few log
	// entries, and the log is mostly idle for the other tenants.
	paceStep = 50 * time.Millisecond
)

// pace is a token bucket that can be in debt, for work that cannot be refused.
type pace struct {
	bucket *rate.Limiter
	clock  func() time.Duration
}

func newPace(q tenants.Quotas, clock func() time.Duration) pace {
	return pace{perSecond(max(paceFactor*q.RequestsPerSecond, paceMin)), clock}
}

func perSecond(n int) *rate.Limiter { return rate.NewLimiter(rate.Limit(n), n) }

// spend takes units, and returns how long it takes to pay the debt.
func (p pace) spend(units int) time.Duration {
	now := time.Unix(0, 0).Add(p.clock())
	return p.bucket.ReserveN(now, min(units, p.bucket.Burst())).DelayFrom(now)
}

// await takes units, and waits until the debt is paid. It returns false if ctx has ended.
func (p pace) await(ctx context.Context, units int) bool {
	wait := p.spend(units)
	return wait == 0 || sleep.For(ctx, wait+paceStep-(p.clock()+wait)%paceStep)
}
