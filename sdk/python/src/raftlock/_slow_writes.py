"""Logs the guarded writes that run for a long time.

One thread watches all writes of a process, because a thread for each would cost up to nine times as much as
the write itself. It ends when it finds none.
"""

import _thread
import functools
import logging
import threading
import time

from raftlock._log import log_later
from raftlock._process import this_process

# In seconds: how long a write runs before it is logged, and how often the thread looks.
SLOW_WRITE = 10.0
LOOK_EVERY = 1.0

_MESSAGE = "the guarded write to %r with token %d still runs after %g s, and blocks all other writes to it"


class SlowWrites:
    """The running writes of one process.

    There is no mutex, because a finalizer can end a write at any time, even after the exit has frozen the
    thread. Each change is one atomic operation.
    """

    def __init__(self, process: tuple[int, int]) -> None:
        self._process = process
        self._unlogged: dict[object, tuple[float, str, int]] = {}  # each write's start, resource and token
        self._watching = threading.Lock()  # taken while there is a thread; nobody waits for it

    def begin(self, write: object, resource: str, token: int) -> None:
        self._unlogged[write] = time.monotonic(), resource, token
        self._ensure_thread()

    def end(self, write: object) -> None:
        self._unlogged.pop(write, None)

    def _ensure_thread(self) -> None:
        if self._unlogged and self._watching.acquire(blocking=False):
            try:
                # A Thread would make the write wait for its start, and raise in a forked child of gevent.
                _thread.start_new_thread(self._watch, ())
            except RuntimeError:  # no thread can start while the process exits
                self._watching.release()

    def _watch(self) -> None:
        try:
            while self._unlogged:
                threading.Event().wait(LOOK_EVERY)  # an application's tests may replace time.sleep
                if self._process != this_process():  # under gevent, this thread survives a fork
                    return
                for write, (began, resource, token) in self._unlogged.copy().items():
                    if time.monotonic() - began >= SLOW_WRITE:
                        self.end(write)
                        log_later(logging.WARNING, _MESSAGE, resource, token, SLOW_WRITE)
        finally:
            self._watching.release()
        self._ensure_thread()  # for a write that began just before the release


slow_writes_of = functools.cache(SlowWrites)
