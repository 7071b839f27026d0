"""The handle of one granted lock."""

from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, NoReturn, Self

from raftlock._checks import check_metadata, ttl_nanos
from raftlock._clock import SECOND
from raftlock._core.core import HEARTBEATS_PER_TTL
from raftlock._core.locking import why_not_held
from raftlock._core.records import Conversion, Hold, Request
from raftlock._errors import (
    ForkedError,
    InvalidError,
    LostError,
    RaftLockError,
    ReleasedError,
    of_held_lock,
)
from raftlock._event import Event
from raftlock._log import log
from raftlock._own_hold import await_decision
from raftlock._process import this_process
from raftlock._proto import session_pb2 as pb
from raftlock._reentry import Entrant
from raftlock._session import Session, can_wait
from raftlock._terms import maximum_nanos
from raftlock._timeouts import ONE_TRY, is_timeout, time_left, time_limit
from raftlock._trace import RELEASE, Span, request_span

# The default timeout of a handle's calls, and the longest wait at the end of a with block, in seconds.
GRACE = 5.0
# How long, in seconds, a timed-out acquire waits for the cluster to confirm its cancellation.
CANCEL_WAIT = 0.5

_ONE_BLOCK = "take the lock anew for each block, as in `with client.lock(name):`"
RAN_TO_ITS_END = "The work ran to its end, so its writes may have been committed."

# Steps is a blocking operation written as a generator: it yields (event, timeout), and receives
# whether the event was set.
# Lock and AsyncLock run the same steps, and differ only in how they wait.
type Steps = Generator[tuple[Event, float | None], bool]


@dataclass(frozen=True)
class Wanted:
    """Who wants a lock, and why. Both are empty if the agent did not report them."""

    by: str
    why: str


