package fakeagent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

type lock struct{ holders, queue []*Request }

// Request is what the agent knows about a request. Only acquires have a standing.
type Request struct {
	Body      *api.SessionRequest
	Standing  *api.Standing
	Delivered bool // the client has received an answer

	session  *Session    // nil for OtherTakes, and for a lock without a session
	answer   *api.Answer // of other requests than acquires
	terms    *api.Terms
	former   uint64 // the token before the last conversion
	priority int32
	metadata map[string]string

	owner, id string // these and the ttl are for locks without a session
	ttl       time.Duration
}

func (a *Agent) lock(name string) *lock {
	if a.locks[name] == nil {
		a.locks[name] = &lock{}
	}
	return a.locks[name]
}

// holder returns the first holder of a lock, or nil.
func (a *Agent) holder(name string) *Request {
	if l := a.lock(name); len(l.holders) > 0 {
		return l.holders[0]
	}
	return nil
}

// take grants a lock, or puts the request into its queue. A try is refused instead.
func (a *Agent) take(r *Request, name string, seq uint64, try bool) {
	r.Standing = &api.Standing{Seq: seq, Lock: name, State: api.Standing_STATE_WAITING}
	switch l := a.lock(name); {
	case l.fits(r) && len(l.queue) == 0:
		a.Grant(r)
	case try:
		r.Standing.State, r.Standing.Reason = api.Standing_STATE_GONE, api.Reason_REASON_HELD
	default:
		l.queue = append(l.queue, r)
		slices.SortStableFunc(l.queue, func(x, y *Request) int { return cmp.Compare(y.priority, x.priority) })
		a.note("wait %s", name)
	}
}

// fits reports whether r can hold the lock together with its present holders.
func (l *lock) fits(r *Request) bool {
	mode := r.terms.GetMode()
	return len(l.holders) == 0 || mode == l.holders[0].terms.GetMode() &&
		(mode == api.Mode_MODE_SHARED || mode == api.Mode_MODE_PERMIT && len(l.holders) < int(r.terms.Permits))
}

// Grant makes r a holder, whether it fits or not, and does not tell its client. Call it inside With.
func (a *Agent) Grant(r *Request) {
	st := r.Standing
	l := a.lock(st.Lock)
	st.State, st.Mode = api.Standing_STATE_HELD, r.terms.GetMode()
	if st.Mode == api.Mode_MODE_SHARED && len(l.holders) > 0 {
		st.Token = l.holders[0].Standing.Token
	} else {
		a.token++
		st.Token = a.token
	}
	for st.Mode == api.Mode_MODE_PERMIT && slices.ContainsFunc(l.holders, func(h *Request) bool { return h.Standing.Permit == st.Permit }) {
		st.Permit++
	}
	l.queue, l.holders = without(l.queue, r), append(l.holders, r)
	a.record(api.Change_WHAT_TAKEN, st)
	a.note("grant %s %d", st.Lock, st.Token)
}

func without(all []*Request, r *Request) []*Request {
	return slices.DeleteFunc(all, func(other *Request) bool { return other == r })
}

// passOn grants a lock to those who wait for it and can have it now, and tells them.
func (a *Agent) passOn(l *lock) {
	for len(l.queue) > 0 && l.fits(l.queue[0]) {
		next := l.queue[0]
		a.Grant(next)
		next.Update()
	}
}

// leave ends a hold or a wait, and does not tell its client.
func (a *Agent) leave(r *Request, reason api.Reason) {
	st := r.Standing
	if st.State == api.Standing_STATE_GONE {
		return
	}
	if st.State == api.Standing_STATE_HELD {
		a.note("release %s %d", st.Lock, st.Token)
	}
	r.Standing = &api.Standing{Seq: st.Seq, Lock: st.Lock, Reason: reason, State: api.Standing_STATE_GONE}
	l := a.lock(st.Lock)
	l.holders, l.queue = without(l.holders, r), without(l.queue, r)
	a.passOn(l)
}

// OtherTakes makes somebody else take the lock, or wait for it if it is held.
func (a *Agent) OtherTakes(name string) { a.With(func() { a.take(&Request{}, name, 0, false) }) }

// OtherLeaves releases the lock if somebody else holds it.
func (a *Agent) OtherLeaves(name string) {
	a.With(func() {
		if r := a.holder(name); r != nil && r.session == nil {
			a.leave(r, api.Reason_REASON_RELEASED)
		}
	})
}

// Revoke marks the lock's hold as revoked, and returns its deadline.
func (a *Agent) Revoke(name string) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.revoke(a.holder(name))
	return a.holder(name).session.Deadline
}

func (a *Agent) revoke(r *Request) {
	r.Standing.Revoked = true
	a.note("revoke %s", r.Standing.Lock)
	r.Update()
}

// TakeAway ends the lock's hold at once, as an administrator can, and tells its holder.
func (a *Agent) TakeAway(name string) {
	a.With(func() {
		r := a.holder(name)
		a.leave(r, api.Reason_REASON_REVOKED)
		r.Update()
	})
}

// Claims returns the holders of a lock, and then its waiters. Call it inside With.
func (a *Agent) Claims(name string) []*Request {
	return slices.Concat(a.lock(name).holders, a.lock(name).queue)
}

// Holder returns the sequence number of the lock's first holder. It is 0 if no session holds the lock.
func (a *Agent) Holder(name string) (seq uint64) {
	a.With(func() {
		if r := a.holder(name); r != nil {
			seq = r.Standing.Seq
		}
	})
	return seq
}

// Leftovers lists the holds and waits that sessions still have.
func (a *Agent) Leftovers() (left []string) {
	a.With(func() {
		for name := range a.locks {
			for _, r := range a.Claims(name) {
				if r.session != nil {
					left = append(left, fmt.Sprintf("%s: %d", name, r.Standing.Seq))
				}
			}
		}
	})
	return left
}
