"""A mutex that raises an error if the thread that holds it tries to take it again.

This is for signal handlers. Python runs them on the main thread, between any two bytecodes. A handler that
waited for a mutex held by the interrupted code would deadlock. Each mutex is an RLock, because an RLock knows
its owner.
"""

import threading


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
