"""Locks without a session, for short-lived callers."""

import hashlib
import re
import threading
from concurrent import futures
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from weakref import WeakValueDictionary

from raftlock._checks import check_name, check_text, check_token, ttl_nanos
from raftlock._clock import SECOND, boottime
from raftlock._core.ttls import plain_deadline
from raftlock._errors import InvalidError, timed_out
from raftlock._process import this_process
from raftlock._proto import plain_pb2
from raftlock._proto import session_pb2 as pb


@dataclass
class Grant:
    """State shared by the PlainLocks that acquire and renew return for the same grant."""

    owner: str
    token: int
    released: bool = False  # this process has called release for it

    def __deepcopy__(self, _: object) -> Grant:
        return self  # a copy of a PlainLock must see the release too


# The latest grant for each socket, name and owner, for as long as the program has a PlainLock of it.
_grants: WeakValueDictionary[tuple[str, str, str], Grant] = WeakValueDictionary()
# The same by socket, name and token, except shared grants, whose token is not their own.
_by_token: WeakValueDictionary[tuple[str, str, int], Grant] = WeakValueDictionary()
# The releases that threads make for tasks, by process, socket, name and owner. They keep their set alive.
_releases: WeakValueDictionary[tuple[object, ...], set[futures.Future[PlainLock]]] = WeakValueDictionary()


@dataclass(frozen=True)
class PlainLock:
    """A lock that is held without a session. Client.acquire returns it.

    The agent does not monitor the holder. If it dies or does not renew the lock, the lock is free when
    its TTL ends.
    """

    name: str
    owner: str
    token: int  # the fencing token of the grant
    ttl: float  # seconds
    # The holder deadline, in seconds of this host's CLOCK_BOOTTIME. 0 after a release.
    deadline: float
    expires: datetime | None  # the same time on the wall clock, for display; None after a release
    shared: bool = False  # others can share the lock
    permit: int | None = None  # the number of the permit; None if the lock has no permits

    def valid(self) -> bool:
        """Whether the deadline is still ahead, and this process has not called release for the lock.

        The check is local: it misses later renewals, and releases by other processes.
        """
        grant: Grant | None = vars(self).get("_grant")
        return not (grant and grant.released) and boottime() < self.deadline * SECOND


def note_grant(socket: str, lock: PlainLock) -> PlainLock:
    """Attach the shared Grant to the lock, so that valid() sees a later release."""
    key = socket, lock.name, lock.owner
    grant = _grants.setdefault(key, Grant(lock.owner, lock.token))
    if grant.token != lock.token:
        grant = _grants[key] = Grant(lock.owner, lock.token)
    if not lock.shared:
        _by_token[socket, lock.name, lock.token] = grant
    vars(lock)["_grant"] = grant  # not a field, so comparisons and dataclasses.asdict leave it out
    return lock


def owner_of(socket: str, name: str, token: int) -> str:
    """Return the owner of the exclusive hold or permit with this token, or "" if it is not known."""
    grant = _by_token.get((socket, name, token))
    return grant.owner if grant else ""


def note_release(socket: str, name: str, owner: str, token: int) -> None:
    """Make the PlainLocks of a grant invalid. Call this before the release is sent. Token 0: any grant."""
    grant = _grants.get((socket, name, owner))
    if grant is not None and token in (0, grant.token):
        grant.released = True
        _grants.pop((socket, name, owner), None)


def note_running_release(socket: str, name: str, owner: str, release: futures.Future[PlainLock]) -> None:
    """Note a release that goes on even if its caller leaves."""
    running = _releases.setdefault((this_process(), socket, name, owner), set())
    running.add(release)
    release.add_done_callback(running.discard)


def await_releases(socket: str, name: str, owner: str, seconds: float) -> None:
    """Wait until those releases have ended, or raise WaitTimeout. Call this before an acquire or a renewal.

    If the acquire overtook such a release, it would be refused. If a renewal did, the release would end the
    hold that the caller has just been promised.
    """
    running = _releases.get((this_process(), socket, name, owner))
    if running and futures.wait(running.copy(), min(seconds, threading.TIMEOUT_MAX)).not_done:
        raise timed_out(
            f"an earlier release of {name!r} by {owner!r} has no answer yet from the agent at {socket}"
        )


def plain_lock(m: plain_pb2.PlainLock, began: int, asked: int, now: int) -> PlainLock:
    """Convert the agent's answer to a request. See plain_deadline for the times."""
    at, deadline = m.expires_unix_nanos, plain_deadline(m.deadline_nanos, m.ttl_nanos, began, asked, now)
    return PlainLock(
        name=m.lock,
        owner=m.owner,
        token=m.token,
        ttl=m.ttl_nanos / SECOND,
        deadline=deadline / SECOND,
        expires=datetime.fromtimestamp(at / SECOND, UTC) if at else None,
        shared=m.mode == pb.MODE_SHARED,
        permit=m.permit if m.mode == pb.MODE_PERMIT else None,
    )


def check_plain(name: str, owner: str, ttl: float | timedelta | None) -> int | None:
    """Check the arguments, and return the TTL in nanoseconds."""
    check_name(name)
    check_text("owner", owner)
    return None if ttl is None else ttl_nanos(ttl)


def generate_owner(request_id: str) -> str:
    """Name the owner of an acquire that has none, as the Go client does. A repeat then needs only the id."""
    return "auto-" + hashlib.sha256(request_id.encode()).hexdigest()[:24]


def check_grant(owner: str, token: int) -> None:
    """Refuse a renewal or a release that could reach the hold of another run."""
    if not check_token(token) and not re.fullmatch("auto-[0-9a-f]{24}", owner):
        raise InvalidError("token is missing; pass the token that acquire returned")
