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
	inOtherSession = append(withAsync("lock-in-other", "lock_all-in-other"), "lock-in-scheduled")
	plainInSession = withAsync("redis-timeout-in-redis")
	inAsyncJob     = []string{"async-lock-in-scheduled"}

	// It costs the caller of these no session's lock.
	noOwnLoss = withAsync("lock-in-lasting", "lock-in-neighbour", "lock-in-redis-timeout")
)

var pythonCalls = calls{
	waits:     slices.Concat(sessionWaits, plainWaits, []string{"tooz"}),
	unlimited: withAsync("run"),
	tries:     withAsync("try_lock"),
	direct:    withAsync("lock", "shared", "permit", "lock_all"),
	fragile:   withAsync("lock-in-lock"),
	loops:     slices.Concat(pollingLoops, withAsync("run-loop"), []string{"tooz-loop"}),
	jobs:      withAsync("scheduled"),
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

const (
	outerIsLost = "the caller must not go on without its outer lock"
	queuesAgain = "since 0.7.0, a call queues again after its lease has ended"
	wentOn      = "0.7.0 began the work without the outer lock"
	lossCounted = "before 0.9.0, a lost lock ended a wait even after its release"
	notReleased = "before 0.10.0, campaign, owned and is_still_owner did not release a lost lock"
	waitsOn     = "since 0.7.0, the lock for redis-py waits on when its agent stops"
)

var v070 = []string{"0.7.0"}

var pythonTable = table{
	{scenarios: outages, calls: slices.Concat(inSameSession, inOtherSession), outcome: "session ended", why: outerIsLost},
	{scenarios: lateGrant, calls: slices.Concat(inSameSession, inOtherSession), outcome: "lost or session ended", why: outerIsLost},
	{scenarios: []string{"agent-stopped"}, calls: plainInSession, outcome: "timeout", why: outerIsLost},
	{scenarios: leaseEnds, calls: inAsyncJob, outcome: "cancelled", why: "the loss of its lock cancels an async job"},

	{releases: upToV090, scenarios: retries, calls: pollingLoops, outcome: "session ended or ok", why: notReleased},
	{releases: upToV090, scenarios: retries, calls: []string{"tooz-loop"}, outcome: "ToozError or ok", why: notReleased},
	{
		releases: upToV090, scenarios: []string{"job-ends-agent-down"}, calls: pythonCalls.jobs,
		outcome: "still taken", why: "before 0.10.0, a job gave up its release after 10 s",
	},

	{releases: upToV080, scenarios: retries, calls: sessionWaits, outcome: "session ended or ok", why: lossCounted},
	{releases: upToV080, scenarios: retries, calls: []string{"tooz"}, outcome: "ToozError or ok", why: lossCounted},

	{releases: v070, scenarios: leaseEnds, calls: inOtherSession, outcome: "ok", why: wentOn},
	{releases: v070, scenarios: []string{"agent-stopped"}, calls: plainInSession, outcome: "ok", why: wentOn},

	{releases: v060, scenarios: outages, calls: slices.Concat(sessionWaits, noOwnLoss), outcome: "session ended", why: queuesAgain},
	{releases: v060, scenarios: lateGrant, calls: slices.Concat(sessionWaits, noOwnLoss), outcome: "lost or session ended", why: queuesAgain},
	{releases: v060, scenarios: leaseEnds, calls: []string{"tooz"}, outcome: "ToozError", why: queuesAgain},
	{releases: v060, scenarios: []string{"limit"}, calls: sessionWaits, outcome: "lost or session ended", why: queuesAgain},
	{releases: v060, scenarios: []string{"limit"}, calls: []string{"tooz"}, outcome: "ToozError", why: queuesAgain},
	{
		releases: v060, scenarios: []string{"idle-in-a-pause", "no-quorum"}, calls: slices.Concat(sessionWaits, pythonCalls.tries),
		outcome: "ok or lost or session ended", why: queuesAgain,
	},
	{releases: v060, scenarios: []string{"idle-in-a-pause", "no-quorum"}, calls: []string{"tooz"}, outcome: "ok or ToozError", why: queuesAgain},
	{releases: v060, scenarios: []string{"restart", "agent-stopped"}, calls: plainWaits, outcome: "timeout", why: waitsOn},
	{releases: v060, scenarios: []string{"restart"}, calls: plainInSession, outcome: "timeout", why: waitsOn},
	{
		releases: v060, scenarios: lateGrant, calls: slices.Concat(plainWaits, plainInSession),
		outcome: "started beside the rival", why: "0.6.0 returned a plain lock that had expired",
	},
	{releases: v060, scenarios: leaseEnds, calls: inAsyncJob, outcome: "cancelled or lost or session ended", why: "the wait could fail before the job was cancelled"},
	{releases: v060, scenarios: leaseEnds, calls: withAsync("campaign-in-other"), outcome: "lost or session ended", why: queuesAgain},
}
