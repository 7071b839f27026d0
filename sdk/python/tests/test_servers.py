"""The SDK in common Python servers, and beside another library that uses gRPC."""

import http.client
import signal
import socket
import subprocess
import sys

import pytest
from conftest import eventually, outputs, script

GREENLETS = """
client = raftlock.Client(sys.argv[1], ttl=5)
def work(n):
    with client.lock("greenlets", timeout=50) as held:
        seen.append(held.token)
seen = []
# The others wait for a plain lock: the client would warn if they waited 5 s for a handle of this process.
first = client.acquire("greenlets", ttl=60, wait=50)
held = client.lock("greenlets/renewed", timeout=50)
others = [threading.Thread(target=work, args=(n,)) for n in range(3)]
for other in others:
    other.start()
end = held.deadline + 3
while held.deadline < end:  # it is renewed while this greenlet sleeps
    assert held.token  # raises LostError if the lock is lost: then the deadline stays as it is
    time.sleep(0.01)
assert held.valid() and not seen
held.release()
client.release("greenlets", token=first.token, timeout=50)
for other in others:
    other.join()
assert sorted(seen) == seen and len(seen) == 3
print(client.get("greenlets").held)
client.close()
"""
IMPORTS = "import sys, threading, time, raftlock\n"
PATCH = "from gevent import monkey; monkey.patch_all()\n"


@pytest.mark.parametrize("first", ["gevent", "raftlock"])
def test_gevent(agent, first):
    """It also works if raftlock is imported before gevent replaces Python's threads."""
    process = script((PATCH + IMPORTS if first == "gevent" else IMPORTS + PATCH) + GREENLETS, agent.socket)
    assert outputs(process) == ("False\n", "")


FORK = """
import os, select
client = raftlock.Client(sys.argv[1])
held = client.lock("greenlets/fork", timeout=50)
session = held._session
if (child := os.fork()) == 0:
    os._exit(0 if session.core.ended.wait(50) else 1)
print(os.waitpid(child, 0)[1], select.select([session._sender.fd], [], [], 0)[0], held.valid())
client.close()
"""


def test_a_fork_under_gevent_leaves_the_parent_idle(agent):
    """The session's threads end in the child. That must not wake the parent's, which would then spin."""
    assert outputs(script(PATCH + IMPORTS + FORK, agent.socket))[0] == "0 [] True\n"


APPLICATION = """
import os, raftlock

client = raftlock.Client(os.environ["RAFTLOCK_SOCKET"])
taken = client.lock("at import", timeout=50)

def application(environ, start_response):
    try:
        said = str(taken.token)
    except raftlock.ForkedError:
        said = "forked"
    with client.lock("in a worker", timeout=50) as held:
        said += f" {held.valid()}"
    start_response("200 OK", [("Content-Length", str(len(said)))])
    return [said.encode()]
"""


def request(path):
    """Send an HTTP request to a server on a Unix socket."""
    connection = http.client.HTTPConnection("localhost")
    connection.sock = socket.socket(socket.AF_UNIX)
    try:
        connection.sock.settimeout(50)
        connection.sock.connect(path)
        connection.request("GET", "/")
        return connection.getresponse().read().decode()
    finally:
        connection.close()


@pytest.mark.parametrize("worker", ["sync", "gthread", "gevent"])
def test_gunicorn(agent, tmp_path, monkeypatch, worker):
    """The master process takes a lock at import, and then forks the workers."""
    monkeypatch.setenv("RAFTLOCK_SOCKET", agent.socket)
    (tmp_path / "application.py").write_text(APPLICATION)
    path, log = str(tmp_path / "http.sock"), tmp_path / "log"
    options = ["--preload", "--no-control-socket", "--worker-class", worker, "--bind", f"unix:{path}"]
    with log.open("wb") as out:
        server = subprocess.Popen(
            [sys.executable, "-m", "gunicorn", *options, "application"], cwd=tmp_path, stdout=out, stderr=out
        )
    try:
        eventually(lambda: "Booting worker" in log.read_text() or server.poll() is not None, 60)
        assert request(path) == "forked True", log.read_text()
    finally:
        server.send_signal(signal.SIGTERM)
        server.wait(60)


ANOTHER_LIBRARY = """
import os, sys, grpc, raftlock
with grpc.insecure_channel("unix:" + sys.argv[1]) as channel:
    channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=50)
    pid = os.fork()
    if pid == 0:
        with raftlock.Client(sys.argv[1]) as client, client.lock("a", timeout=50) as held:
            print(held.valid(), flush=True)
        os._exit(0)
    assert os.waitpid(pid, 0)[1] == 0
"""


def test_another_library_used_grpc_before_the_fork(agent, monkeypatch):
    monkeypatch.setenv("GRPC_ENABLE_FORK_SUPPORT", "0")
    assert outputs(script(ANOTHER_LIBRARY, agent.socket))[0] == "True\n"
