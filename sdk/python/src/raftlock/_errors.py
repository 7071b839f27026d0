"""The exceptions of this package: one class for each reason that an agent can give.

The attribute `applied` of an error says whether the request may have had its effect. The
table BY_REASON, below the classes, maps each reason to its class. A test compares the
table with the API's list of reasons.
"""

import copy
import functools

from raftlock._proto import session_pb2 as pb


class RaftLockError(Exception):
    """The base class of all errors of this package.

    `reason` is the API's name of the cause, for example "HELD". It is "" if the SDK itself
    refused the call.

    `applied` is "no" if the request had no effect and will have none. It is "unknown" if
    the request may have had its effect, or may still have it: for example an acquire that
    is being undone, or a release that is still being repeated.

    `queued` is True if a lock call timed out after its request had reached the lock's queue.

    Most programs need only BusyError, UnavailableError and LostError.
    """

    reason: str = ""
    text: str = "failed"
    queued = False
    undone = False  # the SDK rolls the acquire back itself; the caller need not clean up
    _lost_locks: tuple[str, ...] = ()  # the outer locks that the detail names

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
        if "_is_combined" in vars(type(self)):  # pickle would not find this class by its name
            return _make_combined, (*type(self).__bases__, self.detail), self.__dict__
        return type(self), (self.detail,), self.__dict__

    def __str__(self) -> str:
        said = self.text + (f": {self.detail}" if self.detail else "")
        return said + (" (applied: unknown)" if self.applied == "unknown" and not self.undone else "")


class BusyError(RaftLockError):
    """Somebody holds the lock. A try has found it taken, or a wait has timed out in the lock's queue."""


class UnavailableError(RaftLockError):
    """The agent or the cluster cannot serve the call now, and the lock may be free.

    They did not answer in time, or are overloaded, or the agent is being drained. Try again later, or on
    another host.
    """


class HeldError(BusyError):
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
    """The caller no longer holds the lock, and never will again with this token.

    Stop the work that the lock protected. Its writes may have been committed, so repeat it only with a key
    against repeats (see docs/errors.md). A revoked lock is not lost while it is still held.
    """

    reason, text = "LOST", "lock lost"


class NotFoundError(RaftLockError):
    """There is no such lock or session."""

    reason, text = "NOT_FOUND", "not found"


class InvalidError(RaftLockError, ValueError):
    """A value is out of range, or a handle is misused. Repeating the call does not help."""

    reason, text = "INVALID", "invalid request"


class QueueFullError(UnavailableError):
    """Too many requests are pending, in this client or in the cluster. Try again later."""

    reason, text = "QUEUE_FULL", "queue full"


class DrainedError(QueueFullError):
    """This host's agent is being drained, and refuses new locks."""

    def __str__(self) -> str:
        return self.detail  # no queue is full


class NotWaitingError(RaftLockError):
    """The request is no longer in the lock's queue."""

    reason, text = "NOT_WAITING", "not waiting"


class NoLeaderError(UnavailableError, TimeoutError):
    """The call timed out while the agent reached no leader."""

    reason, text = "NO_LEADER", "no leader"


class NoQuorumError(UnavailableError, TimeoutError):
    """The call timed out while the agent reached too few voters."""

    reason, text = "NO_QUORUM", "no quorum"


class RateLimitedError(UnavailableError):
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
    The error is also a BusyError if the request was in the lock's queue, and otherwise an UnavailableError.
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


BY_REASON = {
    cls.reason: cls
    for base in (RaftLockError, BusyError, UnavailableError)
    for cls in base.__subclasses__()
    if cls.reason
}


def also[E: BaseException](kind: type[RaftLockError], err: E) -> E:
    """Make err an instance of kind too, and return it. Its name, reason and message stay.

    This is for classes whose meaning depends on the call, such as WaitTimeout.
    """
    if not isinstance(err, kind):
        bases: tuple[type, type] = type(err), kind
        err.__class__ = _combine(*bases)
    return err


@functools.cache
def _combine(cls: type, kind: type) -> type:
    return type(cls.__name__, (cls, kind), {"__module__": cls.__module__, "_is_combined": True})


def _make_combined(cls: type, kind: type, detail: str) -> object:
    return _combine(cls, kind)(detail)


def timed_out(detail: str, *, applied: str = "no", queued: bool = False) -> WaitTimeout:
    """Make the WaitTimeout of a request that had no answer, or that was in the lock's queue."""
    err = WaitTimeout(detail, applied=applied)
    err.queued = queued
    return also(BusyError if queued else UnavailableError, err)


def reason_name(reason: int) -> str:
    """Return the reason's name without the prefix REASON_, or its number if it has no name."""
    try:
        return pb.Reason.Name(reason)[len("REASON_") :]
    except ValueError:
        return str(reason)


def error_for(reason: int, detail: str = "", *, applied: str = "no", cause: int = 0) -> RaftLockError:
    """Make the error for the numbers of a reason and a cause."""
    return error_for_name(reason_name(reason), detail, applied=applied, drained=cause == pb.CAUSE_DRAINED)


def error_for_name(
    name: str, detail: str = "", *, applied: str = "no", drained: bool = False
) -> RaftLockError:
    """Make the error for a reason's name."""
    cls = DrainedError if drained else BY_REASON.get(name)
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
    if isinstance(new, HeldError) and new.detail:
        new.text = f"lock {name!r}"  # the agent's detail says that it is held
    elif isinstance(new, DrainedError):
        new._set_detail(f"lock {name!r}: {new.detail}")
    elif isinstance(new, RaftLockError):
        new._set_detail(f"{name!r}, {new.detail}" if new.detail else repr(name))
    return new


def of_held_lock(name: str, err: BaseException) -> BaseException:
    """Do what with_lock_name does, for a request about a held lock, which ends with its session."""
    new = with_lock_name(name, err)
    return also(LostError, new) if isinstance(new, SessionEndedError) else new


def copy_of(err: BaseException) -> BaseException:
    """Copy an error that several callers will raise.

    Each raise adds to an error's traceback, so callers must not share one object.
    """
    if not isinstance(err, RaftLockError):
        return err
    new = copy.copy(err)
    new.__cause__ = err.__cause__
    return new
