"""A forked child cannot use its parent's locks, and does not disturb them."""

import os
import socket

import pytest
from conftest import outputs, script

from raftlock._process import process_key
from raftlock._socket import send_with_pidfd

# The child ends by sys.exit, so that the interpreter runs all finalisers.
PARENT = """
import gc, os, sys, time, raftlock

client = raftlock.Client(sys.argv[1])
held = client.lock("forked", timeout=30)
token, core = held.token, held._session.core
pid = os.fork()
if pid == 0:
    assert not held.valid() and held.left() == 0 and held.lost.is_set() and held.deadline == 0
    for refused in (lambda: held.token, held.renew, held.__enter__):
        try:
            refused()
        except raftlock.ForkedError as err:
            assert err.applied == "no"
        else:
            raise AssertionError("not refused")
    held.release()
    held.__exit__(None, None, None)
    # The client works in the child, as a client of its own. So the parent's lock is somebody else's.
    try:
        client.try_lock("forked", timeout=30)
    except raftlock.HeldError:
        pass
    else:
        raise AssertionError("the parent's lock was granted to the child")
    with client.lock("other", timeout=30) as own:
        assert own.valid() and client.get("other").held
    client.close()
    del held, client, core, refused, own
    gc.collect()
    print("child: had a lock of its own", flush=True)
    sys.exit(0)
_, status = os.waitpid(pid, 0)
assert status == 0, status
# The parent continues to send heartbeats on the same stream, and its lease is renewed.
end = held.deadline + 2
while held.deadline < end:
    assert held.valid()
    time.sleep(0.01)
assert held.token == token
assert core.stream.number == 1, "the stream broke"
assert client.get("forked").holder.token == token
held.release()
client.close()
print("parent: held all the time", flush=True)
"""

UNUSED = """
import os, sys, raftlock
client = raftlock.Client(sys.argv[1])
pid = os.fork()
if pid == 0:
    with client.lock("unused", timeout=30) as held:
        print("child", held.valid(), flush=True)
    client.close()
    sys.exit(0)
_, status = os.waitpid(pid, 0)
assert status == 0, status
with client.lock("unused", timeout=30) as held:
    print("parent", held.valid(), flush=True)
"""

POOL = """
import multiprocessing, sys, raftlock

def work(n):
    client = raftlock.Client(sys.argv[1])
    with client.lock("pool", timeout=60) as held:
        return held.token

if __name__ == "__main__":
    with multiprocessing.get_context("fork").Pool(3) as pool:
        tokens = pool.map(work, range(6))
        print(len(set(tokens)), flush=True)
"""

FORK_UNDER_LOAD = """
import os, sys, threading, raftlock
client = raftlock.Client(sys.argv[1])
held = client.lock("load", timeout=30)
stop = threading.Event()
def work(n):
    while not stop.is_set():
        with client.lock(f"load/{n}", timeout=30):
            held.valid()
threads = [threading.Thread(target=work, args=(n,)) for n in range(3)]
for t in threads: t.start()
for _ in range(20):
    pid = os.fork()
    if pid == 0:
        assert not held.valid()
        held.release()
        held.__exit__(None, None, None)
        client.close()
        os._exit(0)
    assert os.waitpid(pid, 0)[1] == 0
stop.set()
for t in threads: t.join()
assert held.valid() and held._session.core.stream.number == 1
print("held", flush=True)
"""


# uWSGI forks in C, where Python's hooks do not run.
NO_HOOKS = """
import os, sys
os.register_at_fork = lambda **hooks: None
import raftlock
client = raftlock.Client(sys.argv[1])
held = client.lock("import", timeout=30)
pid = os.fork()
if pid == 0:
    assert not held.valid()
    try:
        held.token
    except raftlock.ForkedError:
        pass
    else:
        raise AssertionError("not refused")
    held.release()
    with client.lock("worker", timeout=30) as own:
        print("child", own.valid(), flush=True)
    client.close()
    os._exit(0)
assert os.waitpid(pid, 0)[1] == 0
print("parent", held.valid(), flush=True)
"""


# Process numbers are used again. A daemon's worker can get that of the process that started the daemon.
SAME_NUMBER = """
import os, sys, raftlock
client = raftlock.Client(sys.argv[1])
held = client.lock("start", timeout=30)
parent, pid = os.getpid(), os.fork()
if pid == 0:
    os.getpid = lambda: parent
    print("child", held.valid(), flush=True)
    held.release()
    with client.lock("worker", timeout=5) as own:
        print("child", own.valid(), flush=True)
    client.close()
    sys.exit(0)
assert os.waitpid(pid, 0)[1] == 0
print("parent", held.valid(), flush=True)
client.close()
"""


