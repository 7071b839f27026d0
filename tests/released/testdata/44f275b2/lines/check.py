"""Takes each kind of lock with client.py, from the agent at RAFTLOCK_SOCKET. Exits with 1 if one fails."""

import os
import signal
import socket
from typing import Any
from unittest import mock

from client import LockError, Session

path = os.environ["RAFTLOCK_SOCKET"]
socket.setdefaulttimeout(0.001)  # must not make the client hang up
ours, theirs = Session(path), Session(path)
connection = ours.socket


def refusal(name: str, options: dict[str, Any], timeout: float = 60) -> str:
    try:
        theirs.lock(name, options, timeout)
    except LockError as error:
        return str(error.args[0])
    return "granted"


def time_out_at_grant(_: float) -> bool:
    while not theirs.locks[theirs.last_id].token:
        wait()
    return False


first = ours.lock("exclusive", {"priority": 1, "metadata": {"job": "report"}})
assert refusal("exclusive", {"try": True}) == "HELD"
assert refusal("exclusive", {}, timeout=0.05) == "TIMEOUT"
assert refusal("exclusive", {"permit": 2}) == "INVALID"
assert first.valid()
first.unlock()
assert not first.valid()
assert theirs.lock("exclusive").token > first.token

assert ours.lock("shared", {"shared": True}).token == theirs.lock("shared", {"shared": True}).token
assert [each.lock("permits", {"permits": 2}).permit for each in (ours, theirs)] == [0, 1]

ours.lock("hourly", {"hold_at_least_ms": 3_600_000}).unlock()
ours.lock("later")  # granted after that unlock was applied
assert refusal("hourly", {"try": True}) == "HELD"

# A wait that times out just before its grant starts no minimum time.
wait = theirs.changed.wait
with mock.patch.object(theirs.changed, "wait", time_out_at_grant):
    assert refusal("crossed", {"hold_at_least_ms": 3_600_000}) == "TIMEOUT"
assert refusal("crossed", {}) == "granted"

# A child has none of its parent's locks. Its own are free when it dies, long before their TTL ends.
parents = ours.lock("parent")
if (child := os.fork()) == 0:
    assert not parents.valid()
    Session(path, ttl_ms=3_600_000).lock("child")
    os.kill(os.getpid(), signal.SIGKILL)
assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == -signal.SIGKILL
assert refusal("child", {}) == "granted"
assert parents.valid()
assert ours.socket is connection

ours.close()
assert not parents.valid()
assert refusal("parent", {}) == "granted"
