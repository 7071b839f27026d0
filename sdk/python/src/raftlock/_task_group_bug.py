"""A workaround for the TaskGroup of Python 3.11 and 3.12. Delete it when the package needs Python 3.13.

If a child fails while such a group waits for its children, the group cancels its parent task, and never takes
that back (python/cpython#116720). It would look like a stop. asyncio has no hook for cancellations, so on
these versions the task's method cancel is wrapped while it runs code under a lock.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from typing import Any


class LeakedCancels:
    """Counts the cancellations of a task that its task groups leave behind, from now until close."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self.count = 0
        self._wrapper: _Wrapper | None = None
        if sys.version_info < (3, 13):
            self._wrapper = getattr(task, "_raftlock_cancel", None) or _Wrapper(task)
            self._wrapper.counters.append(self)

    def close(self) -> None:
        """Stop counting. Call it once."""
        if self._wrapper is not None:
            self._wrapper.remove(self)
            self._wrapper = None


class _Wrapper:
    """Takes the place of a task's method cancel, until its last counter is removed."""

    def __init__(self, task: Any) -> None:
        self.counters: list[LeakedCancels] = []
        self._task = task
        self._cancel: Callable[..., bool] = task.cancel
        task.cancel, task._raftlock_cancel = self.cancel, self

    def cancel(self, *args: Any, **kwargs: Any) -> bool:
        caller = sys._getframe().f_back
        group: Any = None if caller is None else caller.f_locals.get("self")
        if isinstance(group, asyncio.TaskGroup) and vars(group)["_exiting"]:
            for counter in self.counters:
                counter.count += vars(group)["_parent_task"] is self._task
        return self._cancel(*args, **kwargs)

    def remove(self, counter: LeakedCancels) -> None:
        self.counters.remove(counter)
        if not self.counters:
            del self._task.cancel, self._task._raftlock_cancel
            if self._task.cancel != self._cancel:  # somebody else had wrapped it too
                self._task.cancel = self._cancel
