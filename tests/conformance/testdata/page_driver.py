"""The driver for the client of docs/protocol.md. PYTHONPATH must have examples/protocol."""

import os
import sys

from client import Lock, LockError, Session

locks: dict[str, Lock] = {}

for line in sys.stdin:
    answer = "ok"
    try:
        match line.split():
            case ["open", socket, ttl_ms]:
                session = Session(socket, int(ttl_ms))
            case ["lock", name, wait_ms, minimum_ms]:
                options = {"hold_at_least_ms": int(minimum_ms)}
                locks[name] = session.lock(name, options, int(wait_ms) / 1000)
                answer = f"held {locks[name].token}"
            case ["check", name]:
                answer = "valid" if locks[name].valid() else "lost"
            case ["unlock", name]:
                locks[name].unlock()
            case ["close"]:
                session.close()
            case ["fork"]:
                if os.fork():
                    os.wait()
                    break
    except LockError as error:
        answer = f"failed {error}"
    print(answer, flush=True)
