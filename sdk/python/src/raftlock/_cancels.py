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
import sys
import traceback
from collections.abc import Callable
from contextvars import ContextVar
from types import FrameType
from typing import Any

_numbers = itertools.count(1)
# The id of the task, and the number, of the latest Cancels. Callbacks and tasks inherit it from the code that
# schedules them, which shows whether they were scheduled inside a Cancels.
_latest: ContextVar[tuple[int, int]] = ContextVar("raftlock cancels", default=(0, 0))


class Cancels:
    """The cancellations of the current task, from now until close.

    One is *internal* if it comes from a timer or a task group that the task has started in that time, and may
    leave the count raised. Every other one is a stop until it is undone, unless the method cancel made it.
    """

    def __init__(self) -> None:
        task = asyncio.current_task()
        assert task is not None
        self.task = task
        self._internal = 0  # how many of them were not undone by uncancel
        # The others that the task's code has caused, to match them with their uncancel. Each has the value of
        # _internal at that time, and the object whose method made it, if any.
        self._others: list[tuple[int, object]] = []
        self._before = task.cancelling()
        self._at_close: int | None = None
        self._number = next(_numbers)
        _latest.set((id(task), self._number))
        self._wrappers: _Wrappers = getattr(task, "_raftlock_wrappers", None) or _Wrappers(task)
        self._wrappers.observers.append(self)

    def stopped(self) -> bool:
        """Whether somebody wants the task to stop. Any thread can call this."""
        count = self.task.cancelling() if self._at_close is None else self._at_close
        return count - self._internal - sum(isinstance(by, Cancels) for _, by in self._others) > self._before

    def cancel(self) -> None:
        """Cancel the task. That is a stop only for a Cancels that began later."""
        self.task.cancel()

    def take_back(self) -> None:
        """Undo cancel, unless the task has done so itself."""
        # A TaskGroup that fails while it is cancelled replaces that cancellation by one of its own.
        if self._internal or self._others:
            self.task.uncancel()

    def close(self) -> None:
        """Ignore later cancellations. Calling close again does no harm."""
        if self._at_close is None:
            self._at_close = self.task.cancelling()
            self._wrappers.remove(self)

    def _note_cancel(self, caller: FrameType | None) -> None:
        task_id, number = _latest.get()
        if task_id != id(self.task) or number < self._number:
            return
        if caller is not None and _may_leave_count_raised(self.task, caller):
            self._internal += 1
        else:
            self._others.append((self._internal, _owner(caller)))

    def _note_uncancel(self, by: object) -> None:
        if by is not None and (own := [other for other in self._others if other[1] is by]):
            self._others.remove(own[0])
        elif self._others and self._others[-1][0] == self._internal:
            self._others.pop()
        elif self._internal:
            self._internal -= 1


def _owner(method: FrameType | None) -> object:
    return None if method is None else method.f_locals.get("self")


def _may_leave_count_raised(task: asyncio.Task[Any], caller: FrameType) -> bool:
    """Whether the caller of task.cancel is a timer, or a TaskGroup whose end the task awaits.

    The context alone does not tell: a signal handler runs in the context of whatever it interrupts.
    """
    owner, in_task = _owner(caller), asyncio.current_task(task.get_loop()) is not None
    if in_task or isinstance(owner, asyncio.Timeout | asyncio.Runner):
        return False
    if isinstance(owner, asyncio.TaskGroup):
        return getattr(owner, "_exiting", False) and getattr(owner, "_parent_task", None) is task
    for frame, _ in traceback.walk_stack(caller):
        if frame.f_code.co_qualname == "Handle._run" and isinstance(_owner(frame), asyncio.TimerHandle):
            return True
    # uvloop's timers have no frame. This finds the timeouts of aiohttp and async-timeout there.
    return caller.f_code.co_name in ("timeout", "_on_timeout")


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
            observer._note_cancel(sys._getframe().f_back)
        return self._cancel(*args, **kwargs)

    def uncancel(self) -> int:
        for observer in self.observers:
            observer._note_uncancel(_owner(sys._getframe().f_back))
        return self._uncancel()

    def remove(self, observer: Cancels) -> None:
        self.observers.remove(observer)
        if not self.observers:
            task = self._task
            del task.cancel, task.uncancel, task._raftlock_wrappers
            if (task.cancel, task.uncancel) != (self._cancel, self._uncancel):  # others had wrapped them too
                task.cancel, task.uncancel = self._cancel, self._uncancel
