"""Helpers shared by the redis-py and tooz adapters, AsyncClient and Guard."""

import asyncio
import contextlib
import re
import threading
import weakref
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Any, Protocol

from raftlock._reentry import has_ended, is_thread

type Caller = threading.Thread | asyncio.Task[Any]

_acting_for: ContextVar[Caller | None] = ContextVar("raftlock caller", default=None)


def current_caller() -> Caller:
    """Return the task that runs now, or else the thread."""
    try:
        return asyncio.current_task() or threading.current_thread()
    except RuntimeError:  # this thread runs no event loop
        return threading.current_thread()


def calling_task() -> Caller | None:
    """Return the task that makes a lock call. shield and gather run the call itself in another one."""
    caller = _acting_for.get() or current_caller()
    return None if is_thread(caller) else caller


@contextlib.contextmanager
def acting_for(caller: Caller) -> Iterator[None]:
    """Let calling_task report an adapter's caller."""
    before = _acting_for.set(caller)
    try:
        yield
    finally:
        _acting_for.reset(before)


def as_text(parameter: str, value: object) -> str:
    """Convert a name that may be binary. Bytes that are not printable UTF-8 become escapes, as in \\xff."""
    if isinstance(value, str):
        return value
    if not isinstance(value, bytes | bytearray | memoryview):
        raise TypeError(f"{parameter} must be a str or bytes, got {value!r}")
    text = bytes(value).decode(errors="backslashreplace")
    return re.sub(r"[\x00-\x1f\x7f-\x9f]", lambda found: f"\\x{ord(found[0]):02x}", text)


class _Hold(Protocol):
    def valid(self) -> bool: ...


class Holds[H: _Hold]:
    """The unreleased grants (holds) of one lock object, for each thread or task.

    There can be several, because a caller may still be running after its lock expired and went to another
    caller. The old holder must not release the new holder's lock, or read its fencing token.

    There is no mutex, because a finalizer can interrupt any method. Each change is one atomic operation.
    """

    def __init__(self) -> None:
        self._taken: dict[int, tuple[Caller, H]] = {}  # by the hold's id, oldest first
        self._blocks: list[Caller] = []  # callers inside a with block, oldest first
        self._takers: weakref.WeakSet[Caller] = weakref.WeakSet()  # callers that ever tried to acquire

    def __iter__(self) -> Iterator[H]:
        return (hold for _, hold in self._taken.copy().values())

    def add(self, caller: Caller, hold: H) -> None:
        """Note a new hold, and drop the expired ones that no caller can still refer to."""

        def matters(taker: Caller, old: H) -> bool:
            return old.valid() or taker in self._blocks or (not has_ended(taker) and taker is not caller)

        for old in self._taken.copy().values():
            if not matters(*old):
                self.remove(old[1])
        self._taken[id(hold)] = caller, hold

    def trying(self, caller: Caller) -> None:
        """Record that the caller tried to acquire the lock, whether or not it succeeds."""
        self._takers.add(caller)

    def remove(self, hold: H) -> None:
        self._taken.pop(id(hold), None)

    def of(self, caller: Caller) -> H | None:
        """Return the hold that this caller's release, extend or token refers to.

        Normally that is the caller's own latest hold. A caller without a hold acts on behalf of the owner of
        the oldest open `with` block, or else of the latest acquirer.

        Exception: a task that has ever taken the lock never acts for a caller that is still running.
        Threads are exempt from that rule, because pools reuse them.
        """
        taken, blocks = list(self._taken.copy().values()), self._blocks.copy()
        last = dict(taken)
        if caller in last or caller in blocks or not last:
            return last.get(caller)
        other = blocks[0] if blocks else taken[-1][0]
        if isinstance(caller, asyncio.Task) and caller in self._takers and not has_ended(other):
            return None
        return last.get(other)

    def outside_block(self, caller: Caller) -> list[H]:
        """Return the holds that this caller took itself, or none while it is inside a with block."""
        if self.in_block(caller):
            return []
        return [hold for taker, hold in self._taken.copy().values() if taker is caller]

    def in_block(self, caller: Caller) -> bool:
        return caller in self._blocks

    def enter(self, caller: Caller) -> None:
        """Note that the caller has begun a with block."""
        self._blocks.append(caller)

    def leave(self, caller: Caller) -> None:
        """Note the end of a with block. A different caller may have begun it."""
        try:
            self._blocks.remove(caller)
        except ValueError:
            del self._blocks[:1]
