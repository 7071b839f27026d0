"""An event that threads can wait for, and that can also call functions, for asyncio."""

import contextlib
import functools
import threading
from collections.abc import Callable, Iterator


class Event(threading.Event):
    """A threading.Event that also runs callbacks, registered with tell().

    Callbacks must not block: they run in the thread that sets the event, which may hold a session's mutex.
    A callback may run twice.

    Unlike its base class it has no mutex, so a signal handler can set it while it interrupts wait or set.
    """

    def __init__(self) -> None:
        # The base class would only add a Condition, which is unused here and slow to make.
        self._flag = False
        self._calls: list[Callable[[], None]] = []  # also those that wake the threads in wait

    def is_set(self) -> bool:
        """Whether the event is set."""
        return self._flag

    def clear(self) -> None:
        """Unset the event."""
        self._flag = False

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until the event is set or the timeout has passed. Return whether it was set."""
        if self._flag or (timeout is not None and not timeout > 0):
            return self._flag
        waiter = threading.Lock()
        waiter.acquire()
        wake = functools.partial(_release, waiter)
        self._calls.append(wake)
        try:
            return self._flag or waiter.acquire(True, -1 if timeout is None else timeout) or self._flag
        finally:
            self._calls.remove(wake)

    def set(self) -> None:
        """Set the event and call the registered functions."""
        self._flag = True
        for call in tuple(self._calls):
            call()

    def tell(self, call: Callable[[], None]) -> None:
        """Register a function to be called when the event is set. If it is set, call it now."""
        self._calls.append(call)
        if self.is_set():
            call()

    def forget(self, call: Callable[[], None]) -> None:
        """Remove a function that was registered by tell."""
        self._calls.remove(call)

    @contextlib.contextmanager
    def telling(self, call: Callable[[], None]) -> Iterator[None]:
        """Register a function with tell, for the length of a with block."""
        self.tell(call)
        try:
            yield
        finally:
            self.forget(call)


def _release(waiter: threading.Lock) -> None:
    try:
        waiter.release()
    except RuntimeError:
        pass  # another call of set has released it
