"""Who has cancelled a task: its caller, or the code that it runs under a lock.

Task.cancelling() alone cannot tell. Timeouts and task groups cancel their own task from a callback, and
handle the CancelledError. Some of them leave the count raised: the TaskGroup of Python 3.11 and 3.12, and
timeouts that were written before Task.uncancel existed.

asyncio has no hook for cancellations. So while a task runs such code, that one task's cancel and uncancel are
wrapped. The wrappers change nothing, and only note where each call came from. Running the code in a child
task would separate the counts too, but it would take the code out of its caller's anyio cancel scopes, and
change current_task(), which owns reentrant locks.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

_numbers = itertools.count(1)
# The id of the task, and the number, of the latest Cancels. Callbacks and tasks inherit it from the code that
# schedules them, which shows whether they were scheduled inside a Cancels.
_latest: ContextVar[tuple[int, int]] = ContextVar("raftlock cancels", default=(0, 0))


class Cancels:
    """The cancellations of the current task, from now until close.

    One is *internal* if it comes from a callback that the task has scheduled in that time.
    """

    def __init__(self) -> None:
        task = asyncio.current_task()
        assert task is not None
        self.task = task
        self._internal = 0  # how many of them were not undone by uncancel
        # The value of _internal at each cancellation by the task itself or a child task. These mean a stop,
        # and are noted only to match them with their uncancel.
        self._direct: list[int] = []
        self._before = task.cancelling()
        self._at_close: int | None = None
        self._number = next(_numbers)
        _latest.set((id(task), self._number))
        self._wrappers: _Wrappers = getattr(task, "_raftlock_wrappers", None) or _Wrappers(task)
        self._wrappers.observers.append(self)

    def stopped(self) -> bool:
        """Whether there was a cancellation that is not internal. Any thread can call this."""
        count = self.task.cancelling() if self._at_close is None else self._at_close
        return count - self._internal > self._before

    def take_back(self) -> None:
        """Undo an internal cancellation, unless the task has done so itself."""
        # A TaskGroup that fails while it is cancelled replaces that cancellation by a direct one.
        if self._internal or self._direct:
            self.task.uncancel()

    def close(self) -> None:
        """Ignore later cancellations. Calling close again does no harm."""
        if self._at_close is None:
            self._at_close = self.task.cancelling()
            self._wrappers.remove(self)

    def _note_cancel(self) -> None:
        task_id, number = _latest.get()
        if task_id != id(self.task) or number < self._number:
            return
        if asyncio.current_task(self.task.get_loop()) is None:
            self._internal += 1
        else:
            self._direct.append(self._internal)

    def _note_uncancel(self) -> None:
        if self._direct and self._direct[-1] == self._internal:
            self._direct.pop()
        elif self._internal:
            self._internal -= 1


class _Wrappers:
    """Reports the calls of a task's cancel and uncancel, until its last observer is removed."""

    def __init__(self, task: Any) -> None:
        self.observers: list[Cancels] = []
        self._task = task
        self._cancel: Callable[..., bool] = task.cancel
        self._uncancel: Callable[[], int] = task.uncancel
        task.cancel, task.uncancel, task._raftlock_wrappers = self.cancel, self.uncancel, self

    def cancel(self, *args: Any, **kwargs: Any) -> bool:
        for observer in self.observers:
            observer._note_cancel()
        return self._cancel(*args, **kwargs)

    def uncancel(self) -> int:
        for observer in self.observers:
            observer._note_uncancel()
        return self._uncancel()

    def remove(self, observer: Cancels) -> None:
        self.observers.remove(observer)
        if not self.observers:
            task = self._task
            del task.cancel, task.uncancel, task._raftlock_wrappers
            if (task.cancel, task.uncancel) != (self._cancel, self._uncancel):  # others had wrapped them too
                task.cancel, task.uncancel = self._cancel, self._uncancel
