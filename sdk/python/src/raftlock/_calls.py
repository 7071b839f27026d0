"""The calls that need no session: reads, watches, requests to holders, and locks without a session."""

import contextlib
import os
import time
from collections.abc import Callable, Generator, Iterator
from datetime import timedelta
from typing import Any

from raftlock._checks import (
    check_ask,
    check_filters,
    check_flags,
    check_metadata,
    check_name,
    check_priority,
    check_text,
    check_token,
)
from raftlock._clock import SECOND, Clock, to_seconds
from raftlock._core.core import REDIAL_MAX, REDIAL_MIN
from raftlock._core.ttls import NEVER
from raftlock._errors import (
    ClosedError,
    InvalidError,
    LostError,
    NotHeldError,
    NotOwnerError,
    RaftLockError,
    StaleTokenError,
    WaitTimeout,
    also,
)
from raftlock._plain import (
    PlainLock,
    await_releases,
    check_grant,
    check_plain,
    generate_owner,
    note_grant,
    note_release,
    owner_of,
    plain_lock,
)
from raftlock._proto import admin_pb2, plain_pb2, read_pb2
from raftlock._reads import LockInfo, Status, lock_info, status
from raftlock._release_tracker import ReleaseTracker
from raftlock._rpc import RpcError, call_once
from raftlock._rpc_errors import call_error, socket_denied, why_unreachable
from raftlock._socket import checked_path, socket_path
from raftlock._terms import make_terms
from raftlock._timeouts import ONE_TRY, end_time, time_left, time_limit, try_limit
from raftlock._trace import current_metadata
from raftlock._watch import Change, Wait, follow


