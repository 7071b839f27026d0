"""Who has cancelled a task: its caller, or this package.

The rule is that of asyncio.timeout. Each Task.cancel raises the task's count, and whoever handles its own
cancellation takes it back with Task.uncancel. Whatever is left is a stop.
"""

from __future__ import annotations

import asyncio

from raftlock._task_group_bug import LeakedCancels

WATCH_EVERY = 0.01  # seconds; asyncio has no hook for Task.uncancel


class Cancels:
    """The cancellations of the current task, from now until close."""

    def __init__(self) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._task = task
        self._before = task.cancelling()
        self._leaked = LeakedCancels(task)
        self._own = False  # the count includes the one that the method cancel made
        self._at_close: int | None = None

    def stopped(self) -> bool:
        """Whether somebody else wants the task to stop. Any thread can call this."""
        return self._added() > self._own

    def cancel(self) -> None:
        """Cancel the task, without making that a stop. Call it once at most."""
        self._task.cancel()
        self._own = True
        self._task.get_loop().call_soon(self._watch_own)  # this runs after the task's next step

    def close(self) -> None:
        """Take back the own cancellation, and ignore later ones."""
        if self._at_close is None:
            if self._own and self._added() > 0:
                self._task.uncancel()
            self._own = False
            self._at_close = self._added()
            self._leaked.close()

    def _watch_own(self) -> None:
        """Notice if the task takes the own cancellation back. The next stop would be mistaken for it."""
        self._own = self._own and self._added() > 0
        if self._own:
            self._task.get_loop().call_later(WATCH_EVERY, self._watch_own)

    def _added(self) -> int:
        if self._at_close is not None:
            return self._at_close
        return self._task.cancelling() - self._before - self._leaked.count
