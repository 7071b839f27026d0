package translate

import (
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// Outcome maps the reason in an acquire's answer to the outcome label for metrics.
func Outcome(why api.Reason) string {
	switch why {
	case api.Reason_REASON_HELD:
		return measure.Held
	case api.Reason_REASON_CANCELLED, api.Reason_REASON_RELEASED, api.Reason_REASON_USED_UP:
		return measure.Cancelled
	case api.Reason_REASON_INVALID, api.Reason_REASON_LIMIT, api.Reason_REASON_QUEUE_FULL,
		api.Reason_REASON_DENIED, api.Reason_REASON_RATE_LIMITED:
		return measure.Refused
	case api.Reason_REASON_SESSION_ENDED, api.Reason_REASON_EXPIRED:
		return measure.Ended
	}
	return measure.Failed
}

// OutcomeAt adjusts an acquire's outcome for metrics: if the caller gave up while no leader was
// reachable, it counts as failed, not as cancelled.
func OutcomeAt(outcome string, reach api.Reason) string {
	if reach != api.Reason_REASON_OK && (outcome == measure.Cancelled || outcome == measure.Ended) {
		return measure.Failed
	}
	return outcome
}

// OutcomeOfWait returns the outcome label for an acquire that waited in the lock's queue. A wait
// should end as granted, cancelled or ended with its session; anything else counts as failed.
func OutcomeOfWait(outcome string) string {
	switch outcome {
	case measure.Granted, measure.Cancelled, measure.Ended:
		return outcome
	}
	return measure.Failed
}