class BaseHandle:
    """The non-blocking methods shared by Lock and AsyncLock."""

    def __init__(self, session: Session, hold: Hold, entry: object = None) -> None:
        self._session = session
        self._hold = hold
        self._entry = entry  # see Hold.entries
        self._process = this_process()

    @property
    def name(self) -> str:
        """The lock's name."""
        return self._hold.name

    @property
    def token(self) -> int:
        """The fencing token, if the lock is held now.

        Each access compares the clock with the holder deadline. Send the token with every write
        to whatever the lock protects, and let that system refuse lower tokens.

        Raises LostError, ReleasedError or ForkedError if this handle does not hold the lock.
        """
        self._refuse_if_forked()
        return self._session.token(self._hold, self._entry)

    def valid(self) -> bool:
        """Whether the lock is held now. Each call compares the clock with the holder deadline.

        In a forked child the answer is False. The call never raises.
        """
        try:
            return self.token != 0
        except RaftLockError:
            return False

    @property
    def wanted(self) -> Wanted | None:
        """Who last requested the lock's release or revoked it, and why. None if nobody did."""
        wanted = self._hold.wanted
        return None if wanted is None else Wanted(*wanted)

    @property
    def shared(self) -> bool:
        """Whether others can share the lock now."""
        return self._hold.shared

    @property
    def permit(self) -> int | None:
        """The number of the permit, from 0. None if the lock was taken without `permits`."""
        return self._hold.permit

    @property
    def deadline(self) -> float:
        """The holder deadline: the time, in seconds of the host's clock, until which the lock is held.

        That clock is CLOCK_BOOTTIME, or CLOCK_MONOTONIC_RAW on macOS.

        Renewals move it forward, unless the lock was revoked, and never beyond the time that
        hold_at_most allows. After a release or a loss it keeps its last value, which can still
        be in the future: ask valid() whether the lock is held. In a forked child it is 0.0.
        """
        if self._forked():
            return 0.0
        with self._session.mutex:
            return self._session.core.locking.deadline(self._hold) / SECOND

    def left(self) -> float:
        """How many seconds the lock stays held if it is not renewed again. 0.0: it is not held."""
        if self._forked():
            return 0.0
        with self._session.mutex:
            return self._session.core.locking.left(self._hold, self._entry) / SECOND

    def extend(self, seconds: float | timedelta) -> None:
        """Replace the lock's maximum time (hold_at_most), or give it one. It counts from now.

        Call it whenever the work has made progress, so that only work that hangs loses the lock. It needs
        no agent and does not block. Raises the errors of `token` if the lock is not held.
        """
        nanos = maximum_nanos("seconds", seconds)
        self._refuse_if_forked()
        core = self._session.core
        with self._session.mutex:
            now = core.clock()
            core.locking.token(self._hold, self._entry)
            core.holds.limit(self._hold, nanos, now)

    def discard(self) -> None:
        """Give the lock back as if it had never been granted, without waiting for the cluster.

        Use this if you took the lock with hold_at_least, and did not begin the work or the work
        failed: the lock is then free at once, and another host can try. Call it inside the with
        block. After a release or a loss it does nothing, and the minimum time still applies. A process
        that exits next must close its client first, which waits for the cluster. For other locks
        use release.
        """
        if not self._forked():
            self._give_up(self._session.core.locking.discard)

    def start_release(self) -> None:
        """Release the lock like release, but do not wait for the cluster.

        The handle is invalid at once, and others can get the lock a moment later. If the program
        then takes another lock, both requests can share a commit.

        This raises no errors, and creates no span. Call release after it if you want to wait, or to know
        whether the lock had been lost. The end of a with block does that. Until the release is applied,
        the lock still counts for limits and quotas, and try_lock may find it held.
        """
        if not self._forked():
            self._give_up(self._session.core.locking.release)

    def __repr__(self) -> str:
        return f"<raftlock.{type(self).__name__} {self.name!r}>"

    def __copy__(self) -> Self:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            f"cannot pickle or deep-copy the handle of lock {self.name!r}: a lock belongs to the process"
            " that took it; send its token, or let the other process take the lock"
        )

    # Steps and helpers for Lock, AsyncLock and the clients.

    def _granting(self, limit: float | None) -> Steps:
        """Wait up to `limit` seconds for a grant or a failure. Call _obtained afterwards."""
        decided = yield from await_decision(self._session, self._hold, limit)
        if not decided and limit is not None and limit < ONE_TRY:
            yield self._hold.tried, ONE_TRY - limit

    def _leaving_queue(self) -> Steps:
        """Wait briefly until the cluster has confirmed _undo."""
        with self._session.mutex:
            cancel = self._session.core.requests.give_backs.get(self._hold.seq)
        if cancel is not None:
            yield cancel.done, CANCEL_WAIT

    def _renewing(self, ttl: float | timedelta | None, timeout: float | timedelta | None) -> Steps:
        """Change the session's TTL. See renew."""
        _ = self.token  # raises an error if the lock is not held
        core = self._session.core
        nanos = core.wanted_ttl if ttl is None else ttl_nanos(ttl)
        yield from self._changing(f"set the TTL of {self.name!r}", lambda: core.change_ttl(nanos), timeout)
        _ = self.token

    def _converting(self, shared: bool, timeout: float | timedelta | None) -> Steps:
        """Hold the lock as shared, or as exclusive. See downgrade and upgrade."""
        doing = f"{'downgrade' if shared else 'upgrade'} {self.name!r}"
        convert = self._session.core.converting.convert
        return self._changing(doing, lambda: convert(self._hold, self._entry, shared), timeout)

    def _describing(self, metadata: dict[str, str], timeout: float | timedelta | None) -> Steps:
        """Replace the lock's metadata. See describe."""
        if metadata is None:
            raise TypeError("metadata must be a dict of str to str, got None")
        doing, new = f"describe {self.name!r}", check_metadata(metadata)
        describe = self._session.core.converting.describe
        return self._changing(doing, lambda: describe(self._hold, self._entry, new), timeout)

    def _changing(
        self,
        doing: str,
        request: Callable[[], tuple[Request | Conversion, bool]],
        timeout: float | timedelta | None,
    ) -> Steps:
        """Request a change. If another one is under way, first wait until it is finished.

        request() returns the pending change, and whether this call started it.
        """
        self._refuse_if_forked()
        session = self._session
        left, is_ours = time_left(timeout, session.core.clock), False
        while not is_ours:
            with session.mutex:
                change, is_ours = request()
            if not (yield change.done, left()):
                with session.mutex:
                    raise session.core.stream.timeout_error(doing, "unknown" if is_ours else "no")
        if change.err is not None:
            raise of_held_lock(self.name, change.err)

    def _obtained(self, hand_over: bool = True) -> None:
        """Return if the lock is held. Otherwise undo the acquire and raise why it is not held."""
        with self._session.mutex:
            self._session.core.locking.obtained(self._hold, hand_over)

    def _undo(self) -> None:
        """Undo the acquire, whatever its outcome."""
        with self._session.mutex:
            self._session.core.locking.undo(self._hold)

    def _release_if_lost(self) -> None:
        """For an adapter that reports a loss to the lock's taker, who may then never call release.

        An unreleased lost lock would make the taker's next wait fail after an outage. A lock that
        close keeps is still taken, so it stays until its release.
        """
        if self._hold.lost.is_set() and self._hold.dismissed is None:
            self.start_release()

    def _note_block(self) -> None:
        """For an adapter whose with block uses this handle: close then keeps the lock until its release."""
        self._hold.blocks[self._entry] = Entrant()

    def _give_up(self, how: Callable[..., object]) -> None:
        self._session.apply(partial(how, self._hold, entry=self._entry), (self._hold, self._entry))

    def _start_release(self, trace: pb.Trace | None = None) -> Request | None:
        with self._session.mutex:
            return self._session.core.locking.release(self._hold, trace, self._entry)

    def _releasing(self, span: Span, limit: float | None) -> Steps:
        """Start the release, and wait for its answer. See release."""
        span.set(lock=self.name, session=self._session.core.id.hex())
        request = self._start_release(span.trace)
        if request is None:
            return
        if limit is not None:
            yield request.done, limit
            return
        # Without a timeout, wait until the release is answered or the lease ends; renewals can extend it.
        # Wait in short steps, because timers stop while the host is suspended.
        step = self._session.core.ttls.low() / HEARTBEATS_PER_TTL / SECOND
        while (left := self._lease_left()) and not (yield request.done, min(left, step)):
            pass

    def _lease_left(self) -> float:
        with self._session.mutex:
            return self._session.core.locking.lease_left(self._hold) / SECOND

    def _released(self, span: Span, limit: float | None) -> None:
        """Raise the error of the release, if it failed or is not finished."""
        if self._hold.dismissed is not None:
            raise why_not_held(self._hold)
        request = self._hold.release
        if request is not None and not request.done.is_set():
            with self._session.mutex:
                late = self._session.core.stream.timeout_error(f"release {self.name!r}", "unknown")
            if limit is None:
                why = f"{self.name!r}, the lease ended before the release was answered"
                raise LostError(why, applied="unknown") from late
            raise late
        err = self._hold.err if request is None else request.err
        if err is not None:
            raise of_held_lock(self.name, err)
        span.set(outcome="released")

    def _grace(self) -> float:
        """How many seconds the end of a with block waits for the release."""
        return min(GRACE, self._session.core.ttls.current / SECOND)

    def _raise_or_log(self, kind: type[BaseException] | None, err: RaftLockError, cut: bool = False) -> None:
        """Raise or log err, the error of the release at the end of a with block.

        kind is the type of the block's own exception, or None. A lost lock is raised only if kind is None, so
        that it never hides the block's exception. cut: the loss has cancelled the block.
        """
        if not isinstance(err, LostError):
            log.warning("release of lock %r continues in the background: %s", self.name, err)
        elif kind is None:
            if not cut:
                err._set_detail(f"{err.detail}. {RAN_TO_ITS_END}")
            raise err

    def _forked(self) -> bool:
        return this_process() != self._process

    def _refuse_if_forked(self) -> None:
        if self._forked():
            raise ForkedError(f"lock {self.name!r} was taken by process {self._process[0]}")


