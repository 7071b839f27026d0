"""The client against a real agent."""

import asyncio
import re
import signal
import threading
import time
from datetime import UTC, datetime
from functools import partial

import pytest
from conftest import BOOTTIME, eventually, outputs, script

import raftlock
from raftlock import _reads, _rpc
from raftlock._proto import read_pb2


def test_lock_and_release(client):
    with client.lock("a", metadata={"job": "1"}, timeout=30) as held:
        info = client.get("a")
        assert info.held
        assert info.holder.token == held.token
        assert info.metadata == {"job": "1"}
        assert info.ttl == 10
        assert 0 < held.left() < 10
        assert held.deadline <= time.clock_gettime(BOOTTIME) + 10
        with pytest.raises(raftlock.HeldError):
            client.try_lock("a", timeout=30)
    assert not client.get("a").held
    with client.lock("a", timeout=30) as again:
        assert again.token > held._hold.token


def test_each_session_has_the_name_of_its_program(client):
    async def command(name, **options):
        async with aio.lock(name, timeout=30, **options):
            return client.get(name).holder.command

    async def commands():
        async with aio:
            return [await command("a"), await command("b", ttl=20), await command("c", metadata=own)]

    aio = raftlock.AsyncClient(client._socket, program_name="checkout" + "\n" * (9 << 20))
    own = {"command": "backup"}
    assert asyncio.run(commands()) == ["checkout", "checkout", "backup"]


def test_names_with_slashes_and_words_of_others(client):
    for name in ("a/b/c", "übung/日本", " "):
        with client.lock(name, timeout=30):
            assert client.get(name).held


def test_waiters_take_turns(client):
    order = []
    with client.lock("turns", timeout=30):
        threads = []
        for n in range(3):

            def work(n=n):
                with client.lock("turns", timeout=30) as held:
                    order.append((held.token, n))

            threads.append(threading.Thread(target=work))
            threads[-1].start()
            eventually(lambda n=n: client.get("turns").waiters == n + 1)
    for t in threads:
        t.join()
    assert [n for _, n in order] == [0, 1, 2]
    assert sorted(order) == order


def test_timeout_leaves_nothing_behind(client):
    with client.lock("busy", timeout=30), pytest.raises(raftlock.WaitTimeout):
        client.lock("busy", timeout=0.05)
    eventually(lambda: not client.get("busy").held and client.get("busy").waiters == 0)


def test_renew_changes_the_ttl(client):
    with client.lock("r", ttl=5, timeout=30) as held:
        held.renew(ttl=20)
        assert client.get("r").ttl == 20
        held.renew()
        eventually(lambda: held.left() > 15)
        held.renew(ttl=5)
        assert held.left() <= 5


@pytest.mark.voter
def test_reads(client):
    with client.lock("list/a", timeout=30), client.lock("list/b", timeout=30):
        assert [i.name for i in client.locks(prefix="list/")] == ["list/a", "list/b"]
        assert [i.name for i in client.locks(pattern="list/?", contested=True)] == []
        assert [i.name for i in client.locks(prefix="list/", stale=True)] == ["list/a", "list/b"]
    status = client.status()
    assert status.reach == "OK"
    assert status.has_quorum
    assert status.nodes[0].role == "voter"
    with pytest.raises(raftlock.InvalidError):
        client.get("")


def test_role_that_nobody_tells():
    """There is none while the cluster has no leader. A newer agent may know roles that this SDK does not."""
    nodes = [
        read_pb2.Node(name="a", role=read_pb2.Node.ROLE_FRESH),
        read_pb2.Node(name="b"),
        read_pb2.Node(name="c"),
    ]
    nodes[2].role = 99
    told = _reads.status(read_pb2.StatusResponse(nodes=nodes)).nodes
    assert [n.role for n in told] == ["fresh", "unknown", "unknown"]


def test_what_the_cluster_is_going_to_do():
    node = read_pb2.Node(name="a", zone="east", version="2")
    told = _reads.status(
        read_pb2.StatusResponse(
            nodes=[node],
            outlook=["a is replaced"],
            draining=True,
            voters_wanted=3,
            cluster_version=1,
            cluster_version_possible=2,
        )
    )
    assert (told.nodes[0].zone, told.nodes[0].version) == ("east", "2")
    assert (told.outlook, told.draining, told.voters_wanted) == (("a is replaced",), True, 3)
    assert (told.cluster_version, told.cluster_version_possible) == (1, 2)


