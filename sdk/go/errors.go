package raftlock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/errortext"
)

// Most programs need only these three checks, with errors.Is. No error matches more than one of them.
var (
	// ErrBusy: somebody holds the lock. A try has found it taken, or a wait has ended in the lock's queue.
	ErrBusy = errors.New("lock is busy")
	// ErrUnavailable: the agent or the cluster cannot serve the call now, and the lock may be free. They did
	// not answer in time, or are overloaded, or the agent is being drained. Retry later, or on another host.
	ErrUnavailable = errors.New("unavailable")
	// ErrLost: the caller no longer holds the lock, and never will again with this token. Stop the work
	// that the lock protected. Its writes may have been committed, so repeat it only with a key
	// against repeats. A revoked lock is not lost while it is still held.
	ErrLost = errors.New("lock lost")
)

// These are the errors with which a call can fail; compare with errors.Is. If there is an
// *Error in the chain, its field Applied tells whether the request may have been applied.
var (
	// ErrHeld: the agent refused with the reason HELD. Test for ErrBusy instead, which matches all
	// these errors, and also a wait that has ended in the lock's queue.
	ErrHeld = errors.New("lock is held")
	// ErrNotHeld: the caller does not hold this lock, or no longer.
	ErrNotHeld = errors.New("not held")
	// ErrNotOwner: somebody else holds the lock.
	ErrNotOwner = errors.New("not the owner")
	// ErrStaleToken: the lock has been granted again since, with a newer token.
	ErrStaleToken = errors.New("stale token")
	// ErrNotFound: the object named in the request does not exist, for example the
	// session to join.
	ErrNotFound = errors.New("not found")
	// ErrInvalid: a value in the request is not allowed. Do not retry.
	ErrInvalid = errors.New("invalid request")
	// ErrQueueFull: too many requests are in progress, in this process or in the cluster, or
	// the agent is being drained. Nothing was done; retry later.
	ErrQueueFull = errors.New("queue full")
	// ErrDrained: this host's agent is being drained, and refuses new locks. The error is also an ErrQueueFull.
	ErrDrained = errors.New("agent is being drained")
	// ErrNotWaiting: the cluster no longer knows this wait.
	ErrNotWaiting = errors.New("not waiting")
	// ErrNoLeader: the agent found no leader in time.
	ErrNoLeader = errors.New("no leader")
	// ErrNoQuorum: the agent reaches too few voters. The cluster may work without it.
	ErrNoQuorum = errors.New("no quorum")
	// ErrRateLimited: the caller sends too many requests. Nothing was done; slow down.
	ErrRateLimited = errors.New("rate limited")
	// ErrDenied: the secret is wrong, or this user or process is not allowed to do this.
	ErrDenied = errors.New("denied")
	// ErrLimit: a limit of the cluster (on waiters, holds or sessions) is reached.
	ErrLimit = errors.New("limit reached")
	// ErrSuperseded: the session has been resumed elsewhere, or this process has joined
	// it again. It can no longer be used here.
	ErrSuperseded = errors.New("superseded")
	// ErrCancelled: the call was cancelled or timed out before it was answered. After a timeout, the error
	// also matches context.DeadlineExceeded, and its text says "timed out".
	ErrCancelled = errors.New("cancelled")
	// ErrReleased: the handle was unlocked earlier.
	ErrReleased = errors.New("released")
	// ErrRevoked: an administrator is taking the lock away from its holder.
	ErrRevoked = errors.New("revoked")
	// ErrSessionEnded: the session has ended, and everything that it held is lost.
	ErrSessionEnded = errors.New("session ended")
	// ErrExpired: the agent reported that the session's lease ran out, or it ran out while Unlock waited.
	// A lock whose lease ends while the agent is down fails with ErrLost alone, so test for ErrLost
	// to detect a loss.
	ErrExpired = errors.New("expired")
	// ErrUsedUp: the request's sequence number was already used in this session.
	ErrUsedUp = errors.New("sequence used up")
	// ErrExists: the session was opened earlier, by a request on another stream.
	ErrExists = errors.New("session exists")
	// ErrUnsupported: a voter of the cluster, or the agent, runs an older release that does not
	// know this request. Upgrade it, and finish the upgrade.
	ErrUnsupported = errors.New("not supported by every agent yet")

	// ErrForked: this process is a fork of the process that opened the session. A forked
	// child cannot use the session. Nothing was done.
	ErrForked = errors.New("session belongs to the parent process")
	// ErrClock: this process and its agent read different clocks, for example because of
	// a time namespace. The agent's deadlines would mean nothing here.
	ErrClock = errors.New("clocks of process and agent cannot be compared")
	// ErrClosed: the client was closed.
	ErrClosed = errors.New("client is closed")
	// ErrUnnamed: this version of the SDK does not know the reason that the agent gave.
	ErrUnnamed = errors.New("reason unknown to this version")
)