class Lock(BaseHandle):
    """A handle: one grant of a lock. Client.lock and Client.try_lock return it.

    You can use it in one with block: leaving the block releases the lock. A handle that was
    released or lost never becomes valid again. To take the lock again, call Client.lock,
    which returns a new handle with a new token. Entering a handle raises ReleasedError or
    LostError if it does not hold the lock, and InvalidError if another block is using it.

    In a forked child the handle is not valid, and nothing that is done to it has an
    effect. All methods can be called from any thread.
    """

    def __init__(self, session: Session, name: str, client: object = None) -> None:
        super().__init__(session, Hold(name, client))

    @property
    def lost(self) -> Event:
        """An event that is set when the lock is lost, also if its session or hold_at_most ended.

        Use it to wait for a loss. It is set as soon after the deadline as the scheduler
        allows, so it can be late. To check whether the lock is held, use valid() or token,
        which are never late.
        """
        if self._forked():
            return _set_event()
        return self._hold.lost

    @property
    def revoked(self) -> Event:
        """An event that is set when an administrator takes the lock away.

        The lock is still held until you release it or its deadline passes. The deadline can
        no longer be extended.
        """
        if self._forked():
            return _set_event()
        return self._hold.revoked

    @property
    def asked(self) -> Event:
        """An event that is set when somebody asks for the lock (Client.ask_release).

        The lock stays held, and is renewed, until you release it. `wanted` says who asked.
        """
        if self._forked():
            return Event()
        return self._hold.asked

    def renew(
        self, *, ttl: float | timedelta | None = None, timeout: float | timedelta | None = GRACE
    ) -> None:
        """Set the session's TTL, in seconds, and wait until the cluster has applied it.

        You need not call this to keep a lock: the client renews its locks by itself.

        The TTL belongs to the session, so it changes for every lock that this client took
        with the same TTL. Without a ttl, the call requests the current TTL again, which verifies
        that the session is still alive in the cluster. A smaller TTL shortens the deadline at
        once, whatever the answer.

        Raises LostError or ReleasedError if the lock is not held, InvalidError, or
        WaitTimeout. After a WaitTimeout the request continues, and `applied` is "unknown".
        If the call was still waiting for another change of the TTL, its own request was
        never made, and `applied` is "no".
        """
        self._take_steps(self._renewing(ttl, timeout))

    def downgrade(self, *, timeout: float | timedelta | None = GRACE) -> None:
        """Let others share the lock, which was held exclusively until now.

        The lock gets a new token, so read `token` again. If the lock is shared already, this
        does nothing. Raises the same errors as renew, and InvalidError if the lock was taken
        with `permits` or `hold_at_least`, or is held more than once (reentrant).
        """
        self._take_steps(self._converting(True, timeout))

    def upgrade(self, *, timeout: float | timedelta | None = GRACE) -> None:
        """Make a shared lock exclusive, if nobody else shares it.

        If somebody does, this raises BusyError at once. It never waits, because two upgrading holders would
        deadlock. The lock gets a new token, so read `token` again. Other errors are those of downgrade.
        """
        self._take_steps(self._converting(False, timeout))

    def describe(self, metadata: dict[str, str], *, timeout: float | timedelta | None = GRACE) -> None:
        """Replace the metadata of the lock, for example to tell others a new address.

        Raises the same errors as renew.
        """
        self._take_steps(self._describing(metadata, timeout))

    def release(self, *, timeout: float | timedelta | None = GRACE) -> None:
        """Release the lock, and return when the cluster has done so.

        The handle is invalid from the moment of the call.

        If the timeout (in seconds) passes, the call raises WaitTimeout: the outcome is
        unknown, and the release continues in the background. Call release again to wait
        longer. Repeated calls report the outcome of the first release.

        With timeout=None the call waits until the lease has ended on this host's clock. Then
        the lock is free, whether or not an agent answers, and the call raises LostError. It
        also raises LostError if the lock had been lost before.

        A finalizer can call this. If it has interrupted the client's own code, or the interpreter is
        shutting down, the call acts like start_release. In a forked child it does nothing.
        """
        if self._forked():
            return
        try:
            limit = time_limit(timeout)
            if not can_wait([self._session]):
                return self.start_release()
            with request_span(RELEASE) as span:
                self._take_steps(self._releasing(span, limit))
                self._released(span, limit)
        except BaseException:
            if is_timeout(timeout):
                self.start_release()  # Ctrl-C or a tracing error may have come before the release began
            raise

    def __enter__(self) -> Lock:
        enter([self])
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        exc: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Release the lock, unless the block has already done so.

        If the block ended without an exception but the lock was lost, this raises LostError. The block's
        writes may have been committed all the same. Other errors of the release (no agent answers, for
        example) are only logged: the release is repeated until it is applied or the lease has ended.
        """
        if self._forked():
            return
        try:
            self.release(timeout=self._grace())
        except RaftLockError as err:
            self._raise_or_log(kind, err)

    if not TYPE_CHECKING:  # hidden, so that type checkers still flag these misuses

        def __call__(self, function):
            refuse_decorating([self])

        async def __aenter__(self):
            refuse_async_with([self])

        __aexit__ = None  # `async with` needs the attribute; None keeps Lock from passing as async

    def _take_steps(self, steps: Steps) -> None:
        take_steps(steps, self._session.wait)


def take_steps(steps: Steps, wait: Callable[[Event, float | None], bool]) -> None:
    """Drive a Steps generator, blocking on each event that it yields."""
    try:
        event, seconds = next(steps)
        while True:
            event, seconds = steps.send(wait(event, seconds))
    except StopIteration:
        pass


def enter(locks: Sequence[BaseHandle]) -> None:
    """Begin a with block on these handles. Raise if any of them is not held, or is already in use.

    Only one block can use a handle, because leaving the block releases the lock. A handle in use raises
    InvalidError and changes nothing. Any other error releases the handles, since __exit__ will not run.
    """
    block = Entrant()
    try:
        for lock in locks:
            if lock._hold.blocks.setdefault(lock._entry, block) is not block and lock.valid():
                raise InvalidError(
                    f"another with block is using this handle of lock {lock.name!r}; {_ONE_BLOCK},"
                    " with reentrant=True if the blocks are nested"
                )
            try:
                _ = lock.token
            except (LostError, ReleasedError) as err:
                err._set_detail(f"{err.detail}; {_ONE_BLOCK}")
                raise
    except BaseException as err:
        for lock in locks:
            if lock._hold.blocks.get(lock._entry, block) is block:
                if not isinstance(err, InvalidError):
                    lock.start_release()
                lock._hold.blocks.pop(lock._entry, None)
        raise


def refuse_decorating(locks: Sequence[Lock]) -> NoReturn:
    """Raise the error for `@client.lock(name)`."""
    _refuse(locks, "a lock is not a decorator; write `with client.lock(name):` inside the function")


def refuse_async_with(locks: Sequence[Lock]) -> NoReturn:
    """Raise the error for `async with client.lock(name)` on a blocking Client."""
    _refuse(locks, "a lock of Client does not support `async with`; use raftlock.AsyncClient, or `with`")


def _refuse(locks: Sequence[Lock], why: str) -> NoReturn:
    """Raise TypeError. The misused call has already taken the locks, so give them back first."""
    for lock in locks:
        if lock._entry not in lock._hold.blocks:
            lock.discard()
    raise TypeError(why)


def _set_event() -> Event:
    event = Event()
    event.set()
    return event
