"""How a task that is cancelled ends a blocking call, which runs for it in a thread."""

import contextlib
from collections.abc import Callable, Iterator
from contextvars import ContextVar

from raftlock._errors import CancelledError
from raftlock._wake import Wake


class Abort:
    """A cancellation flag. Once set, sessionless calls disconnect and raise CancelledError."""

    current: ContextVar[Abort | None] = ContextVar("raftlock abort", default=None)

    def __init__(self) -> None:
        self.wake = Wake()
        self._is_set = False
        # Runs before each connection and after each read, and can end the call with an error of its own.
        self.also_check: Callable[[], None] = lambda: None

    def set(self) -> None:
        with self.wake:
            self._is_set = True
            self.wake.notify_all()

    def check(self) -> None:
        if self._is_set:
            raise CancelledError("the call was aborted", applied="unknown")
        self.also_check()

    @contextlib.contextmanager
    def applying(self) -> Iterator[None]:
        """Make the calls inside this block abortable."""
        with self.wake:
            self.wake.open()
        before = self.current.set(self)
        try:
            self.check()
            yield
        finally:
            self.current.reset(before)
            with self.wake:
                self.wake.close()
