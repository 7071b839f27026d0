package explain

import (
	"context"
	"log/slog"
	"time"
)

// Why a hold was lost, besides the outages among the Causes.
const (
	// Revoked means that it was force-released.
	Revoked = "revoked"
	// ProcessExited means that its process ended without releasing it.
	ProcessExited = "process_exited"
	// ProcessSilent means that its process sent no heartbeats.
	ProcessSilent = "process_silent"
	// MaximumTime means that its client gave it up when its maximum time ended.
	MaximumTime = "maximum_time"
	// NotRenewed means that nobody tried in time to renew or release a plain hold through this agent.
	NotRenewed = "not_renewed"
	// Unknown means that this agent has seen no cause.
	Unknown = "unknown"
)

// OutageBefore returns the kind of outage that took most of the lease that ends at deadline, or "" if
// outages took less than a third of it.
func (r *Recorder) OutageBefore(deadline, ttl, now time.Duration) string {
	var t totals
	var sum time.Duration
	end := min(deadline, now)
	for _, p := range r.split(period{Commit, end - ttl, now}) {
		if length := min(p.to, end) - p.from; p.cause != Commit && length > 0 {
			t[p.cause] += length
			sum += length
		}
	}
	if sum <= ttl/3 {
		return ""
	}
	return t.largest().String()
}

// Lost logs that a hold has ended without a release.
func (r *Recorder) Lost(s Subject, cause string, now time.Duration, attrs ...any) {
	level := slog.LevelWarn
	if cause == Revoked || cause == ProcessExited { // somebody may have meant that
		level = slog.LevelInfo
	}
	r.logEnd("hold lost", level, s, cause, now, attrs)
}

// Lapsed logs the end of a plain hold's lease. Its owner may have renewed or released it through another agent.
func (r *Recorder) Lapsed(s Subject, cause string, now time.Duration) {
	r.logEnd("plain hold lost, unless it was renewed or released through another agent", slog.LevelInfo, s, cause, now, nil)
}

func (r *Recorder) logEnd(message string, level slog.Level, s Subject, cause string, now time.Duration, attrs []any) {
	if r.allows(kind{message: message, level: level}, s, now) {
		r.log.Log(context.Background(), level, message, s.attrs(append([]any{"cause", cause}, attrs...)...)...)
	}
}
