"""A driver for the Python SDK, with the commands that the contention test needs."""

import sys

import raftlock

for line in sys.stdin:
    answer = "ok"
    try:
        match line.split():
            case ["open", socket, ttl_ms]:
                client = raftlock.Client(socket, ttl=int(ttl_ms) / 1000)
            case ["lock", name, wait_ms, _]:
                held = client.lock(name, timeout=int(wait_ms) / 1000)
                answer = f"held {held.token}"
            case ["check", _]:
                answer = "valid" if held.valid() else "lost"
            case ["unlock", _]:
                held.release()
    except raftlock.RaftLockError as error:
        answer = f"failed {error}"
    print(answer, flush=True)
