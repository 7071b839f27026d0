"""What managed work returns may still run, as a future does, or may not have begun, as a generator has not.

Types are checked with issubclass, because isinstance reads __class__, which makes a lazy object load itself.
"""

import asyncio
import concurrent.futures
import contextlib
import sys
import threading
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Iterator
from logging import WARNING
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any

from raftlock._log import log_later
from raftlock._reentry import running_task

# The shortest and the longest pause between two looks at a result that still runs, in seconds.
# Threads and child processes have no callback for their end.
PAUSE_MIN, PAUSE_MAX = 0.001, 0.05

_FUTURES = (asyncio.Future, concurrent.futures.Future)
_LAZY = (CoroutineType, GeneratorType, AsyncGeneratorType)


def _has_exited(child: Any) -> bool:
    return child.poll() is not None


# The other types of work that has begun: the module, the class, and whether one has ended.
_OTHERS: tuple[tuple[str, str, Callable[[Any], bool]], ...] = (
    ("threading", "Thread", lambda it: not it.is_alive()),
    ("subprocess", "Popen", _has_exited),
    ("asyncio.subprocess", "Process", lambda it: it.returncode is not None or not it._loop.is_running()),
    ("multiprocessing.process", "BaseProcess", lambda it: not it.is_alive()),
    ("multiprocessing.pool", "ApplyResult", lambda it: it.ready()),
    ("gevent", "Greenlet", lambda it: not it),
)


class Result:
    """The unfinished parts of a result. It looks into lists, tuples, sets and dicts.

    under: what protects the work, for messages, as in "lock 'report'".

    consume: nobody else gets the result, so read what its futures return or raise. Reading an error stops
    asyncio from logging it.
    """

    def __init__(self, result: object, under: str, *, consume: bool) -> None:
        self._under = under
        self._consume = consume
        self._seen: dict[int, object] = {}  # keeps each part alive, so that no other gets its id
        self._begun: deque[tuple[Any, Callable[[Any], bool]]] = deque()
        self._lazy: list[Any] = []  # the coroutines and generators
        self._errors: list[BaseException] = []  # of the futures
        self._add(result)

    def is_running(self) -> bool:
        """Whether a part has begun and not ended."""
        while self._begun:
            part, has_ended = self._begun[0]
            with contextlib.suppress(Exception):  # a part that cannot tell counts as ended
                if not has_ended(part):
                    return True
                if self._consume and _is(part, _FUTURES) and not part.cancelled():
                    self._read(part)
            self._begun.popleft()
        return False

    def child_processes(self) -> list[object]:
        """Return the parts that would go on after this process has exited."""
        return [part for part, has_ended in self._begun if has_ended is _has_exited]

    def wait(self, unless: Callable[[], bool] = lambda: False) -> None:
        """Block until the parts that have begun have ended, or `unless` returns True."""
        pauses = _pauses()
        while self.is_running() and not unless():
            time.sleep(next(pauses))

    def refuse_blocked_futures(self) -> None:
        """Treat as not begun the futures of asyncio that cannot end while this thread waits."""
        for entry in tuple(self._begun):
            if _is(future := entry[0], asyncio.Future) and not future.done():
                loop = future.get_loop()
                if not loop.is_running() or loop is asyncio._get_running_loop():
                    self._begun.remove(entry)
                    self._lazy.append(future)

    async def wait_async(self, stop: bool) -> None:
        """Do what wait does, and run the coroutines too. A cancellation is passed on, and raised last.

        stop: the work was told to stop before it returned, so cancel its result at once.
        """
        pauses, cancelled = _pauses(), None
        told: set[int] = set()
        while True:
            running = self.is_running()
            if stop:
                self._cancel(told)
            for coroutine in [part for part in self._lazy if _is(part, Coroutine)]:
                self._lazy.remove(coroutine)
                if stop:
                    coroutine.close()
                else:
                    self._add(asyncio.ensure_future(coroutine))
                    running = True
            if not running:
                break
            try:
                await asyncio.sleep(next(pauses))
            except asyncio.CancelledError as err:
                cancelled, stop = err, True
                told.clear()
        if cancelled and not self._errors:
            raise cancelled

    @property
    def error(self) -> BaseException | None:
        """The first error of a future, if the result is consumed."""
        return next(iter(self._errors), None)

    def check(self) -> None:
        """Raise the first error of a future, and log the others. If there is none, call refuse_lazy."""
        for err in self._errors[1:]:
            log_later(WARNING, "another future of the work under %s has failed", self._under, error=err)
        if self._errors:
            raise self._errors[0]
        self.refuse_lazy()

    def refuse_lazy(self) -> None:
        """Raise TypeError if a part would run only after the release."""
        for part in self._lazy:
            if _is(part, Coroutine):
                part.close()  # or Python would warn that it was never awaited
        if self._lazy:
            raise TypeError(
                f"the work under {self._under} returned {self._lazy[0]!r}, which would run without"
                " it; consume or await it inside the work"
            )

    def _add(self, result: object) -> None:
        parts: deque[Any] = deque([result])
        while parts:
            part = parts.popleft()
            if type(part) in (type(None), bool, int, float, str, bytes) or id(part) in self._seen:
                continue
            self._seen[id(part)] = part
            with contextlib.suppress(Exception):  # this can run the application's code
                parts.extend(self._sort(part))

    def _sort(self, part: Any) -> list[object]:
        """Note one part, and return those that it contains."""
        kind = type(part)
        for container in list, tuple, set, frozenset, deque:
            if issubclass(kind, container):
                return list(container.__iter__(part))
        if issubclass(kind, dict):
            # A dict is the way to return a generator that needs no lock.
            return [it for it in (*dict.keys(part), *dict.values(part)) if not _is(it, _LAZY)]
        if issubclass(kind, _FUTURES):
            if not _is_caller(part):
                self._begun.append((part, lambda it: it.done()))
            return list(getattr(part, "_children", ()))  # gather ends at the first error, before the others
        if issubclass(kind, Coroutine | Generator | AsyncGenerator) and not _is_used_up(part):
            self._lazy.append(part)
        for module, name, has_ended in _OTHERS:
            if issubclass(kind, getattr(sys.modules.get(module), name, ())) and not _is_caller(part):
                self._begun.append((part, has_ended))
        return []

    def _read(self, future: Any) -> None:
        err = future.exception()
        if err is None:
            self._add(future.result())
        elif not isinstance(err, asyncio.CancelledError) and all(err is not seen for seen in self._errors):
            self._errors.append(err)

    def _cancel(self, told: set[int]) -> None:
        """Cancel the futures whose ids are not in `told`, and add those."""
        for future in [part for part, _ in self._begun if _is(part, _FUTURES) and id(part) not in told]:
            told.add(id(future))
            if _is(future, concurrent.futures.Future):
                future.cancel()
            elif not hasattr(future, "_children"):  # those are in the list too
                with contextlib.suppress(RuntimeError):  # its loop is closed
                    future.get_loop().call_soon_threadsafe(future.cancel)


def _is(part: object, kinds: type | tuple[type, ...]) -> bool:
    return issubclass(type(part), kinds)


def _is_caller(part: object) -> bool:
    return part is threading.current_thread() or part is running_task()


def _is_used_up(lazy: object) -> bool:
    return any(getattr(lazy, frame, True) is None for frame in ("cr_frame", "gi_frame", "ag_frame"))


def _pauses() -> Iterator[float]:
    pause = PAUSE_MIN
    while True:
        yield pause
        pause = min(2 * pause, PAUSE_MAX)
