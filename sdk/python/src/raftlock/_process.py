"""Process identity, so that a forked child never uses its parent's sessions or locks."""

import os

# The pid at the last fork hook, and the number of forks since the interpreter started.
_counted = os.getpid(), 0
_RANDOM = os.urandom(32)


def _count_fork() -> None:
    global _counted
    _counted = os.getpid(), _counted[1] + 1


os.register_at_fork(after_in_child=_count_fork)


def this_process() -> tuple[int, int]:
    """Return (pid, fork count), which differs from that of every ancestor process.

    The pid alone is not enough: after PID reuse, a descendant can have a dead ancestor's pid. The number of
    forks is not enough either: servers such as uWSGI fork in C, and then Python's hooks do not run.
    """
    pid, (counted, forks) = os.getpid(), _counted
    return pid, forks if pid == counted else forks + 1  # our fork hook may not have run yet


def process_key() -> bytes:
    """Return a key that identifies this process to the agent, for kernels that cannot identify it.

    A forked child gets a different key, so that it cannot resume its parent's sessions. Under gevent, the
    session threads survive a fork and would try.
    """
    return b"%b %d %d" % (_RANDOM, *this_process())