class Calls:
    """The part of Client that needs no session. Each call makes a connection of its own."""

    def __init__(self, socket: str | os.PathLike[str] | None, clock: Clock) -> None:
        self._socket = checked_path(socket)
        self._clock = clock

    @property
    def _closed(self) -> bool:
        """Whether the client was closed."""
        raise NotImplementedError

    def acquire(
        self,
        name: str,
        owner: str = "",
        *,
        ttl: float | timedelta = 30.0,
        wait: float | timedelta = 0.0,
        priority: int = 0,
        metadata: dict[str, str] | None = None,
        shared: bool = False,
        permits: int | None = None,
        hold_at_least: float | timedelta = 0.0,
        request_id: str = "",
        timeout: float | timedelta | None = 10.0,
    ) -> PlainLock:
        """Take a lock that nothing renews; most programs should use `lock` instead.

        This call needs no session, and is for a program that exits while it holds the lock.
        The lock is free when its TTL ends, unless you call renew or release. Another acquire is
        refused or waits, even with the same owner.

        owner: the name that others see. The default is a unique one.

        request_id: identifies this acquire. A call with the same name, owner and request_id gets the same
        hold, or the same place in the queue. Never use one id for two acquisitions. The default is a new one.

        wait: how many seconds to wait in the queue at most. With a wait, a TTL below one second
        is raised to one second.

        timeout: how long to wait for an agent and a leader, beyond `wait`. Without a wait,
        hold_at_least limits it as in try_lock.

        Raises BusyError if another acquire holds the lock, RevokedError, WaitTimeout, and the other
        errors of lock. If `applied` is "unknown", the lock may be held until its TTL ends. To find out,
        pass a request_id and repeat the call.
        """
        terms = make_terms(shared, permits, hold_at_least).message
        nanos = check_plain(name, owner, ttl)
        priority, metadata = check_priority(priority), check_metadata(metadata)
        wait = to_seconds("wait", wait)
        if not 0 <= wait * SECOND <= NEVER:
            raise InvalidError(f"wait must be finite and not negative, got {wait:g} seconds")
        check_text("request_id", request_id)
        request_id = request_id or os.urandom(16).hex()
        owner, left = owner or generate_owner(request_id), time_left(wait, self._clock)

        def request() -> Any:
            """Build one attempt. A retry waits the remaining time, and has the same id."""
            acquire = plain_pb2.AcquireRequest(
                lock=name,
                owner=owner,
                ttl_nanos=nanos,
                priority=priority,
                metadata=metadata,
                request_id=request_id,
            )
            if wait:
                acquire.wait_nanos = round((left() or 0) * SECOND)
            return acquire if terms is None else plain_pb2.TakeRequest(acquire=acquire, terms=terms)

        method = "Acquire" if terms is None else "Take"
        end = end_time(timeout if wait else try_limit(timeout, hold_at_least)) + wait
        self._await_releases(name, owner, end)
        return self._plain("acquire", method, name, request, end)

    def renew(
        self,
        name: str,
        owner: str = "",
        *,
        ttl: float | timedelta | None = None,
        token: int = 0,
        timeout: float | timedelta | None = 10.0,
    ) -> PlainLock:
        """Renew a lock that was taken by acquire, and return its new deadline.

        Pass the lock's token, and for a shared lock also its owner. If you let acquire choose the owner,
        that owner alone is enough. Without a ttl the lock keeps its TTL.

        Raises NotHeldError, NotOwnerError or StaleTokenError if the lock is not held any more. The error is
        then also a LostError.
        """
        nanos, owner = check_plain(name, owner, ttl), self._owner_of_grant(name, owner, token)
        request = plain_pb2.RenewRequest(lock=name, owner=owner, ttl_nanos=nanos, token=token)
        end = end_time(timeout)
        self._await_releases(name, owner, end)
        return self._plain("renew", "Renew", name, lambda: request, end)

    def release(
        self, name: str, owner: str = "", *, token: int = 0, timeout: float | timedelta | None = 10.0
    ) -> PlainLock:
        """Release a lock that was taken by acquire. Its PlainLock is invalid from the moment of the call.

        The token, the owner and the errors are as in renew.

        A release that got no answer may still be applied. If you reuse the owner of a shared lock, it can end
        that owner's next hold, unless this process takes that hold (see docs/plain-locks.md).
        """
        check_plain(name, owner, None)
        owner = self._owner_of_grant(name, owner, token)
        request = plain_pb2.ReleaseRequest(lock=name, owner=owner, token=token)
        end = end_time(timeout)
        note_release(socket_path(self._socket), name, owner, token)
        return self._plain("release", "Release", name, lambda: request, end)

    def get(
        self,
        name: str,
        *,
        stale: bool = False,
        people: bool = False,
        timeout: float | timedelta | None = 10.0,
    ) -> LockInfo:
        """Read who holds a lock, and how many wait for it.

        The answer was true when it was read, and may have changed since. So never decide by
        a read whether you may write: use a handle and its token for that.

        stale: let any agent with a copy of the data answer. This works without a quorum,
        but the answer may be old.

        people: also list every holder (whether its process is running, and which lock it waits for)
        and every waiter (with its expected wait).

        timeout: in seconds; None means no limit. Until then the call waits for an agent
        that is not running, or is being restarted.
        """
        check_name(name)
        check_flags(stale=stale, people=people)
        request = read_pb2.GetRequest(lock=name, stale=stale, people=people)
        return lock_info(
            self._read(f"get {name!r}", "Get", request, read_pb2.GetResponse, end_time(timeout)).lock
        )

    def locks(
        self,
        *,
        prefix: str = "",
        pattern: str = "",
        owner: str = "",
        contested: bool = False,
        expiring: float | timedelta | None = None,
        metadata: dict[str, str] | None = None,
        held: bool = False,
        people: bool = False,
        stale: bool = False,
        timeout: float | timedelta | None = 10.0,
    ) -> Iterator[LockInfo]:
        """Read all locks that somebody holds or waits for, sorted by name.

        If you give several conditions, a lock must meet all of them. In pattern, "*" matches
        any number of characters and "?" matches one. contested: only locks that somebody
        waits for. expiring: only locks whose lease ends within so many seconds if nobody
        renews them. held: omit locks that only stay taken for the rest of their minimum time.

        The locks are read page by page, and the timeout is for each page. people, stale and
        timeout mean the same as for get.
        """
        check_filters(prefix=prefix, pattern=pattern, owner=owner)
        check_flags(contested=contested, held=held, people=people, stale=stale)
        metadata, expiring_nanos = check_metadata(metadata), 0
        if expiring is not None:
            nanos = to_seconds("expiring", expiring) * SECOND
            if not 0 < nanos <= NEVER:
                raise InvalidError(f"expiring must be positive and finite, got {expiring!r}")
            expiring_nanos = round(nanos)
        after = ""
        while True:
            request = read_pb2.ListRequest(
                prefix=prefix,
                pattern=pattern,
                owner=owner,
                contested=contested,
                metadata=metadata,
                after=after,
                stale=stale,
                expiring_nanos=expiring_nanos,
                held=held,
                people=people,
            )
            page = self._read("list locks", "List", request, read_pb2.ListResponse, end_time(timeout))
            yield from (lock_info(m) for m in page.locks)
            if not page.next:
                return
            if page.next <= after:
                raise RaftLockError(
                    f"list locks: the agent's page cursor did not advance: from {after!r} to {page.next!r}"
                )
            after = page.next

    def watch(
        self,
        *,
        prefix: str = "",
        pattern: str = "",
        after: str = "",
        timeout: float | timedelta | None = None,
    ) -> Generator[Change]:
        """Yield every change to the selected locks once, in the order in which they happened.

            for change in client.watch(prefix="jobs/"):
                print(change.what, change.lock)

        The watch begins with the locks that are held now. See Change for the values of `change.what`.
        If the connection breaks or the leader changes, the watch resumes where it was. prefix and
        pattern select locks as for `locks`.

        after: the position of a change. The watch resumes after it, without first listing the
        held locks.

        timeout: in seconds. When it has passed, the loop ends. If there is no agent then, it
        raises WaitTimeout, and if the agent finds no leader or quorum, NoLeaderError or
        NoQuorumError. None means no limit.

        Raises UnsupportedError if the agent, or a voter of the cluster, runs a release that does
        not support watches, ForkedError in a forked child, and InvalidError, DeniedError,
        RateLimitedError, ClosedError.
        """
        steps = self._follow(prefix, pattern, after, timeout)
        with contextlib.closing(steps):
            for step in steps:
                if isinstance(step, Change):
                    yield step
                elif step.rpc is None:
                    time.sleep(step.seconds)
                else:
                    step.rpc.wait(step.seconds)

    def check_token(self, name: str, token: int, *, timeout: float | timedelta | None = 10.0) -> bool:
        """Whether the lock is held with this token now.

        A resource that cannot remember the highest token that it has seen can ask before each
        write. Remembering it is safer (see Guard), because a write can be delayed long
        after it was checked. timeout works as in get.
        """
        check_name(name)
        request = read_pb2.CheckTokenRequest(lock=name, token=check_token(token))
        answer = read_pb2.CheckTokenResponse
        return self._read(f"check token of {name!r}", "CheckToken", request, answer, end_time(timeout)).good

    def ask_release(self, name: str, why: str = "", *, timeout: float | timedelta | None = 10.0) -> bool:
        """Tell the holders of a lock that somebody wants it, and why.

        They keep the lock until they release it: see Lock.asked. Returns False if nobody holds
        the lock. Whoever may take a lock may ask for it.
        """
        check_ask(name, why)
        request = admin_pb2.AskReleaseRequest(lock=name, why=why)
        answer, end = admin_pb2.AskReleaseResponse, end_time(timeout)
        doing = f"ask for {name!r}"
        return self._call(doing, "AskRelease", lambda: request, answer, end, changes=True, repeat=True).held

    def ask_release_within(self, name: str, within: float | timedelta, why: str = "") -> bool:
        """Ask the holders of a lock to release it within a time, and wait for that.

        The holders are told the reason and the time. Returns True as soon as all of them have released
        the lock; others may hold it by then. Returns False if the time is up: then wait longer, or
        use force_release.

        within: in seconds, or a timedelta.

        Raises WaitTimeout if the holders could not be asked in time, and the errors of watch.
        """
        tracker = ReleaseTracker(name, within, why)
        with contextlib.closing(self.watch(prefix=name, pattern=name, timeout=tracker.seconds)) as changes:
            for change in changes:
                if tracker.must_ask(change):
                    self.ask_release(name, tracker.why, timeout=tracker.time_left())
                if tracker.released:
                    break
        return tracker.result()

    def force_release(self, name: str, why: str = "", *, timeout: float | timedelta | None = 10.0) -> bool:
        """Take a lock away from its holders, if the host's policy allows that to this user.

        The holders are told why, and lose the lock when their leases end at the latest. Only
        then does somebody else get it. Returns False if nobody holds the lock.

        If the connection breaks before the answer, the call is not repeated, because it could
        take the lock away from the next holder. It raises WaitTimeout then, and `applied` is
        "unknown". Raises DeniedError if this user may not do it.
        """
        check_ask(name, why)
        request = admin_pb2.ForceReleaseRequest(lock=name, why=why)
        answer, end = admin_pb2.ForceReleaseResponse, end_time(timeout)
        doing = f"force-release {name!r}"
        return self._call(
            doing, "ForceRelease", lambda: request, answer, end, changes=True, repeat=False
        ).held

    def status(self, *, timeout: float | timedelta | None = 10.0) -> Status:
        """Read what the agent knows about itself and its cluster. timeout works as in get."""
        request = read_pb2.StatusRequest()
        return status(self._read("status", "Status", request, read_pb2.StatusResponse, end_time(timeout)))

    def _follow(
        self, prefix: str, pattern: str, after: str, timeout: float | timedelta | None
    ) -> Generator[Change | Wait]:
        """Begin a watch. See raftlock._watch.follow."""
        check_filters(prefix=prefix, pattern=pattern, after=after)
        return follow(
            lambda: socket_path(self._socket),
            lambda: self._closed,
            prefix=prefix,
            pattern=pattern,
            after=after,
            timeout=time_limit(timeout),
        )

    def _read[R](self, doing: str, method: str, request: Any, answer: type[R], end: float) -> R:
        """Send a read, retrying on connection errors. Reads are idempotent."""
        return self._call(doing, method, lambda: request, answer, end, changes=False, repeat=True)

    def _owner_of_grant(self, name: str, owner: str, token: int) -> str:
        """Check the owner and token of a renewal or release. Return the owner, if it is known."""
        check_grant(owner, token)
        return owner or owner_of(socket_path(self._socket), name, token)

    def _await_releases(self, name: str, owner: str, end: float) -> None:
        await_releases(socket_path(self._socket), name, owner, max(end - time.monotonic(), ONE_TRY))

    def _plain(self, verb: str, method: str, name: str, request: Callable[[], Any], end: float) -> PlainLock:
        """Send a request for a lock without a session."""
        began = asked = self._clock()

        def ask() -> Any:
            nonlocal asked
            asked = self._clock()
            return request()

        # AcquireResponse can decode all these responses: each has the lock in the same field.
        answer = plain_pb2.AcquireResponse
        try:
            found = self._call(f"{verb} {name!r}", method, ask, answer, end, changes=True, repeat=True)
        except (NotHeldError, NotOwnerError, StaleTokenError) as err:
            # A repeated release may have found its own effect.
            if verb == "renew" or (verb == "release" and err.applied == "no"):
                also(LostError, err)
            raise
        return note_grant(socket_path(self._socket), plain_lock(found.lock, began, asked, self._clock()))

    def _call[R](
        self,
        doing: str,
        method: str,
        request: Callable[[], Any],
        answer: type[R],
        end: float,
        *,
        changes: bool,
        repeat: bool,
    ) -> R:
        """Send a request, retrying with backoff on connection errors until the time `end`.

        request: builds the message for each attempt.
        changes: the request is a write, so an error must say whether it may have been applied.
        repeat: if the connection breaks after the request was sent, send it again.
        """
        if self._closed:
            raise ClosedError()
        path = socket_path(self._socket)
        pause, obstacle, sent = REDIAL_MIN / SECOND, "", False
        while True:
            left = min(max(end - time.monotonic(), ONE_TRY), 1e6)
            try:
                text = call_once(path, method, request(), left, current_metadata())
                return answer.FromString(text)  # type: ignore[attr-defined, no-any-return]
            except PermissionError as err:
                raise socket_denied(err, f"the agent at {path}") from err
            except RpcError as err:
                new = why_unreachable(err)
                obstacle, broke, sent = new or obstacle, sent, sent or not err.unsent
                left = end - time.monotonic()
                if not new or left <= 0 or not (repeat or err.unsent):
                    failed = call_error(err, doing, path, obstacle, changes and broke)
                    # If an earlier attempt lost its connection, it may still have been applied.
                    if changes and (broke or (sent and isinstance(failed, WaitTimeout))):
                        failed.applied = "unknown"
                    raise failed from None
            time.sleep(min(pause, left))
            pause = min(2 * pause, REDIAL_MAX / SECOND)
