package sim

import "time"

// calmGrace is how long after a fault the cluster may take to work normally again. After
// that, losing anything that was acknowledged is an error.
const calmGrace = 3 * time.Second

// calm knows for how long there has been no fault. Every fault reports here when it begins
// and when it ends. The checkers share one calm, which Checks.mu guards.
type calm struct {
	judged bool          // whether the schedule reports its faults; if not, it is never calm
	active int           // how many lasting faults there are now
	since  time.Duration // when the last fault began, ended or happened
	// prolonged is the last time at which that fault still had an effect (see prolong).
	prolonged time.Duration
	// up reports whether every host is up. If it is nil, they are.
	up func() bool
}

// quiet returns for how long there has been no fault, and 0 while there is one.
func (c *calm) quiet(at time.Duration) time.Duration {
	if !c.judged || c.active > 0 || c.up != nil && !c.up() {
		return 0
	}
	return at - max(c.since, c.prolonged)
}

// prolong counts the last fault as lasting until at. The cluster must still work normally within limit
// of the fault's real end.
func (c *calm) prolong(at, limit time.Duration) { c.prolonged = min(at, c.since+limit-calmGrace) }

// settled returns the time since the last fault, minus calmGrace. During that time the cluster must
// work normally.
func (c *calm) settled(at time.Duration) time.Duration { return max(0, c.quiet(at)-calmGrace) }

// spared reports whether a process and the cluster have been undisturbed for longer than
// the process's lease lasts. If so, it must not lose its session or a hold.
func (c *calm) spared(at time.Duration, b believer) bool {
	long := b.Lease() + b.Lease()/20
	stirred, stopped := b.Stirred()
	return b.Believes() && !stopped && at-stirred > 2*long && c.settled(at) > long
}

// judgeCalm switches on the checks of what must be true while there is no fault. From then
// on the caller must report every fault by disturb.
func (k *Checks) judgeCalm() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.calm.judged, k.calm.since = true, k.w.Now()
}

// disturb reports a fault. For a fault that lasts, call it with 1 at the beginning and with
// -1 at the end. For a momentary one, call it with 0.
func (k *Checks) disturb(lasting int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.calm.active += lasting
	k.calm.since = k.w.Now()
}

// calmFor returns how long the cluster has been expected to work normally (see settled).
func (k *Checks) calmFor() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.calm.settled(k.w.Now())
}

// continued must be called just before a stopped process continues. stopped says how long
// it was stopped. If that was longer than its lease, and there was no other fault, its
// session must have ended by now. This shows the leader's state to leakCheck, which
// checks that.
func (k *Checks) continued(a *App, stopped time.Duration) {
	a.mu.Lock()
	long := a.session != nil && stopped > outlives(a.ttl)+lookEvery*100*time.Millisecond
	a.mu.Unlock()
	k.mu.Lock()
	long = long && a.Alive() && k.calm.quiet(k.w.Now()) >= stopped
	k.mu.Unlock()
	if l := k.c.Leader(); long && l != nil {
		k.look(l, true)
		k.count("stopped for long")
	}
}
