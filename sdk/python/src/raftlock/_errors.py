"""The exceptions of this package: one class for each reason that an agent can give.

The attribute `applied` of an error says whether the request may have had its effect. The
table BY_REASON, below the classes, maps each reason to its class. A test compares the
table with the API's list of reasons.
"""

from __future__ import annotations

import copy

from raftlock._proto import session_pb2 as pb


class RaftLockError(Exception):
    """The base class of all errors of this package.

    `reason` is the API's name of the cause, for example "HELD". It is "" if the SDK itself
    refused the call.

    `applied` is "no" if the request had no effect and will have none. It is "unknown" if
    the request may have had its effect, or may still have it: for example an acquire that
    is being undone, or a release that is still being repeated.

    `queued` is True if a lock call timed out after its request had reached the lock's queue: the lock
    was busy, even if the agent went away later. Any other timeout had no answer.
    """

    reason: str = ""
    text: str = "failed"
    queued = False
    undone = False  # the SDK rolls the acquire back itself; the caller need not clean up

    def __init__(self, detail: str = "", *, applied: str = "no", reason: str | None = None) -> None:
        self.detail = detail
        self.applied = applied
        if reason is not None:
            self.reason = reason
        super().__init__(detail)

    def _set_detail(self, detail: str) -> None:
        self.detail, self.args = detail, (detail,)

    def __reduce__(self) -> tuple[object, ...]:
        # Without this, pickling the error for another process would lose its attributes.
        return type(self), (self.detail,), self.__dict__

    def __str__(self) -> str:
        said = self.text + (f": {self.detail}" if self.detail else "")
        return said + (" (applied: unknown)" if self.applied == "unknown" and not self.undone else "")


class HeldError(RaftLockError):
    """Somebody else holds the lock, and try_lock does not wait. It is safe to try again."""

    reason, text = "HELD", "lock is held"


class NotHeldError(RaftLockError):
    """Nobody holds the lock with this token any more."""

    reason, text = "NOT_HELD", "not held"


class NotOwnerError(RaftLockError):
    """Somebody else holds the lock."""

    reason, text = "NOT_OWNER", "not the owner"


class StaleTokenError(RaftLockError):
    """The token is old: the lock was granted again since, or a Guard has seen a higher token."""

    reason, text = "STALE_TOKEN", "stale token"


class LostError(RaftLockError):
    """This handle no longer holds the lock, and never will again.

    Stop the work that the lock protected. Its writes may have been committed, so repeat it only with a key
    against repeats (see docs/errors.md).
    """

    reason, text = "LOST", "lock lost"


class NotFoundError(RaftLockError):
    """There is no such lock or session."""

    reason, text = "NOT_FOUND", "not found"


class InvalidError(RaftLockError, ValueError):
    """A value is out of range, or a handle is misused. Repeating the call does not help."""

    reason, text = "INVALID", "invalid request"


class QueueFullError(RaftLockError):
    """Too many requests are pending, in this client or in the cluster. Try again later."""

    reason, text = "QUEUE_FULL", "queue full"

    def __str__(self) -> str:
        # An agent that is being drained gives this reason too, although no queue is full.
        return self.detail if "agent is being drained" in self.detail else super().__str__()


class NotWaitingError(RaftLockError):
    """The request is no longer in the lock's queue."""

    reason, text = "NOT_WAITING", "not waiting"


class NoLeaderError(RaftLockError, TimeoutError):
    """The call timed out while the agent reached no leader."""

    reason, text = "NO_LEADER", "no leader"


class NoQuorumError(RaftLockError, TimeoutError):
    """The call timed out while the agent reached too few voters."""

    reason, text = "NO_QUORUM", "no quorum"


class RateLimitedError(RaftLockError):
    """This user sends requests too fast. Nothing was done; try again more slowly."""

    reason, text = "RATE_LIMITED", "rate limited"


class DeniedError(RaftLockError):
    """The session's secret is wrong, or this process has no permission.

    For example, its user may not open the agent's socket.
    """

    reason, text = "DENIED", "denied"


class LimitError(RaftLockError):
    """A limit is reached: of waiters, of held locks or of sessions."""

    reason, text = "LIMIT", "limit reached"


class SupersededError(RaftLockError):
    """The session continues on another connection, so it has ended for this client."""

    reason, text = "SUPERSEDED", "superseded"


