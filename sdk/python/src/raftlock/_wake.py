"""How other threads wake the thread that communicates with the agent."""

import contextlib
import os
import threading

from raftlock._clock import MACOS
from raftlock._process import this_process


class Wake(threading.Condition):
    """A condition that can also wake a thread that waits for a socket.

    That thread also polls `fd`, which notify_all makes readable. It is an eventfd, or on macOS a pipe.

    Call all methods with the condition's mutex held. Otherwise a write could race with close, and hit another
    file that reuses the descriptor's number.

    Under gevent that thread survives a fork. The child neither writes nor reads the fd that it shares with
    its parent, which would then spin or miss a wake-up.
    """

    fd = -1
    _pipe = -1  # the end of the pipe that notify_all writes to
    _process: tuple[int, int] | None = None  # the one that made fd
    _notified = False  # fd may be readable

    def open(self) -> None:
        """Create fd if there is none. Raises OSError."""
        if self.fd >= 0:
            return
        self._process = this_process()
        if MACOS:
            self.fd, self._pipe = os.pipe()
            os.set_blocking(self.fd, False)
            os.set_blocking(self._pipe, False)
        else:
            self.fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)

    def close(self) -> None:
        """Close fd."""
        for fd in (self.fd, self._pipe):
            if fd >= 0:
                os.close(fd)
        self.fd = self._pipe = -1

    def notify_all(self) -> None:
        """Wake all waiting threads, those that wait for the condition and those that wait for fd."""
        self._notified = True
        super().notify_all()
        if self._process != this_process():
            return
        if self._pipe >= 0:
            with contextlib.suppress(BlockingIOError):  # a full pipe is readable already
                os.writev(self._pipe, [b"!"])  # eventlet makes os.write and os.read wait
        elif self.fd >= 0:
            os.eventfd_write(self.fd, 1)

    def clear(self) -> None:
        """Make fd unreadable again. Call clear, then check for work, then wait.

        In this order no wake-up is missed: a notify_all that comes after the check for
        work makes fd readable again.
        """
        if not self._notified:
            return  # a system call would hand the GIL to a thread that then waits for the mutex
        self._notified = False
        if self._process != this_process():
            return
        try:
            while self._pipe >= 0:
                os.readv(self.fd, [bytearray(512)])  # until it is empty
            os.eventfd_read(self.fd)
        except BlockingIOError:
            pass
