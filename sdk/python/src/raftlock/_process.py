"""Which process this is: a forked child must not use what belongs to its parent."""

from __future__ import annotations

import os

# The pid at the last fork hook, and the number of forks since the interpreter started.
_counted = os.getpid(), 0
_RANDOM = os.urandom(32)


def _count_fork() -> None:
    global _counted
    _counted = os.getpid(), _counted[1] + 1


os.register_at_fork(after_in_child=_count_fork)


def this_process() -> tuple[int, int]:
    """Return a value that none of this process's ancestors has.

    The pid is not enough. Pids are reused, so a worker of a daemon can get the pid of the
    process that started the daemon. The number of forks is not enough either: servers such as uWSGI
    fork in C, and then Python's hooks do not run.
    """
    pid, (counted, forks) = os.getpid(), _counted
    return pid, forks if pid == counted else forks + 1  # a hook of the program can run before ours


def process_key() -> bytes:
    """Return a key that identifies this process to the agent, for kernels that cannot identify it.

    A forked child has another key. Under gevent it inherits the threads of its parent's sessions, and
    they must not resume these sessions.
    """
    return b"%b %d %d" % (_RANDOM, *this_process())
