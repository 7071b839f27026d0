package contract

import "slices"

func withAsync(names ...string) (both []string) {
	for _, name := range names {
		both = append(both, name, "async-"+name)
	}
	return both
}

// Groups of calls with the same outcomes. testdata/waiter.py explains the outer locks.
var (
	sessionWaits = withAsync("lock", "shared", "permit", "lock_all", "campaign", "redis")
	plainWaits   = withAsync("redis-timeout")

	// The callers of these never release the lock that they have lost.
	pollingLoops = withAsync("campaign-loop", "redis-loop")

	// An outage costs the caller of these a session's lock.
	inSameSession  = withAsync("lock-in-lock", "redis-in-redis", "campaign-in-lock")
	inOtherSession = withAsync("lock-in-other", "lock_all-in-other")
	plainInSession = withAsync("redis-timeout-in-redis")
)

var pythonCalls = calls{
	waits:     slices.Concat(sessionWaits, plainWaits, []string{"tooz"}),
	unlimited: withAsync("run"),
	tries:     withAsync("try_lock"),
	direct:    withAsync("lock", "shared", "permit", "lock_all"),
	steadfast: withAsync("campaign", "run"),
	fragile:   withAsync("lock-in-lock"),
	loops:     slices.Concat(pollingLoops, withAsync("run-loop"), []string{"tooz-loop"}),
	jobs:      withAsync("scheduled"),
	periodic:  withAsync("periodic"),
}

// nestedCalls returns the calls under an outer lock, with a prefix. They need waiters of their own: on a
// busy host, the threads of fifty clients in one interpreter would keep each other from the GIL.
func nestedCalls(group, prefix string) calls {
	c := calls{group: group, only: []string{"restart", "agent-stopped", "pause", "grant-in-a-pause"}, lasting: []string{prefix + "lasting-in-other"}}
	for _, name := range []string{
		"lock-in-other", "lock-in-scheduled", "lock-in-lasting", "lock-in-neighbour", "lock-in-redis-timeout", "lock_all-in-other",
		"redis-in-redis", "redis-timeout-in-redis", "campaign-in-lock", "campaign-in-other", "run-in-lock",
	} {
		c.fragile = append(c.fragile, prefix+name)
	}
	return c
}

const outerIsLost = "the caller must not go on without its outer lock"

var pythonTable = table{
	{scenarios: outages, calls: slices.Concat(inSameSession, inOtherSession), outcome: "session ended", why: outerIsLost},
	{scenarios: lateGrant, calls: slices.Concat(inSameSession, inOtherSession), outcome: "lost or session ended", why: outerIsLost},
	{scenarios: []string{"agent-stopped"}, calls: plainInSession, outcome: "timeout", why: outerIsLost},
}