class CancelledError(RaftLockError):
    """The request was cancelled before it was answered."""

    reason, text = "CANCELLED", "cancelled"


class WaitTimeout(CancelledError, TimeoutError):
    """The call's timeout passed before the answer came.

    In the background, a timed-out acquire is cancelled, while a release or a TTL change continues.
    `queued` tells a busy lock from a missing agent.
    """

    text = "timed out"


class ReleasedError(RaftLockError):
    """The handle was released before."""

    reason, text = "RELEASED", "released"


class RevokedError(RaftLockError):
    """An administrator took the lock away."""

    reason, text = "REVOKED", "revoked"


class SessionEndedError(RaftLockError):
    """The session has ended, and all its locks are lost."""

    reason, text = "SESSION_ENDED", "session ended"


class ExpiredError(RaftLockError):
    """The session's lease ended."""

    reason, text = "EXPIRED", "expired"


class UsedUpError(RaftLockError):
    """The request's sequence number was used before."""

    reason, text = "USED_UP", "sequence used up"


class ExistsError(RaftLockError):
    """The session was opened before, by a request on another stream."""

    reason, text = "EXISTS", "session exists"


class UnsupportedError(RaftLockError):
    """A voter, or the agent, runs an older release that does not know this request."""

    reason, text = "UNSUPPORTED", "not supported by every agent yet"


class ForkedError(RaftLockError):
    """This process is a fork of the one that took the lock. Nothing was done."""

    text = "belongs to the parent process"


class ClockError(RaftLockError):
    """Process and agent read different clocks, for example because of a time namespace.

    Their deadlines cannot be compared, so the client refuses to work.
    """

    text = "clocks of process and agent cannot be compared"


class ClosedError(RaftLockError):
    """The client was closed."""

    text = "client is closed"


class UnnamedError(RaftLockError):
    """The agent gave no reason, or one for which this version has no class."""

    text = "reason unknown to this version"


BY_REASON = {cls.reason: cls for cls in RaftLockError.__subclasses__() if cls.reason}


def reason_name(reason: int) -> str:
    """Return the reason's name without the prefix REASON_, or its number if it has no name."""
    try:
        return pb.Reason.Name(reason)[len("REASON_") :]
    except ValueError:
        return str(reason)


def error_for(reason: int, detail: str = "", *, applied: str = "no") -> RaftLockError:
    """Make the error for a reason's number."""
    return error_for_name(reason_name(reason), detail, applied=applied)


def error_for_name(name: str, detail: str = "", *, applied: str = "no") -> RaftLockError:
    """Make the error for a reason's name."""
    cls = BY_REASON.get(name)
    if cls is None:
        return UnnamedError(detail, applied=applied, reason=name)
    return cls(detail, applied=applied)


def lost_error(reason: int, detail: str = "") -> LostError:
    """Make a LostError whose __cause__ says why the lock was lost."""
    err = LostError(detail)
    if reason not in (pb.REASON_LOST, pb.REASON_UNSPECIFIED):
        err.__cause__ = error_for(reason)
        if not detail:
            err.detail = err.__cause__.text
    return err


def session_ended(cause: BaseException) -> SessionEndedError:
    """Make a SessionEndedError whose __cause__ says why the session ended."""
    if isinstance(cause, SessionEndedError):
        return cause
    err = SessionEndedError(str(cause))
    err.__cause__ = cause
    return err


def maybe_applied(err: BaseException) -> BaseException:
    """Copy err for a request that was already sent: applied is "unknown" in the copy."""
    new = copy_of(err)
    if isinstance(new, RaftLockError):
        new.applied = "unknown"
    return new


def with_lock_name(name: str, err: BaseException) -> BaseException:
    """Copy an error, as copy_of does, and add the lock's name to the copy."""
    new = copy_of(err)
    if isinstance(new, RaftLockError) and repr(name) not in new.detail:
        # Drop a leading copy of the error's own text from the agent's detail, as in "lock is held by ...".
        rest = new.detail.removeprefix(new.text).lstrip(": ")
        new._set_detail(f"{name!r}, {rest}" if rest else repr(name))
    return new


def copy_of(err: BaseException) -> BaseException:
    """Copy an error that several callers will raise.

    Each raise adds to an error's traceback, so callers must not share one object.
    """
    if not isinstance(err, RaftLockError):
        return err
    new = copy.copy(err)
    new.__cause__ = err.__cause__
    return new
