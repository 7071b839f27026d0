"""A driver for tooz, OpenStack's coordination library.

    coordinator = tooz.coordination.get_coordinator("raftlock://", b"web-1")
    coordinator.start()
    with coordinator.get_lock(b"nightly-report"):
        ...

tooz finds the driver by itself when this package is installed. The URL is one of these:

    raftlock://                            the agent's socket is where raftlock.Client looks for it
    raftlock:///run/raftlock.sock?ttl=30s  another socket, and another TTL; see raftlock.Client

A time is a number of seconds, a timedelta, or text such as "30", "500ms" or "1m30s". The options
lock_timeout and timeout of other drivers mean the same as ttl. Others that affect locks, such as
namespace, raise ToozError.

What it offers: locks, exclusive and shared. They are renewed for as long as the process lives, so
you need not call heartbeat. Send a lock's fencing_token with each write. If the lock was
lost during a with block, the end of the block raises ToozError.

What it does not offer: groups, their members and leaders. These methods raise tooz.NotImplemented.
For elections use raftlock.Election.
"""

import contextlib
import re
import time
from collections.abc import Iterator
from datetime import timedelta
from types import TracebackType
from typing import Any, NoReturn, Self

import tooz
from oslo_utils import netutils
from tooz import coordination, locking, utils

from raftlock._adapting import Holds, as_text, current_caller
from raftlock._client import DEFAULT_TTL, Client
from raftlock._clock import to_seconds
from raftlock._errors import (
    BusyError,
    DeniedError,
    InvalidError,
    LostError,
    RaftLockError,
)
from raftlock._lock import Lock as Handle

Time = float | timedelta | str

# The timeout for reaching an agent and a leader. It does not cover the wait for the lock.
_AGENT_TIMEOUT = 10.0
# How often, in seconds, break_ polls the lock.
_POLL = 0.1
# The names of the TTL among a coordinator's options. The first that is given counts.
_TTL_OPTIONS = ("ttl", "lock_timeout", "timeout")
# These options have no effect on locks.
_GROUP_OPTIONS = ("membership_timeout", "leader_timeout")
_UNITS = {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600}
_PART = r"(\d+(?:\.\d*)?|\.\d+)(ns|us|ms|s|m|h)"


class Lock(locking.Lock):
    """One lock of a coordinator. Coordinator.get_lock returns it.

    Threads can share it, and one can release what another has taken. But a thread that has lost
    the lock never releases the lock that another one has taken since, and never gets its token.
    """

    def __init__(self, coordinator: Driver, name: bytes) -> None:
        self._text = as_text("name", name)
        super().__init__(name)
        self._coordinator = coordinator
        self._holds: Holds[Handle] = Holds()

    def __repr__(self) -> str:
        return f"<raftlock.tooz_driver.Lock {self._text!r}>"

    def __enter__(
        self, blocking: bool | Time = True, shared: bool = False, timeout: Time | None = None
    ) -> Self:
        caller = current_caller()
        held = self._holds.of(caller) if self._holds.in_block(caller) else None
        nested = held is not None and held.valid() and not (shared and held.shared)
        if nested and blocking is True and timeout is None:
            raise coordination.LockAcquireFailed(
                f"lock {self._text!r} is not reentrant, and the caller holds it"
            )
        super().__enter__(blocking, shared, timeout)  # type: ignore[arg-type]
        self._holds.enter(caller)
        if (held := self._holds.of(caller)) is not None:
            held._note_block()
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc_val: BaseException | None,
        exc_tb: TracebackType | None,
    ) -> None:
        caller = current_caller()
        try:
            held = self._holds.of(caller)
            unreleased = held is not None and not held._forked()
            if not self.release() and unreleased and exc_type is None:
                raise tooz.ToozError(f"lock {self._text!r} was lost before the end of its with block")
        finally:
            self._holds.leave(caller)

    def acquire(
        self, blocking: bool | Time = True, shared: bool = False, timeout: Time | None = None
    ) -> bool:
        """Take the lock. Return False if somebody else holds it until the time is up.

        As with other drivers, `blocking` can also be the time to wait, and then replaces `timeout`.
        """
        client = self._coordinator.client
        self._holds.trying(current_caller())
        with _errors_of_tooz():
            limit = None if timeout is None else _seconds("timeout", timeout)
            if blocking is not None and not isinstance(blocking, bool):
                limit = _seconds("blocking", blocking)
            if limit is not None and limit <= 0:  # for Client.lock, -1 would mean no limit
                blocking = False
            try:
                if blocking:
                    held = client.lock(self._text, shared=shared, timeout=limit)
                else:
                    held = client.try_lock(self._text, shared=shared, timeout=_AGENT_TIMEOUT)
            except BusyError:
                return False
        self._holds.add(current_caller(), held)
        return True

    def release(self) -> bool:
        """Release the lock. Return False if it was not held, had been lost, or is the parent process's."""
        held = self._holds.of(current_caller())
        if held is None or held._forked():
            return False
        self._holds.remove(held)
        with _errors_of_tooz():
            try:
                held.release()
            except LostError:
                return False
        return True

    def break_(self) -> bool:
        """Take the lock away from whoever holds it. Return False if nobody does.

        The host's policy must allow force-release to this user. The call returns when the holder's
        handle is no longer valid: when it releases it, or after its TTL at most.
        """
        client = self._coordinator.client
        with _errors_of_tooz():
            if not client.force_release(self._text, "tooz: break_", timeout=_AGENT_TIMEOUT):
                return False
            own = self._holds.of(current_caller())
            if own is not None and own.valid():
                self.release()  # we are the holder, so release now instead of waiting for the TTL
            while client.get(self._text, timeout=_AGENT_TIMEOUT).revoked:
                time.sleep(_POLL)
        return True

    def is_still_owner(self) -> bool:
        """Whether the lock is held now. Each call compares the clock with the lock's deadline.

        Once this has returned False to the thread that took the lock, that thread need not call release.
        """
        caller = current_caller()
        held = self._holds.of(caller)
        if held is not None and held.valid():
            return True
        for own in self._holds.outside_block(caller):
            own._release_if_lost()
        return False

    @property
    def acquired(self) -> bool:
        """The same as is_still_owner."""
        return self.is_still_owner()

    @property
    def fencing_token(self) -> int:
        """The fencing token. Raises ToozError if the lock is not held."""
        held = self._holds.of(current_caller())
        if held is None:
            raise tooz.ToozError(f"lock {self._text!r} is not held")
        with _errors_of_tooz():
            return held.token