# The program's hook is older than those of raftlock, but younger than those of logging.
EARLY_HOOK = """
import logging, os, sys
os.register_at_fork(after_in_child=lambda: locks.append(client.lock("early", timeout=30)))
import raftlock
client, locks = raftlock.Client(sys.argv[1]), []
pid = os.fork()
if pid == 0:
    print("child", locks[0].valid(), flush=True)
    locks[0].release()
    print("held", client.get("early").held, flush=True)
    client.close()
    sys.exit(0)
assert os.waitpid(pid, 0)[1] == 0
"""


WATCH = """
import os, sys, raftlock
client = raftlock.Client(sys.argv[1])
watch = client.watch(prefix="forked/", timeout=30)
assert next(watch).what == "current"
pid = os.fork()
if pid == 0:
    try:
        next(watch)
    except raftlock.ForkedError:
        print("child: refused", flush=True)
    with client.lock("forked/a", timeout=30):
        assert next(client.watch(prefix="forked/", timeout=30)).what == "taken"
    client.close()
    sys.exit(0)
assert os.waitpid(pid, 0)[1] == 0
print("parent:", next(watch).what, next(watch).what, flush=True)
client.close()
"""


def run(text, agent):
    process = script(text, agent.socket)
    try:
        out, err = outputs(process)
    finally:
        process.kill()
    assert process.returncode == 0, err
    assert err == ""
    return out.splitlines()


def test_forked_child_does_nothing(agent):
    assert run(PARENT, agent) == ["child: had a lock of its own", "parent: held all the time"]


def test_unused_client_works_in_the_child(agent):
    assert run(UNUSED, agent) == ["child True", "parent True"]


def test_workers_that_fork_first(agent):
    assert run(POOL, agent) == ["6"]


def test_fork_while_threads_are_busy(agent):
    """If another thread has a mutex during the fork, the child must not wait for it."""
    assert run(FORK_UNDER_LOAD, agent) == ["held"]


def test_a_watch_stays_with_its_process(agent):
    assert run(WATCH, agent) == ["child: refused", "parent: taken freed"]


def test_fork_without_hooks(agent):
    assert run(NO_HOOKS, agent) == ["child True", "parent True"]


def test_a_child_with_the_number_of_its_parent(agent):
    assert run(SAME_NUMBER, agent) == ["child False", "child True", "parent True"]


def test_a_lock_that_an_earlier_hook_took(agent):
    assert run(EARLY_HOOK, agent) == ["child True", "held False"]


def test_forked_child_has_another_process_key() -> None:
    key = process_key()
    pid = os.fork()
    if pid == 0:
        os._exit(process_key() == key)
    assert os.waitpid(pid, 0)[1] == 0
    assert process_key() == key


@pytest.mark.parametrize("in_os", [True, False])
def test_first_bytes_carry_a_pidfd(monkeypatch: pytest.MonkeyPatch, in_os: bool) -> None:
    if not in_os:
        monkeypatch.delattr(os, "pidfd_open", raising=False)
    ours, agents = socket.socketpair()
    with ours, agents:
        assert send_with_pidfd(ours, b"PRI") == 3
        _, (pidfd,), _, _ = socket.recv_fds(agents, 3, 1)
    with open(f"/proc/self/fdinfo/{pidfd}") as info:
        assert f"Pid:\t{os.getpid()}\n" in list(info)
    os.close(pidfd)


GEVENT_CHILD = """
from gevent import monkey; monkey.patch_all()
import os, sys, time, raftlock
from raftlock._session import _thread_ids

with raftlock.Client(sys.argv[1]) as client:
    with client.lock("fork/gevent") as held:  # a lost lock would be logged, which hides the fault
        pass
    inherited = set(_thread_ids)
    if os.fork() == 0:
        with held._session._mutex:  # the agent's refusal does the same, but only after seconds
            held._session.core.finish(raftlock.SessionEndedError("refused"))
        while inherited <= _thread_ids:
            time.sleep(0.001)
        os._exit(0)
    os.wait()
"""


def test_a_thread_of_the_parent_ends_quietly_in_a_child_of_gevent(agent):
    pytest.importorskip("gevent")
    assert "Traceback" not in outputs(script(GEVENT_CHILD, agent.socket))[1]