def test_keys_and_certificate():
    told = _reads.status(
        read_pb2.StatusResponse(
            keys=[read_pb2.Key(id="0a9b8c7d", missing=["b"])],
            plaintext=True,
            certificate_expires_unix_nanos=1_800_000_000_000_000_000,
        )
    )
    assert (told.keys, told.plaintext) == ((raftlock.Key("0a9b8c7d", ("b",)),), True)
    assert told.certificate_expires == datetime(2027, 1, 15, 8, tzinfo=UTC)
    assert _reads.status(read_pb2.StatusResponse()).certificate_expires is None


def test_lists_go_through_all_pages(client, monkeypatch):
    monkeypatch.setattr(read_pb2, "ListRequest", partial(read_pb2.ListRequest, limit=1))
    locks = [client.lock(f"page/{n}", timeout=30) for n in range(3)]
    assert [i.name for i in client.locks(prefix="page/")] == ["page/0", "page/1", "page/2"]
    for lock in locks:
        lock.release()


def test_every_refusal_of_a_read_has_its_reason(client):
    """If the agent refuses the read, the error has the class of the agent's reason."""
    from raftlock._proto import read_pb2

    with pytest.raises(raftlock.InvalidError) as err:
        client._read(
            "get", "Get", read_pb2.GetRequest(lock="x" * 600), read_pb2.GetResponse, time.monotonic() + 10
        )
    assert (err.value.reason, err.value.applied) == ("INVALID", "no")


def test_reads_without_an_agent(tmp_path):
    path = str(tmp_path / "none.sock")
    client = raftlock.Client(path)
    for read in (
        lambda: client.get("a", timeout=0.1),
        lambda: list(client.locks(timeout=0.1)),
        lambda: client.status(timeout=0.1),
    ):
        with pytest.raises(raftlock.WaitTimeout, match=re.escape(path)) as err:
            read()
        assert err.value.applied == "no"
    client.close()
    with pytest.raises(raftlock.ClosedError):
        client.get("a")


@pytest.mark.usefixtures("patient")
def test_nobody_on_the_socket(tmp_path, caplog):
    path = str(tmp_path / "none.sock")
    with raftlock.Client(path) as client:
        with pytest.raises(raftlock.WaitTimeout, match=re.escape(path)) as err:
            client.lock("a", timeout=0.1)
        assert err.value.applied == "no"
        assert "set RAFTLOCK_SOCKET" in str(err.value)
    warnings = [r.getMessage() for r in caplog.records if r.levelname == "WARNING"]
    assert len(warnings) == 1
    assert path in warnings[0]


@pytest.mark.parametrize(
    ("address", "path"),
    [
        ("unix:///run/raftlock.sock", "/run/raftlock.sock"),
        ("unix:/run/raftlock.sock", "/run/raftlock.sock"),
        ("unix:agent.sock", "agent.sock"),
        ("/run/raftlock.sock", "/run/raftlock.sock"),
        ("a/unix:b", "a/unix:b"),
    ],
)
def test_sockets_are_named_as_other_tools_do(monkeypatch, address, path):
    from raftlock import _socket

    monkeypatch.setenv("RAFTLOCK_SOCKET", address)
    assert _socket.socket_path(None) == _socket.socket_path(address) == path


def test_sockets_are_searched(monkeypatch, tmp_path):
    from raftlock import _socket

    monkeypatch.delenv("RAFTLOCK_SOCKET", raising=False)
    there = tmp_path / "b.sock"
    monkeypatch.setattr(_socket, "SOCKETS", (str(tmp_path / "a.sock"), str(there)))
    assert _socket.socket_path(None).endswith("a.sock")
    there.touch()
    assert _socket.socket_path(None) == str(there)
    monkeypatch.setenv("RAFTLOCK_SOCKET", "/by/variable")
    assert _socket.socket_path(None) == "/by/variable"
    assert _socket.socket_path("/given") == "/given"


@pytest.mark.parametrize("sig", [signal.SIGTERM, signal.SIGKILL])
def test_holds_outlive_agents(own_agent, sig):
    """While the agent restarts, a holder keeps its lock, and a waiter and a reader continue to wait."""
    with raftlock.Client(own_agent.socket) as client:
        held = client.lock("a", ttl=30, timeout=30)
        token, core = held.token, held._session.core
        with raftlock.Client(own_agent.socket) as other:
            got = []
            waiter = threading.Thread(target=lambda: got.append(other.lock("a", timeout=60)))
            waiter.start()
            eventually(lambda: client.get("a").waiters == 1)
            own_agent.stop(sig)
            read = []
            reader = threading.Thread(target=lambda: read.append(client.get("a", timeout=60)))
            reader.start()
            own_agent.start()
            eventually(lambda: core.stream.number > 1 and core.stream.phase.name == "READY")
            assert held.token == token
            reader.join()
            assert read[0].holder.token == token
            d = held.deadline
            eventually(lambda: held.deadline > d)
            held.release(timeout=30)
            waiter.join()
            assert got[0].token > token


