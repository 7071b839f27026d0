package policy

import (
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// quota is one item of the file's list of quotas. Each limit is 0 if there is none.
type quota struct {
	line  int
	locks []string // patterns; none: every lock
	who   []selector

	held, kept, waiting, sessions, rate int
}

// Counts tracks each user's locks and requests, and enforces the quotas of a policy. It can be
// used from any goroutine.
type Counts struct {
	mu     sync.Mutex // guards the rest, and all claims
	policy *Policy
	claims map[*Claim]struct{}
	uses   map[useKey]*use
	// plain has the locks held without a session, and minimums the running minimum times, by their
	// hold's token. looked is the time of the last sweep for expired ones.
	plain    map[plainKey]*Claim
	minimums map[uint64]*Claim
	looked   time.Duration
}

// useKey identifies one user's usage of one quota.
type useKey struct {
	quota int // index in Policy.quotas
	tcp   bool
	uid   uint32
}

// use is one user's usage of one quota.
type use struct {
	held, kept, waiting int
	requests            *rate.Limiter
}

// plainKey names a hold without a session.
type plainKey struct{ lock, owner string }

// Claim counts one held or requested lock, or one minimum time, against a user's quotas. A nil *Claim is valid.
type Claim struct {
	counts *Counts
	caller Caller
	lock   string
	in     []*use
	state  claimState
	token  uint64        // of a plain hold
	until  time.Duration // when the plain hold's lease or the minimum time ends
	// reserved counts the request's minimum time until the grant, and minimum is its length.
	reserved *Claim
	minimum  time.Duration
}

type claimState uint8

const (
	trying  claimState = iota // requested without waiting
	waiting                   // requested, and may be queued
	held
	kept // a minimum time: see kept.go
	ended
)

// Over says which quota a request would exceed. Its zero value means none.
type Over struct {
	Text string
	// Later is the retry delay if the request rate was exceeded. Otherwise it is 0.
	Later time.Duration
}

// NewCounts makes a Counts.
func NewCounts(p *Policy) *Counts {
	return &Counts{policy: p, claims: map[*Claim]struct{}{}, uses: map[useKey]*use{}, plain: map[plainKey]*Claim{}, minimums: map[uint64]*Claim{}}
}

// Use switches to the quotas of p. Existing claims count against them too.
func (c *Counts) Use(p *Policy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.policy, c.uses = p, map[useKey]*use{}
	for claim := range c.claims {
		claim.in = c.usesOf(claim)
		claim.count(1)
	}
}

// usesOf returns the usages against which a claim counts. The caller holds mu.
func (c *Counts) usesOf(claim *Claim) (in []*use) {
	if claim.state != kept {
		for i := range c.policy.quotasFor(&claim.caller, claim.lock) {
			in = append(in, c.use(i, &claim.caller))
		}
		return in
	}
	// A minimum time counts for its user from any group, unit or pod, because the cluster remembers only the user.
	for i := range c.policy.quotas {
		if q := &c.policy.quotas[i]; q.kept > 0 && covers(q.locks, claim.lock) {
			in = append(in, c.use(i, &claim.caller))
		}
	}
	return in
}

// quotasFor yields the quotas that apply to this user and lock, each with its index. If the user cannot be
// matched for certain, a quota applies. lock is empty for requests that name no lock.
func (p *Policy) quotasFor(c *Caller, lock string) iter.Seq2[int, *quota] {
	return func(yield func(int, *quota) bool) {
		for i := range p.quotaIndex.items(c, lock) {
			q := &p.quotas[i]
			if fits, _ := fitsAny(q.who, c); fits != no && (lock != "" || len(q.locks) == 0) && !yield(i, q) {
				return
			}
		}
	}
}

// use returns a user's usage of quota i. The caller holds mu.
func (c *Counts) use(i int, caller *Caller) *use {
	key := useKey{quota: i, tcp: caller.TCP, uid: caller.UID}
	u := c.uses[key]
	if u == nil {
		u = &use{}
		if q := c.policy.quotas[i]; q.rate > 0 {
			u.requests = rate.NewLimiter(rate.Limit(q.rate), q.rate)
		}
		c.uses[key] = u
	}
	return u
}

// Request charges a request to the requests-per-second quotas. lock is empty if the request names
// no lock.
func (c *Counts) Request(caller Caller, lock string, now time.Time) Over {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, q := range c.policy.quotasFor(&caller, lock) {
		if q.rate == 0 {
			continue
		}
		r := c.use(i, &caller).requests.ReserveN(now, 1)
		if later := r.DelayFrom(now); later > 0 {
			r.CancelAt(now)
			return Over{fmt.Sprintf("%s sends more than %d requests a second%s, and %s:%d allows no more; try again in %v",
				caller, q.rate, q.about(), c.policy.file, q.line, later.Round(time.Millisecond)), later}
		}
	}
	return Over{}
}

// about formats the quota's lock patterns for a rate limit error.
func (q *quota) about() string {
	if len(q.locks) == 0 {
		return ""
	}
	return " about " + strings.Join(q.locks, ", ")
}

// Open checks the session quotas for a user who wants another session, and already has the given
// number. A quota's lock patterns do not apply to sessions.
func (c *Counts) Open(caller Caller, sessions int) Over {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, q := range c.policy.quotas {
		if fits, _ := fitsAny(q.who, &caller); q.sessions > 0 && sessions >= q.sessions && fits != no {
			return Over{Text: fmt.Sprintf("%s has too many sessions: %d on this host, and %s:%d allows %d; close some", caller, sessions, c.policy.file, q.line, q.sessions)}
		}
	}
	return Over{}
}

// Ask is what the quotas need to know of an acquire.
type Ask struct {
	Lock string
	// MayWait is false for a try.
	MayWait bool
	// Minimum is the lock's minimum time, or 0.
	Minimum time.Duration
}

// Take charges an acquire to the user's quotas, or reports which quota it would exceed. A waiting
// request also counts against the held limit, because it can be granted at any time.
func (c *Counts) Take(caller Caller, ask Ask, now time.Duration) (*Claim, Over) {
	c.mu.Lock()
	defer c.mu.Unlock()
	claim := &Claim{counts: c, caller: caller, lock: ask.Lock, minimum: ask.Minimum}
	if ask.MayWait {
		claim.state = waiting
	}
	for i, q := range c.policy.quotasFor(&caller, ask.Lock) {
		u := c.use(i, &caller)
		if q.held > 0 && u.held+u.waiting >= q.held {
			c.endExpired(now)
		}
		switch all := u.held + u.waiting; {
		case q.held > 0 && all >= q.held:
			return nil, Over{Text: fmt.Sprintf("%s has too many locks%s: %d held and %d waiting, and %s:%d allows %d together; release some",
				caller, q.named(), u.held, u.waiting, c.policy.file, q.line, q.held)}
		case ask.MayWait && q.waiting > 0 && u.waiting >= q.waiting:
			return nil, Over{Text: fmt.Sprintf("%s waits for too many locks%s: %d, and %s:%d allows %d; try again later, or do not wait",
				caller, q.named(), u.waiting, c.policy.file, q.line, q.waiting)}
		}
		claim.in = append(claim.in, u)
	}
	if ask.Minimum > 0 {
		if over := c.checkKept(caller, ask.Lock, now); over.Text != "" {
			return nil, over
		}
		claim.reserved = c.addMinimum(caller, ask.Lock)
	}
	c.add(claim)
	return claim, Over{}
}

// named formats the quota's lock patterns for a lock count error.
func (q *quota) named() string {
	if len(q.locks) == 0 {
		return ""
	}
	return " (" + strings.Join(q.locks, ", ") + ")"
}

// Retake counts an existing hold or wait again, without enforcing the quotas.
func (c *Counts) Retake(caller Caller, lock string) *Claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.retake(caller, lock)
}

