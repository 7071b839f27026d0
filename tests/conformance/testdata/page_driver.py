"""The driver for the client of docs/protocol.md. PYTHONPATH must have examples/protocol."""

import os
import sys
import threading
from typing import Any

from client import Lock, LockError, Session

locks: dict[str, Lock] = {}


def take(name: str, options: dict[str, Any], wait_ms: str = "60000") -> str:
    locks[name] = session.lock(name, options, int(wait_ms) / 1000)
    return f"held {locks[name].token}"


for line in sys.stdin:
    answer = "ok"
    try:
        match line.split():
            case ["open", socket, ttl_ms]:
                session = Session(socket, int(ttl_ms))
            case ["lock", name, wait_ms, minimum_ms]:
                answer = take(name, {"hold_at_least_ms": int(minimum_ms)}, wait_ms)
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
            case ["knows", _]:
                answer = "yes"
            case ["busy"]:
                answer = "busy"  # threads share no pool
            case ["try", name]:
                answer = take(name, {"try": True})
            case ["share", name, wait_ms]:
                answer = take(name, {"shared": True}, wait_ms)
            case ["permit", name, wait_ms, permits]:
                answer = f"{take(name, {'permits': int(permits)}, wait_ms)} {locks[name].permit}"
            case ["asked", name]:
                answer = "yes" if locks[name].asked else "no"
            case ["begin", name, minimum_ms]:
                options = {"hold_at_least_ms": int(minimum_ms)}
                threading.Thread(target=take, args=(name, options), daemon=True).start()
    except LockError as error:
        answer = "taken" if error.args[0] == "HELD" else f"failed {error}"
    print(answer, flush=True)
