"""How other threads wake the thread that communicates with the agent."""

from __future__ import annotations

import contextlib
import os
import threading


class Wake(threading.Condition):
    """A condition that can also wake a thread that waits for a socket.

    That thread also polls the eventfd `fd`, which notify_all makes readable.

    Call all methods with the condition's mutex held. Otherwise a write could race with close, and hit another
    file that reuses the descriptor's number.
    """

    fd = -1

    def open(self) -> None:
        """Create fd if there is none. Raises OSError."""
        if self.fd < 0:
            self.fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)

    def close(self) -> None:
        """Close fd."""
        if self.fd >= 0:
            os.close(self.fd)
            self.fd = -1

    def notify_all(self) -> None:
        """Wake all waiting threads, those that wait for the condition and those that wait for fd."""
        super().notify_all()
        if self.fd >= 0:
            os.eventfd_write(self.fd, 1)

    def clear(self) -> None:
        """Make fd unreadable again. Call clear, then check for work, then wait.

        In this order no wake-up is missed: a notify_all that comes after the check for
        work makes fd readable again.
        """
        with contextlib.suppress(BlockingIOError):
            os.eventfd_read(self.fd)