// sentinels maps each reason to its error; there is no other such table. OK and
// UNSPECIFIED are missing because they are not errors.
var sentinels = map[raftlockv1.Reason]error{
	raftlockv1.Reason_REASON_HELD:          ErrHeld,
	raftlockv1.Reason_REASON_NOT_HELD:      ErrNotHeld,
	raftlockv1.Reason_REASON_NOT_OWNER:     ErrNotOwner,
	raftlockv1.Reason_REASON_STALE_TOKEN:   ErrStaleToken,
	raftlockv1.Reason_REASON_LOST:          ErrLost,
	raftlockv1.Reason_REASON_NOT_FOUND:     ErrNotFound,
	raftlockv1.Reason_REASON_INVALID:       ErrInvalid,
	raftlockv1.Reason_REASON_QUEUE_FULL:    ErrQueueFull,
	raftlockv1.Reason_REASON_NOT_WAITING:   ErrNotWaiting,
	raftlockv1.Reason_REASON_NO_LEADER:     ErrNoLeader,
	raftlockv1.Reason_REASON_NO_QUORUM:     ErrNoQuorum,
	raftlockv1.Reason_REASON_RATE_LIMITED:  ErrRateLimited,
	raftlockv1.Reason_REASON_DENIED:        ErrDenied,
	raftlockv1.Reason_REASON_LIMIT:         ErrLimit,
	raftlockv1.Reason_REASON_SUPERSEDED:    ErrSuperseded,
	raftlockv1.Reason_REASON_CANCELLED:     ErrCancelled,
	raftlockv1.Reason_REASON_RELEASED:      ErrReleased,
	raftlockv1.Reason_REASON_REVOKED:       ErrRevoked,
	raftlockv1.Reason_REASON_SESSION_ENDED: ErrSessionEnded,
	raftlockv1.Reason_REASON_EXPIRED:       ErrExpired,
	raftlockv1.Reason_REASON_USED_UP:       ErrUsedUp,
	raftlockv1.Reason_REASON_EXISTS:        ErrExists,
	raftlockv1.Reason_REASON_UNSUPPORTED:   ErrUnsupported,
}

// Applied says whether a failed request may have had an effect.
type Applied string

// The values of Applied.
const (
	// AppliedNo: the request had no effect, and will have none.
	AppliedNo Applied = "no"
	// AppliedUnknown: the request may have had its effect, or may still have it. The SDK rolls such an
	// acquire back, and keeps retrying such a release.
	AppliedUnknown Applied = "unknown"
)

// Error describes a failed request. It may be wrapped, so use errors.As to get it.
type Error struct {
	Reason  raftlockv1.Reason
	Detail  string
	Applied Applied
	// Queued is true if the context of a lock call ended after its request had reached the lock's queue:
	// the lock was busy, even if the agent went away later. Otherwise such a call had no answer.
	Queued bool

	cause error
	lock  string // if not empty, the message begins with this lock name
	// withoutApplied is Detail without its words on whether the request was applied, if it has any.
	withoutApplied string
	// undone means that the SDK rolls the request back if it was applied, so the caller need not.
	undone bool
	// detailSaysAll means that Detail has the agent's own words for the reason.
	detailSaysAll bool
	// drained means that the agent gave a drain as the cause.
	drained bool
	// maximumTime means that the lock was lost because the time of WithHoldAtMost ended.
	maximumTime bool
}

// Error returns the reason and the detail. It adds "(applied: unknown)" if the request may have
// been applied and the SDK does not roll it back.
func (e *Error) Error() string {
	text, detail := sentinel(e.Reason).Error(), e.Detail
	if e.Reason == raftlockv1.Reason_REASON_CANCELLED {
		text = errortext.EndedAs(ErrCancelled, e.cause)
	}
	if e.Applied == AppliedUnknown && e.withoutApplied != "" {
		detail = e.withoutApplied // the agent knows only of the last attempt
	}
	switch {
	case detail != "" && (e.detailSaysAll || e.drained): // in a drain, no queue is full
		text = detail
	case detail != "":
		text += ": " + detail
	}
	if e.cause != nil {
		text += ": " + e.cause.Error()
	}
	if e.Applied == AppliedUnknown && !e.undone {
		text += " (applied: unknown)"
	}
	if e.lock != "" {
		text = fmt.Sprintf("lock %s: %s", errortext.Quote(e.lock), text)
	}
	return text
}