HOLDER = """
import sys, raftlock
held = raftlock.Client(sys.argv[1]).lock("victim", timeout=30)
print(held.token, flush=True)
sys.stdin.read()
"""


def test_a_dead_holder_gives_way_at_once(agent, client):
    """The test only checks that the next holder did not wait for the end of the lease, which takes 10 s."""
    holder = script(HOLDER, agent.socket)
    first = int(holder.stdout.readline())
    holder.kill()
    with client.lock("victim", timeout=9) as held:
        assert held.token > first
    holder.communicate()


QUIET = """
import sys, threading, raftlock
client = raftlock.Client(sys.argv[1])
held = client.lock("quiet", timeout=30)
{end}
"""


@pytest.mark.parametrize(
    "end", ["", "sys.exit(3)", "1 / 0", "client.close(); client.close()", "held.release()"]
)
def test_threads_keep_no_process_alive(agent, end):
    """Even without close(), the process ends with its own status, and the SDK prints nothing."""
    process = script(QUIET.format(end=end), agent.socket)
    out, err = outputs(process)
    assert out == ""
    if "1 / 0" in end:
        assert "ZeroDivisionError" in err
        assert process.returncode == 1
    else:
        assert err == ""
        assert process.returncode == (3 if "exit" in end else 0)


CROWDED = """
import os, resource, sys, raftlock
client = raftlock.Client(sys.argv[1])
raftlock._calls.ONE_TRY = raftlock._lock.ONE_TRY = 30  # as the fixture "patient" does
client.status()  # OpenTelemetry reads files at its first use
_, most = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (len(os.listdir("/proc/self/fd")) - 1 + int(sys.argv[2]), most))
for call in (client.status, lambda timeout: client.lock("crowded", timeout=timeout)):
    try:
        call(timeout=0.1)
    except raftlock.WaitTimeout as err:
        print("Too many open files" in str(err))
resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
client.lock("crowded", timeout=30).release()
"""


@pytest.mark.parametrize(("left", "fail"), [(0, 2), (1, 2), (2, 1)])
def test_too_many_open_files_are_waited_for(agent, left, fail):
    """A read needs two file descriptors, a session three."""
    process = script(CROWDED, agent.socket, str(left))
    warning = f"no connection to the agent at {agent.socket} yet: Too many open files\n"
    assert outputs(process) == ("True\n" * fail, warning)


# A shell starts background jobs with SIGINT ignored.
WAITER = """
import signal, sys, raftlock
signal.signal(signal.SIGINT, signal.default_int_handler)
raftlock.Client(sys.argv[1]).lock("int")
"""


def test_interrupt_leaves_nothing_behind(agent, client):
    with client.lock("int", timeout=30):
        waiter = script(WAITER, agent.socket)
        eventually(lambda: client.get("int").waiters == 1)
        waiter.send_signal(signal.SIGINT)
        _, err = outputs(waiter)
        assert "KeyboardInterrupt" in err
        eventually(lambda: client.get("int").waiters == 0)


def test_forgotten_clients_end_their_sessions(own_agent):
    """If a client holds no lock and is garbage-collected, its session ends."""
    client, other = raftlock.Client(own_agent.socket), raftlock.Client(own_agent.socket)
    with other.lock("forgotten", timeout=30):
        pass
    assert client.status().sessions == 1
    del other
    eventually(lambda: client.status().sessions == 0)


def test_requests_and_answers_pass_while_a_heartbeat_is_always_due(
    client: raftlock.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That happens if the application keeps the GIL for long, each time that a system call gives it up."""
    held, send = client.lock("gil/first", timeout=30), _rpc.Rpc._send

    def slow_send(rpc: _rpc.Rpc) -> None:
        send(rpc)
        time.sleep(0.02)
        held._session.core.last_heartbeat = 0

    monkeypatch.setattr(_rpc.Rpc, "_send", slow_send)
    held.release(timeout=30)
    client.lock("gil/second", timeout=30).release(timeout=30)
    assert not client.get("gil/second").held
