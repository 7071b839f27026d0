"""The file locks with which the processes that share a guard's file take turns to write to a resource."""

import contextlib
import fcntl
import hashlib
import os


class TurnFile:
    """One write's turn among processes. No method waits, so tasks and greenlets can poll.

    The process that writes locks PATH-HASH.turn. One that must wait locks PATH-HASH.next, which makes it the
    next to write. Otherwise a busy process would take the turn again before any other has polled.
    """

    def __init__(self, path: str, resource: str) -> None:
        stem = f"{path}-{hashlib.sha256(resource.encode()).hexdigest()[:32]}"
        self._next, self._turn = _FileLock(stem + ".next"), _FileLock(stem + ".turn")

    def try_take(self) -> bool:
        # If nobody waits, one file is enough. That saves a quarter of a write's CPU time.
        if not self._next.exists() and self._turn.try_lock():
            return True
        if not (self._next.try_lock() and self._turn.try_lock()):
            return False
        self._next.unlock()
        return True

    def release(self) -> None:
        self._turn.unlock()
        self._next.unlock()

    def close_in_child(self) -> None:
        """Leave the locks to the parent of a fork, so that they end if it dies."""
        self._turn.close()
        self._next.close()


class _FileLock:
    """A file that exists while it is locked. One that a crash has left behind is simply locked again."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._fd: int | None = None

    def exists(self) -> bool:
        return os.path.exists(self._path)

    def try_lock(self) -> bool:
        while self._fd is None:
            fd = self._open()
            try:
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                with contextlib.suppress(FileNotFoundError):  # its last holder has just removed it
                    if os.path.samestat(os.fstat(fd), os.stat(self._path)):
                        self._fd = fd
            except BlockingIOError:
                return False
            finally:
                if self._fd is None:
                    os.close(fd)
        return True

    def _open(self) -> int:
        try:
            return os.open(self._path, os.O_RDWR | os.O_CREAT, 0o666)  # NFS needs write access for the lock
        except PermissionError:  # the file is another user's
            return os.open(self._path, os.O_RDONLY | os.O_CREAT, 0o666)

    def unlock(self) -> None:
        if self._fd is not None:
            with contextlib.suppress(OSError):  # a file that stays does no harm
                os.unlink(self._path)
            self.close()

    def close(self) -> None:
        fd, self._fd = self._fd, None
        if fd is not None:
            os.close(fd)