func (c *Counts) retake(caller Caller, lock string) *Claim {
	claim := &Claim{counts: c, caller: caller, lock: lock, state: waiting}
	claim.in = c.usesOf(claim)
	c.add(claim)
	return claim
}

func (c *Counts) add(claim *Claim) {
	c.claims[claim] = struct{}{}
	claim.count(1)
}

// count adds n to the user's usage of each quota that applies.
func (x *Claim) count(n int) {
	for _, u := range x.in {
		switch x.state {
		case waiting:
			u.waiting += n
		case kept:
			u.kept += n
		default:
			u.held += n
		}
	}
}

// Held notes that the user has got the lock.
func (x *Claim) Held() {
	if x != nil {
		x.counts.mu.Lock()
		defer x.counts.mu.Unlock()
		x.become(held)
	}
}

// End notes that the user neither holds the lock nor waits for it any more.
func (x *Claim) End() {
	if x != nil {
		x.counts.mu.Lock()
		defer x.counts.mu.Unlock()
		x.become(ended)
	}
}

// become changes the claim's state and updates the usage. The caller holds Counts.mu.
func (x *Claim) become(state claimState) {
	if x.state == ended || x.state == state {
		return
	}
	x.count(-1)
	x.state = state
	if state == ended {
		delete(x.counts.claims, x)
		if x.reserved != nil {
			x.reserved.become(ended)
			x.reserved = nil
		}
		return
	}
	x.count(1)
}
