"""An event that threads can wait for, and that can also call functions, for asyncio."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator


class Event(threading.Event):
    """A threading.Event that also runs callbacks, registered with tell().

    Callbacks must not block: they run in the thread that sets the event, which may hold a session's mutex.
    A callback may run twice.
    """

    def __init__(self) -> None:
        super().__init__()
        self._calls: list[Callable[[], None]] = []

    def set(self) -> None:
        """Set the event and call the registered functions."""
        super().set()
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
