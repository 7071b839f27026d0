package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// leaseCheck checks that a holder deadline has passed, on the holder's own clock, before anybody else
// is granted the lock (design sections 1 and 5). It checks at the instant of the grant, and repeatedly
// afterwards, because the deadline must not move forward again either.
//
// Holders of a shared lock have one token, and a permit excludes only holders of the same permit. No
// deadline has to pass between them.
type leaseCheck struct {
	newest map[string]*newest
	// permits says which permit a token is for.
	permits map[uint64]uint32
	// off switches most of this off: clocks are out of bounds, so leases promise nothing.
	off bool
	// overdue says since when reads have shown a token whose session's lease has ended.
	// wrote says when the leader made each committed entry.
	overdue map[endedLease]time.Duration
	wrote   map[uint64]time.Duration
	// term is that of the last entry, and termFrom the index of its first.
	term, termFrom uint64
	// ttls has each session's TTL, and shortened says when it last became smaller.
	ttls, shortened map[fsm.ID]time.Duration
	beliefs
}

// endedLease names a lease by its deadline. A late renewal starts another lease, which may end too before
// the next read.
type endedLease struct {
	token    uint64
	deadline time.Duration
}

// newest has the newest tokens of a lock. whole is that of the last hold without a permit.
// Permits have one each.
type newest struct {
	whole   uint64
	permits map[uint32]uint64
}

// oldToken names the token that a hold had before it was converted.
type oldToken struct {
	by    believer
	token uint64
}

// convertible is a claim whose hold can be converted.
type convertible interface{ owner() believer }

// beliefs has all grants of which somebody was told. Other checkers read it too.
type beliefs struct {
	owners map[fsm.ID]believer // by session, also for sessions that have ended
	claims map[string][]claim  // by lock
	// excused has tokens whose holder may still think that it holds the lock. An operator
	// can take a lock away at once, which is the one exception to the promise. And one
	// user of a plain hold can release it while others still use it.
	excused map[uint64]bool
	// turned has the new token of each hold that was converted, and former is its inverse.
	turned map[oldToken]uint64
	former map[uint64]oldToken
}

// claimsMax is how many claims of each lock are kept, the newest ones. An older claim was
// checked so often that it would have been found if it were still valid.
const claimsMax = 32

// overdueMax is how soon after its leader deadline a session must be ended.
const overdueMax = time.Second

func newLeaseCheck() *leaseCheck {
	return &leaseCheck{
		newest: map[string]*newest{}, permits: map[uint64]uint32{}, overdue: map[endedLease]time.Duration{}, wrote: map[uint64]time.Duration{},
		ttls: map[fsm.ID]time.Duration{}, shortened: map[fsm.ID]time.Duration{},
		beliefs: beliefs{
			owners: map[fsm.ID]believer{}, claims: map[string][]claim{}, excused: map[uint64]bool{},
			turned: map[oldToken]uint64{}, former: map[uint64]oldToken{},
		},
	}
}

func (c *leaseCheck) name() string { return "lease" }

func (c *leaseCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case opened:
		c.owners[o.session] = o.by
	case revoking:
		if o.now {
			c.excused[o.token] = true
		}
	case yielding:
		c.excused[o.token] = true
	case *committed:
		if o.term > c.term { // a new leader starts the leases again
			c.term, c.termFrom = o.term, o.index
			clear(c.overdue)
		}
		c.wrote[o.index] = at - time.Since(time.Unix(0, o.entry.GetWallNanos()))
		o.events(func(e fsm.Event) { c.noteTTL(at, e) })
		for i, x := range o.entry.GetCommands() {
			// The liar may use the id of a session that has ended.
			if !o.outcome.Void && fsm.TenantOf(x.GetOpen().GetIdentity()) == lyingTenant && o.outcome.Results[i].Code == command.Code_CODE_OK {
				delete(c.owners, fsm.ID(x.Session))
			}
		}
		for _, x := range o.changes {
			if x.Became != lockmodel.Held {
				continue
			}
			c.grants(x)
			if wrong := c.overtaken(x.Lock); wrong != "" {
				return wrong
			}
		}
	case told:
		_, lock, _ := o.grant()
		c.claims[lock] = append(c.claims[lock], o.claim)
		if n := len(c.claims[lock]); n > claimsMax {
			c.claims[lock] = c.claims[lock][n-claimsMax:]
		}
		return c.overtaken(lock)
	case read:
		if o.index < c.termFrom { // a former leader's answer
			return c.outlived(o)
		}
		// A leader that can commit entries can also end the session. So this is an error
		// only if an entry was made after the time for ending the session was up, and the read
		// was answered after that entry. An older entry may have hung, and held up the end.
		if long := alone(c.overdue, endedLease{o.token, o.passed}, !o.over, at); long > overdueMax && at-c.wrote[o.index] < long-overdueMax {
			return fmt.Sprintf("%s is held with token %d, %v after its lease", o.lock, o.token, long)
		}
		return c.outlived(o)
	case looked:
		for _, lock := range slices.Sorted(maps.Keys(c.claims)) {
			if wrong := c.overtaken(lock); wrong != "" {
				return wrong
			}
		}
	}
	return ""
}

