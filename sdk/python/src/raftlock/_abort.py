"""Blocking calls that run in a thread on behalf of a task, and end when the task is cancelled."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar, copy_context
from typing import TypeVar

from raftlock._errors import CancelledError
from raftlock._wake import Wake

R = TypeVar("R")


class Abort:
    """A cancellation flag. Once set, sessionless calls disconnect and raise CancelledError."""

    current: ContextVar[Abort | None] = ContextVar("raftlock abort", default=None)

    def __init__(self) -> None:
        self.wake = Wake()
        self._is_set = False

    def set(self) -> None:
        with self.wake:
            self._is_set = True
            self.wake.notify_all()

    def check(self) -> None:
        if self._is_set:
            raise CancelledError("the call was aborted", applied="unknown")

    @contextlib.contextmanager
    def applying(self) -> Iterator[None]:
        """Make the calls inside this block abortable."""
        with self.wake:
            self.wake.open()
        before = self.current.set(self)
        try:
            self.check()
            yield
        finally:
            self.current.reset(before)
            with self.wake:
                self.wake.close()


async def in_own_thread(call: Callable[[Abort], R], undo: Callable[[], object] | None = None) -> R:
    """Run a blocking call in a new thread. In asyncio's small pool, waiters could starve a release.

    If the task is cancelled, the call's Abort is set, and undo runs in the thread after the call.
    """
    thread, abort = ThreadPoolExecutor(1, "raftlock wait"), Abort()
    try:
        return await asyncio.wrap_future(thread.submit(copy_context().run, call, abort))
    except asyncio.CancelledError:
        abort.set()
        if undo is not None:
            thread.submit(undo)
        raise
    finally:
        thread.shutdown(wait=False)
