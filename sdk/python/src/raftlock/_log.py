"""The logger "raftlock". It has no handler, so without a logging configuration its warnings go to stderr.

A handler can block. So the threads that renew locks and watch deadlines call log_later, and another thread
writes their lines, in order. That thread runs only while there are lines.
"""

import _thread
import atexit
import contextlib
import logging
import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable

from raftlock._process import this_process

log = logging.getLogger("raftlock")

# How many lines can wait. Further ones are dropped, and counted.
LINES_MAX = 20_000
# How many seconds a close, and the process's exit, wait for those lines.
FLUSH_TIMEOUT = 1.0


class _Queue:
    """The unwritten lines of one process. It has no mutex, because a finalizer can interrupt any method."""

    def __init__(self) -> None:
        self._process = this_process()
        self._lines: deque[Callable[[], None]] = deque()
        self._dropped = 0
        self._writing = threading.Lock()  # taken while there is a writer; nobody waits for it
        self._writer: int | None = None  # the identifier of its thread
        self._progress_at = 0.0  # when the writer was started, or began its current line

    def put(self, write: Callable[[], None]) -> None:
        if len(self._lines) < LINES_MAX:
            self._lines.append(write)
        else:
            self._dropped += 1
        self._ensure_writer()

    def flush(self) -> None:
        if self._writer == threading.get_ident():  # a handler closes a client
            return
        began = time.monotonic()
        if not self._ensure_writer() and self._writing.acquire(blocking=False):
            self._write()
        while self._writing.locked() and time.monotonic() < min(began, self._progress_at) + FLUSH_TIMEOUT:
            time.sleep(0.002)

    def _ensure_writer(self) -> bool:
        """Start a writer if one is needed. Return False if no thread can start, as at the process's exit."""
        if self._lines and self._writing.acquire(blocking=False):
            self._progress_at = time.monotonic()
            try:
                # Thread.start waits for the new thread, where a finalizer may in turn wait for the caller.
                _thread.start_new_thread(self._start_writer, ())
            except RuntimeError:
                self._writing.release()
                return False
        return True

    def _start_writer(self) -> None:
        try:
            threading.Thread(target=self._write, name="raftlock-log", daemon=True).start()
        except RuntimeError:
            self._write()

    def _write(self) -> None:
        try:
            self._writer = threading.get_ident()
            while self._lines or self._dropped:
                if self._process != this_process():  # under gevent, this thread survives a fork
                    return
                self._progress_at = time.monotonic()
                try:
                    self._write_line()
                except Exception:  # of a filter or a handler
                    traceback.print_exc()
        finally:
            self._writer = None
            self._writing.release()
        self._ensure_writer()  # for a line that came just before the release

    def _write_line(self) -> None:
        if self._lines:
            self._lines.popleft()()
        else:
            dropped, self._dropped = self._dropped, 0
            log.warning("%d line(s) of this log were dropped, because its handlers were too slow", dropped)


_queues: dict[tuple[int, int], _Queue] = {}  # by process, so that a forked child starts without lines


def _queue() -> _Queue:
    process = this_process()
    return _queues.get(process) or _queues.setdefault(process, _Queue())


def log_later(level: int, message: str, *args: object, error: BaseException | None = None) -> None:
    """Log a line without running any of the application's code. It keeps its time, thread and source line."""
    if level < log.getEffectiveLevel():  # isEnabledFor can wait for the logging module's lock
        return
    caller, thread, created = sys._getframe(1), threading.current_thread(), time.time()
    code, line = caller.f_code, caller.f_lineno
    info = None if error is None else (type(error), error, error.__traceback__)

    def write() -> None:
        if log.isEnabledFor(level):
            record = log.makeRecord(
                log.name, level, code.co_filename, line, message, args, info, code.co_name
            )
            record.relativeCreated -= (record.created - created) * 1000
            record.created, record.msecs = created, created % 1 * 1000 // 1
            record.thread, record.threadName = thread.ident, thread.name
            log.handle(record)

    _queue().put(write)


def divert_log(name: str, when: Callable[[], bool]) -> None:
    """Queue the lines of a logger too, if when() is true in the thread that logs them."""
    logger = logging.getLogger(name)

    def write_now(record: logging.LogRecord) -> bool:
        if not when():
            return True
        _queue().put(lambda: logger.handle(record))
        return False

    logger.filters.insert(0, write_now)


@atexit.register
def flush_log() -> None:
    """Wait briefly until the queued lines are written. Do not wait for a handler that is stuck already."""
    _queue().flush()


# A forked child of multiprocessing skips atexit, but runs the exit functions of threading.
with contextlib.suppress(AttributeError, RuntimeError):  # RuntimeError: the exit has begun
    threading._register_atexit(flush_log)  # type: ignore[attr-defined]
