"""Who has cancelled a task: its caller, or this package.

The rule is that of asyncio.timeout. Each Task.cancel raises the task's count, and whoever handles its own
cancellation takes it back with Task.uncancel. Whatever is left is a stop.
"""

import asyncio
from collections.abc import Callable
from typing import Any


class Cancels:
    """The cancellations of the current task, from now until close."""

    def __init__(self) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._task = task
        self._before = task.cancelling()
        self._own = False  # the count includes the one that the method cancel made
        self._at_close: int | None = None
        self._hooks: _Hooks | None = None

    def stopped(self) -> bool:
        """Whether somebody else wants the task to stop. Any thread can call this."""
        return self._added() > self._own

    def cancel(self) -> None:
        """Cancel the task, without making that a stop. Call it once at most."""
        self._task.cancel()
        self._own = True
        self._hooks = _Hooks.add(self._task, self)
        self._task.get_loop().call_soon(self._check_own)  # this runs after the task's next step

    def close(self) -> None:
        """Take back the own cancellation, and ignore later ones."""
        if self._at_close is None:
            if self._own and self._added() > 0:
                self._task.uncancel()
            self._own = False
            self._at_close = self._added()
            if self._hooks is not None:
                self._hooks.remove(self)

    def _check_own(self) -> None:
        """Notice if the task took the own cancellation back. The next stop would be mistaken for it."""
        self._own = self._own and self._added() > 0

    def _added(self) -> int:
        if self._at_close is not None:
            return self._at_close
        return self._task.cancelling() - self._before


class _Hooks:
    """Wraps a task's methods cancel and uncancel while a Cancels observes them. asyncio has no such hooks.

    If the task takes a cancellation back and makes another in the same step, as task groups do, that is
    still the same cancellation. So the observers check only between two steps.
    """

    def __init__(self, task: Any) -> None:
        self._observers: list[Cancels] = []
        self._task = task
        self._cancel: Callable[..., bool] = task.cancel
        self._uncancel: Callable[[], int] = task.uncancel
        task.cancel, task.uncancel, task._raftlock_hooks = self.cancel, self.uncancel, self

    @classmethod
    def add(cls, task: asyncio.Task[Any], observer: Cancels) -> _Hooks:
        hooks = getattr(task, "_raftlock_hooks", None) or cls(task)
        hooks._observers.append(observer)
        return hooks

    def remove(self, observer: Cancels) -> None:
        self._observers.remove(observer)
        if not self._observers:
            del self._task.cancel, self._task.uncancel, self._task._raftlock_hooks
            for name, method in ("cancel", self._cancel), ("uncancel", self._uncancel):
                if getattr(self._task, name) != method:  # somebody else had wrapped it too
                    setattr(self._task, name, method)

    def cancel(self, *args: Any, **kwargs: Any) -> bool:
        if asyncio.current_task(self._task.get_loop()) is not self._task:
            for observer in self._observers:
                observer._check_own()
        return self._cancel(*args, **kwargs)

    def uncancel(self) -> int:
        # A stop can bypass the hook above, through a method that was bound earlier.
        loop = asyncio._get_running_loop()  # a finalizer may have none
        for observer in self._observers:
            if observer._own and loop is not None:
                loop.call_soon(observer._check_own)
        return self._uncancel()