// Unwrap lets errors.Is find the reason's error (ErrDenied, for example), the cause, ErrBusy or
// ErrUnavailable, and ErrDrained.
func (e *Error) Unwrap() []error {
	all := []error{sentinel(e.Reason)}
	if e.cause != nil {
		all = append(all, background{e.cause})
	}
	switch {
	case e.Queued, e.Reason == raftlockv1.Reason_REASON_HELD:
		return append(all, ErrBusy)
	case e.drained:
		return append(all, ErrUnavailable, ErrDrained)
	case e.isUnavailable():
		return append(all, ErrUnavailable)
	}
	return all
}

func (e *Error) isUnavailable() bool {
	switch e.Reason {
	case raftlockv1.Reason_REASON_NO_LEADER, raftlockv1.Reason_REASON_NO_QUORUM, raftlockv1.Reason_REASON_QUEUE_FULL,
		raftlockv1.Reason_REASON_RATE_LIMITED, raftlockv1.Reason_REASON_NOT_WAITING, raftlockv1.Reason_REASON_EXPIRED:
		return true
	case raftlockv1.Reason_REASON_SESSION_ENDED:
		return errors.Is(e.cause, ErrExpired)
	case raftlockv1.Reason_REASON_CANCELLED:
		return errors.Is(e.cause, context.DeadlineExceeded)
	}
	return e.Reason == raftlockv1.Reason_REASON_UNSPECIFIED && status.Code(e.cause) == codes.Unavailable
}

// background matches what its error matches, except ErrBusy and ErrUnavailable. So a loss or a busy
// lock does not count as unavailable because of an outage that came with it.
type background struct{ error }

func (b background) Is(target error) bool {
	return target != ErrBusy && target != ErrUnavailable && errors.Is(b.error, target)
}

func (b background) As(target any) bool { return errors.As(b.error, target) }

// asLoss makes an error match ErrLost too, and keeps its text.
func asLoss(err error) error { return &errorThatAlsoMatches{error: background{err}, also: ErrLost} }

func isDrain(c raftlockv1.Cause) bool { return c == raftlockv1.Cause_CAUSE_DRAINED }

func sentinel(r raftlockv1.Reason) error {
	if err, ok := sentinels[r]; ok {
		return err
	}
	return ErrUnnamed
}

// errorDomain marks the error details that come from an agent.
const errorDomain = "raftlock"

// errorInfo returns the details that an agent attached to an error. Errors made by gRPC
// itself have none.
func errorInfo(err error) (*errdetails.ErrorInfo, bool) {
	st, ok := status.FromError(err)
	if !ok {
		return nil, false
	}
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == errorDomain {
			return info, true
		}
	}
	return nil, false
}

// ctxErrors maps the gRPC codes for the end of a context to the context's errors.
var ctxErrors = map[codes.Code]error{
	codes.DeadlineExceeded: context.DeadlineExceeded,
	codes.Canceled:         context.Canceled,
}

// FromStatus turns the error of a gRPC call to an agent into an *Error. It is for
// programs that call the gRPC API themselves. nil stays nil.
//
// If the error names no reason, the result depends on why the call failed. If its context
// ended or its time ran out, the result is an ErrCancelled that also matches the
// context's error. Otherwise it is an ErrUnnamed that wraps the original error. Both are
// AppliedUnknown.
func FromStatus(err error) error {
	if err == nil {
		return nil
	}
	info, fromAgent := errorInfo(err)
	ended := ctxErrors[status.Code(err)]
	switch {
	case !fromAgent && ended != nil:
		return cancelledError(raftlockv1.Reason_REASON_OK, AppliedUnknown, fmt.Errorf("%w: %w", ended, err))
	case !fromAgent:
		return &Error{Applied: AppliedUnknown, cause: withSocketHint(err)}
	}
	e := &Error{Detail: status.Convert(err).Message(), Applied: AppliedUnknown, cause: ended}
	if info.GetMetadata()["applied"] == string(AppliedNo) {
		e.Applied = AppliedNo
	}
	e.drained = isDrain(raftlockv1.Cause(raftlockv1.Cause_value["CAUSE_"+info.GetMetadata()["cause"]]))
	e.withoutApplied = errortext.Text{Problem: info.GetMetadata()["problem"], Advice: info.GetMetadata()["advice"]}.String()
	r, named := raftlockv1.Reason_value["REASON_"+info.GetReason()]
	if e.Reason = raftlockv1.Reason(r); !named {
		e.cause = fmt.Errorf("reason %q", info.GetReason())
	}
	e.detailSaysAll = e.Reason == raftlockv1.Reason_REASON_NO_LEADER || e.Reason == raftlockv1.Reason_REASON_NO_QUORUM
	return e
}