func (c *leaseCheck) noteTTL(at time.Duration, e fsm.Event) {
	if e.Kind != fsm.EventOpened && e.Kind != fsm.EventTTL {
		return
	}
	ttl := time.Duration(e.TTLNanos)
	if e.Kind == fsm.EventTTL && ttl < c.ttls[e.Session] {
		c.shortened[e.Session] = at
	}
	c.ttls[e.Session] = ttl
}

func (c *leaseCheck) grants(x lockmodel.Change) {
	n := c.newest[x.Lock]
	if n == nil {
		n = &newest{permits: map[uint32]uint64{}}
		c.newest[x.Lock] = n
	}
	if x.Mode == command.Mode_MODE_PERMIT {
		c.permits[x.Token], n.permits[x.Permit] = x.Permit, x.Token
	} else {
		n.whole = x.Token
	}
	if by := c.owners[x.Session]; by != nil && x.Former != 0 {
		c.turned[oldToken{by, x.Former}] = x.Token
		c.former[x.Token] = oldToken{by, x.Former}
	}
}

// rival returns the newest token of a lock that excludes a claim's token. It also returns the
// claim's token as it is after conversions, of which the holder may not have heard yet.
func (c *leaseCheck) rival(x claim) (rival, token uint64) {
	_, lock, token := x.grant()
	if h, is := x.(convertible); is {
		for next := token; next != 0; next = c.turned[oldToken{h.owner(), next}] {
			token = next
		}
	}
	n := c.newest[lock]
	if n == nil {
		return 0, token
	}
	permit, one := c.permits[token]
	rival = n.whole
	for p, newest := range n.permits {
		if !one || p == permit {
			rival = max(rival, newest)
		}
	}
	return rival, token
}

// overtaken returns an error if a claim is still valid although the lock was granted again.
func (c *leaseCheck) overtaken(lock string) string {
	if c.off {
		return ""
	}
	for _, x := range c.claims[lock] {
		if !x.Valid() {
			continue // the common case, so it is checked first
		}
		if rival, token := c.rival(x); token < rival && c.valid(x) {
			holder, _, _ := x.grant()
			return fmt.Sprintf("%s is granted with token %d while %s's grant with token %d is valid", lock, rival, holder, token)
		}
	}
	return ""
}

// outlived returns an error if the holder deadline is later than the leader deadline. The lock could
// then be granted again too early, even if nobody is asking for it now.
func (c *leaseCheck) outlived(o read) string {
	if c.off || o.until == 0 {
		return ""
	}
	// If the TTL became smaller during the read, the holder deadline may have fallen before the leader answered, and
	// risen again with a renewal. Then neither the old one nor the present one belongs to the answer.
	if at, is := c.shortened[o.session]; is && at >= o.began {
		return ""
	}
	for _, x := range c.claims[o.lock] {
		if !x.Valid() {
			continue
		}
		holder, _, token := x.grant()
		if v := min(o.believed, x.Until()); token == o.token && v > o.until && c.valid(x) {
			return fmt.Sprintf("%s believes until %v that it holds %s with token %d, and its lease ends at %v", holder, v, o.lock, token, o.until)
		}
	}
	return ""
}

// until returns the latest holder deadline of each token of a lock.
func (b *beliefs) until(lock string) map[uint64]time.Duration {
	out := make(map[uint64]time.Duration)
	for _, x := range b.claims[lock] {
		_, _, token := x.grant()
		out[token] = max(out[token], x.Until())
	}
	return out
}

func (b *beliefs) valid(x claim) bool {
	_, _, token := x.grant()
	var by believer
	if h, is := x.(convertible); is {
		by = h.owner()
	}
	return x.Valid() && !b.namesHold(b.excused, by, token)
}

// namesHold reports whether one of the tokens names the hold that a process knows by the token known. The process
// may not have heard of a conversion, and a revocation may name the token from before the last one.
func (b *beliefs) namesHold(tokens map[uint64]bool, by believer, known uint64) bool {
	if former, converted := b.former[known]; converted && former.by == by && tokens[former.token] {
		return true
	}
	for token := known; token != 0; token = b.turned[oldToken{by, token}] {
		if tokens[token] {
			return true
		}
	}
	return false
}

// held returns the tokens with which somebody now thinks that it holds a lock.
func (b *beliefs) held() map[uint64]bool {
	out := make(map[uint64]bool)
	for _, claims := range b.claims {
		for _, x := range claims {
			if !x.Valid() {
				continue
			}
			if _, _, token := x.grant(); b.valid(x) {
				out[token] = true
			}
		}
	}
	return out
}
