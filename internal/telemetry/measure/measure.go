// Package measure defines the measurements of an agent's lock requests, and their label
// values. It is separate from package telemetry so that its users do not import
// OpenTelemetry's exporters.
package measure

import (
	"context"
	"time"
)

// Recorder receives the measurements. Its methods are called for every request and heartbeat
// with a mutex held, so they must be quick and must not call back.
type Recorder interface {
	// Acquired: an acquire has finished. AcquireAnswered: how long its first answer took.
	// Waited: how long it was in the queue. The outcomes are Granted and the constants after it.
	// If ctx has a sampled span, the time becomes an exemplar that names its trace.
	Acquired(outcome string)
	AcquireAnswered(ctx context.Context, outcome string, took time.Duration)
	Waited(ctx context.Context, outcome string, took time.Duration)
	// Took: an acquire of this lock has finished as Granted.
	Took(lock string)
	// Answered records that a request on a session's stream (acquire, release, set_ttl) got its
	// first answer, or was abandoned. reason is one of the API's reasons.
	Answered(request, reason string, took time.Duration)
	// Refused counts the answer to a request, if its reason is a refusal. rpc is SessionOpen or a constant after it.
	Refused(rpc, reason string)
	// Released: a hold has ended. HeldFor: how long it was held. how is Released,
	// Lost, Revoked or SessionEnded.
	Released(how string)
	HeldFor(how string, took time.Duration)
	// Renewed: the holder deadline was extended for this many sessions that hold locks.
	Renewed(sessions int)
	BeatAnswered(took time.Duration)
}

// The kinds of requests on a session's stream, as they appear in the label rpc.
const (
	SessionOpen       = "Session/Open"
	SessionResume     = "Session/Resume"
	SessionJoin       = "Session/Join"
	SessionAcquire    = "Session/Acquire"
	SessionCancel     = "Session/Cancel"
	SessionRelease    = "Session/Release"
	SessionSetTTL     = "Session/SetTTL"
	SessionConvert    = "Session/Convert"
	SessionDescribe   = "Session/Describe"
	SessionSetMinimum = "Session/SetMinimum"
	SessionReconcile  = "Session/Reconcile"
	SessionOther      = "Session/Other" // such as a line that is not JSON
)

// Hold is a lock that an application of this agent holds, and for how long it has done so at least.
type Hold struct {
	Lock string
	Age  time.Duration
}

// The outcomes of an acquire: values of the label outcome.
const (
	// Granted: the caller got the lock.
	Granted = "granted"
	// Held: another owner holds the lock, and the caller did not want to wait.
	Held = "held"
	// Queued: the acquire waits in the lock's queue. This can be its first answer, but
	// never its final outcome.
	Queued = "queued"
	// Cancelled: the caller gave up, or its wait timed out.
	Cancelled = "cancelled"
	// Refused: the request was invalid, or a limit did not allow it.
	Refused = "refused"
	// Ended: the session ended before the acquire had an outcome.
	Ended = "ended"
	// Failed: there was no leader or no quorum, or an internal error occurred.
	Failed = "error"
)

// The ways in which a hold can end: values of the label how.
const (
	// Released: the application released the lock.
	Released = "released"
	// Lost: the holder deadline passed without a renewal, the maximum time ended, or the
	// cluster no longer has the hold.
	Lost = "lost"
	// Revoked: an administrator took the lock away.
	Revoked = "revoked"
	// SessionEnded: the session ended, because the application closed it or died.
	SessionEnded = "session_ended"
)

// None measures nothing.
type None struct{}

// The methods of None do nothing.
func (None) Acquired(string)                                        {}
func (None) Took(string)                                            {}
func (None) Answered(_, _ string, _ time.Duration)                  {}
func (None) AcquireAnswered(context.Context, string, time.Duration) {}
func (None) Waited(context.Context, string, time.Duration)          {}
func (None) Refused(_, _ string)                                    {}
func (None) Released(string)                                        {}
func (None) HeldFor(string, time.Duration)                          {}
func (None) Renewed(int)                                            {}
func (None) BeatAnswered(time.Duration)                             {}
