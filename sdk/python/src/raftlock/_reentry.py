"""Tells apart the tasks that share a thread, so that none of them re-enters another's lock."""

import contextlib
import sys
import threading
import weakref
from contextvars import ContextVar
from typing import TypeIs

# A mark for each context in which a thread takes locks, with that thread's identifier.
_mark: ContextVar[list[int]] = ContextVar("raftlock job")


class Entrant:
    """The code that is calling now, as far as it can be told from other code of its thread."""

    __slots__ = ("_job", "_task", "thread")

    def __init__(self) -> None:
        self.thread = threading.current_thread()
        task = running_task()
        self._task = None if task is None else weakref.ref(task)
        self._job = _current_job() if task is None else None

    def is_task(self, task: object) -> bool:
        """Whether it runs in this task."""
        return task is not None and self._task is not None and self._task() is task

    def is_task_of(self, thread: threading.Thread) -> bool:
        """Whether it runs in any task of this thread."""
        return self._task is not None and self.thread is thread

    def excludes(self, caller: Entrant) -> bool:
        """Whether the caller could run beside this one, which holds the lock."""
        if self._task is None:
            return self._job is not None and caller._job is not None and self._job is not caller._job
        if caller._task is None:
            return loop_runs()  # the caller is a callback
        return self._task() is not caller._task()


def is_thread(caller: object) -> TypeIs[threading.Thread]:
    """Tell a thread from a task. gevent replaces threading.Thread, so isinstance would miss some."""
    return hasattr(caller, "is_alive")


def has_ended(caller: object) -> bool:
    """Whether this thread or task has ended."""
    if not is_thread(caller):
        return bool(getattr(caller, "done", lambda: True)())
    try:
        return not caller.is_alive()
    except RuntimeError:  # it stands for a greenlet, or for a thread that Python has not started
        return True


def loop_runs() -> bool:
    """Whether an event loop of asyncio runs in this thread. This imports nothing."""
    running_loop = getattr(sys.modules.get("asyncio"), "_get_running_loop", None)
    return running_loop is not None and running_loop() is not None


def running_task() -> object:
    """Return the task of asyncio or Trio, or the greenlet of gevent, that runs now. This imports nothing."""
    modules = sys.modules
    if loop_runs():
        return modules["asyncio"].current_task()
    if "trio" in modules:
        with contextlib.suppress(AttributeError, RuntimeError):  # it is being imported, or no task runs
            return modules["trio"].lowlevel.current_task()
    if "gevent" in modules:
        with contextlib.suppress(AttributeError):
            if isinstance(greenlet := modules["gevent"].getcurrent(), modules["gevent"].Greenlet):
                return greenlet
    return None


def _current_job() -> object:
    """Identify a call of asyncio.to_thread or anyio.to_thread: each runs in a new copy of a context."""
    thread = threading.get_ident()
    if thread == threading.main_thread().ident:
        return None
    mark = _mark.get(None)
    if mark != [thread]:
        _mark.set(mark := [thread])
    return mark
