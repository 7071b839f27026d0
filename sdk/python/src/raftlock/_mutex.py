"""A mutex that raises an error if the thread that holds it tries to take it again.

This is for signal handlers. Python runs them on the main thread, between any two bytecodes. A handler that
waited for a mutex held by the interrupted code would deadlock.
"""

from __future__ import annotations

import _thread
import sys
import threading


class _InterruptibleRLock(_thread.RLock):  # type: ignore[misc]
    """An RLock for Python 3.14, which can run a signal handler between an __enter__ in C and its block.

    If the handler raises, the lock stays taken for ever (python/cpython#148874). No handler runs on the
    return from an __enter__ in Python.
    """

    def __enter__(self) -> None:  # type: ignore[override]
        try:
            self.acquire()
        except BaseException:
            if self._is_owned():  # type: ignore[attr-defined]
                self.release()
            raise


def new_mutex() -> threading.RLock:
    """Make a mutex.

    It is an RLock because an RLock knows its owner.
    RLock is looked up in threading at each call, because gevent may have replaced it
    after this import.
    """
    mutex = threading.RLock()
    if sys.version_info[:2] == (3, 14) and type(mutex) is _thread.RLock:
        return _InterruptibleRLock()
    return mutex


def non_reentrant(mutex: threading.RLock) -> threading.RLock:
    """Return the mutex for a with statement: with non_reentrant(mutex).

    Raises RuntimeError if this thread already holds the mutex. This function does not acquire the mutex: only
    a with statement guarantees that no signal handler runs between the acquire and the block.
    """
    if mutex._is_owned():  # type: ignore[attr-defined]
        raise RuntimeError(
            "called from a signal handler that interrupted a call of raftlock;"
            " let the handler raise or set a flag instead (a finalizer can only check, release and close)"
        )
    return mutex