// cancelledError returns the error of a call whose context ended before the answer came.
// Its reason is NO_LEADER or NO_QUORUM if the agent last reported that (reach), else CANCELLED.
func cancelledError(reach raftlockv1.Reason, applied Applied, cause error) *Error {
	if reach == raftlockv1.Reason_REASON_NO_LEADER || reach == raftlockv1.Reason_REASON_NO_QUORUM {
		return &Error{Reason: reach, Applied: applied, cause: errortext.Ended(ErrCancelled, cause)}
	}
	return &Error{Reason: raftlockv1.Reason_REASON_CANCELLED, Applied: applied, cause: cause}
}

// socketDenied returns ErrDenied if the dial failed for lack of permission, and otherwise nil.
// Retrying does not fix a permission error, whereas a missing agent may still start.
func socketDenied(dial error) *Error {
	if !errors.Is(dial, fs.ErrPermission) {
		return nil
	}
	return &Error{Reason: raftlockv1.Reason_REASON_DENIED, Applied: AppliedNo, cause: fmt.Errorf(
		"%w; this process lacks the socket's group, or may not enter its directory, or a security module refuses it: "+
			"see docs/operate.md#permission-denied-on-the-socket", dial)}
}

// withoutAddress leaves the socket out of a dial error's text, for a message that names it already.
func withoutAddress(err error) error {
	if dial, ok := errors.AsType[*net.OpError](err); ok {
		return &errorThatAlsoMatches{error: dial.Err, also: err}
	}
	return err
}

// withSocketHint explains gRPC's error for a call to the admin socket. It returns other errors unchanged.
func withSocketHint(err error) error {
	if !errortext.IsAdminSocket(err) {
		return err
	}
	return fmt.Errorf("%w (%s)", err, errortext.AdminSocket)
}

// maybeApplied returns a copy of e with AppliedUnknown, for a request that was already sent.
func (e *Error) maybeApplied() *Error {
	out := *e
	out.Applied = AppliedUnknown
	return &out
}

func refused(r raftlockv1.Reason, detail string) *Error {
	return &Error{Reason: r, Detail: detail, Applied: AppliedNo}
}

func invalid(format string, args ...any) *Error {
	return refused(raftlockv1.Reason_REASON_INVALID, fmt.Sprintf(format, args...))
}

// lostError returns an ErrLost that also gives the reason.
func lostError(r raftlockv1.Reason, detail string) *Error {
	e := &Error{Reason: raftlockv1.Reason_REASON_LOST, Detail: detail, Applied: AppliedNo}
	if r != raftlockv1.Reason_REASON_LOST && r != raftlockv1.Reason_REASON_UNSPECIFIED {
		e.cause = sentinel(r)
	}
	return e
}

// lostWithSession returns the error of a lock whose session has ended.
func lostWithSession(ended error) *Error {
	return &Error{Reason: raftlockv1.Reason_REASON_LOST, Applied: AppliedNo, cause: ended}
}

// endReasonError returns the error for the reason with which the agent ended a session.
// The reason OK means that the process that opened the session closed it.
func endReasonError(r raftlockv1.Reason) *Error {
	if r == raftlockv1.Reason_REASON_OK || r == raftlockv1.Reason_REASON_UNSPECIFIED {
		r = raftlockv1.Reason_REASON_SESSION_ENDED
	}
	return refused(r, "")
}

// sessionEndedError returns an ErrSessionEnded that also gives the cause.
func sessionEndedError(cause error) *Error {
	if errors.Is(cause, ErrSessionEnded) {
		cause = nil
	}
	return &Error{Reason: raftlockv1.Reason_REASON_SESSION_ENDED, Applied: AppliedNo, cause: cause}
}

// endedInQueueError marks the error of a request that the cluster ended after it had reached the queue.
type endedInQueueError struct{ error }

func (e endedInQueueError) Unwrap() error { return e.error }

// errorThatAlsoMatches has the message of the embedded error, but errors.Is and errors.As match the
// error in the field also as well.
type errorThatAlsoMatches struct {
	error
	also error
}

func (e *errorThatAlsoMatches) Unwrap() []error { return []error{e.error, e.also} }