class Driver(coordination.CoordinationDriver):
    """The coordinator for URLs that begin with raftlock:. See the module."""

    CHARACTERISTICS = (
        coordination.Characteristics.DISTRIBUTED_ACROSS_THREADS,
        coordination.Characteristics.DISTRIBUTED_ACROSS_PROCESSES,
        coordination.Characteristics.DISTRIBUTED_ACROSS_HOSTS,
        coordination.Characteristics.LINEARIZABLE,
    )

    def __init__(self, member_id: bytes, url: netutils.SplitResult, options: dict[str, Any]) -> None:
        super().__init__(member_id, url, options)
        self._url = url
        given = utils.collapse(options)
        if unknown := sorted(given.keys() - {*_TTL_OPTIONS, *_GROUP_OPTIONS}):
            raise tooz.ToozError(f"the RaftLock driver has no option {unknown[0]!r}; it supports ttl")
        option = next((name for name in _TTL_OPTIONS if name in given), "ttl")
        with _errors_of_tooz():
            self._ttl = _seconds(option, given.get(option, DEFAULT_TTL))
        self.client = self._new_client()

    def get_lock(self, name: bytes) -> Lock:
        """Return a lock. Nobody holds it until its acquire is called."""
        return Lock(self, name)

    def _no_groups(self, group_id: bytes, callback: object) -> NoReturn:
        raise tooz.NotImplemented("the RaftLock driver supports locks, but not groups")

    # tooz's own versions of these would remember the callback, and never call it.
    watch_join_group = watch_leave_group = watch_elected_as_leader = _no_groups

    def _new_client(self) -> Client:
        with _errors_of_tooz():
            return Client(self._url.path or None, ttl=self._ttl)

    def _start(self) -> None:
        if self._url.netloc:
            raise coordination.ToozConnectionError(
                f"the URL must not name a host, because the agent is always local; got {self._url.netloc!r}"
            )
        with _errors_of_tooz():
            self.client.status(timeout=_AGENT_TIMEOUT)

    def _stop(self) -> None:
        self.client.close()
        self.client = self._new_client()  # tooz lets a coordinator start again


def _seconds(parameter: str, given: Time) -> float:
    if not isinstance(given, str):
        return to_seconds(parameter, given)
    if re.fullmatch(f"(?:{_PART})+", given):
        return sum(float(number) * _UNITS[unit] for number, unit in re.findall(_PART, given))
    try:
        return float(given)
    except ValueError:
        raise InvalidError(f"{parameter} must be a time such as 30, 30s or 1m30s, got {given!r}") from None


@contextlib.contextmanager
def _errors_of_tooz() -> Iterator[None]:
    """Turn the errors of the block into those that tooz's callers expect."""
    try:
        yield
    except (TimeoutError, DeniedError) as err:
        raise coordination.ToozConnectionError(str(err), cause=err) from err
    except RaftLockError as err:
        raise tooz.ToozError(str(err), cause=err) from err
