"""How long the lock for redis-py lasts: at least as long as Redis's, and without margins that add up."""

import dataclasses
import random
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest
import redis
from conftest import ROOT, SEEDS, Agent, eventually, outputs, script

import raftlock
from raftlock import _redis_base
from raftlock._clock import SECOND
from raftlock.redis_lock import Lock


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[redis.Redis]:
    if shutil.which("redis-server") is None:
        pytest.skip("redis-server is not installed")
    socket = tmp_path_factory.mktemp("redis") / "sock"
    command = ["redis-server", "--port", "0", "--unixsocket", str(socket), "--save", ""]
    with subprocess.Popen(command, cwd=socket.parent, stdout=subprocess.DEVNULL) as server:
        try:
            eventually(socket.exists)
            with redis.Redis(unix_socket_path=str(socket)) as it:
                yield it
        finally:
            server.kill()


@pytest.mark.search
@pytest.mark.parametrize("seed", SEEDS)
def test_random_calls_beside_redis(client: raftlock.Client, store: redis.Redis, seed: int) -> None:
    """With an odd seed, a second object makes some of the calls by the lock's token."""
    rng, name, objects = random.Random(seed), f"redis/random/{seed}", 1 + seed % 2
    timeout = rng.randint(1000, 3600)
    pairs = [(store.lock(name, timeout), Lock(client, name, timeout)) for _ in range(objects)]
    began = time.monotonic()
    for lock in pairs[0]:
        assert lock.acquire(token="job")
    for lock in pairs[1] if objects > 1 else ():
        lock.local.token = b"job"
    longest, before, added = float(timeout), 0.0, 0
    for _ in range(15):
        # A time that is about to end would make the result depend on this test's speed.
        left, seconds = store.pttl(name) / 1000, rng.randint(600, 3600)
        method, *args = rng.choice(
            [("extend", seconds)] * 4
            + [("extend", seconds, True), ("extend", 0), ("extend", -90000), ("reacquire",), ("owned",)]
            + [("extend", -300)] * (left > 900)
        )
        assert [getattr(lock, method)(*args) for lock in rng.choice(pairs)] == [True, True]
        left, ttl = store.pttl(name) / 1000, client.get(name).ttl
        took = time.monotonic() - began + 0.02  # Redis rounds to milliseconds
        longest, added = max(longest, left), added + (args == [seconds]) * seconds
        # Another object knows only the cluster's time, which a shorter one has not replaced.
        most = longest if objects == 1 else 3600 + added
        assert max(left - took, before) <= ttl <= most + took, (method, args)
        before = ttl
    for lock in rng.choice(pairs):
        lock.release()
    assert not client.get(name).held


def test_an_uneven_heartbeat_does_not_grow(client: raftlock.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    now = _redis_base.boottime()
    monkeypatch.setattr(_redis_base, "boottime", lambda: now)
    with Lock(client, "redis/uneven", timeout=300) as lock:
        for pause in [1, 39] * 10:
            now += pause * SECOND
            lock.extend(20)
        assert client.get(lock.name).ttl == pytest.approx(319)


def test_an_uneven_heartbeat_by_token_does_not_grow(
    client: raftlock.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = _redis_base.boottime()
    monkeypatch.setattr(_redis_base, "boottime", lambda: now)
    lock, heart = (Lock(client, "redis/heart", timeout=300) for _ in range(2))
    with lock:
        heart.local.token = bytes(lock.local.token)
        heart.reacquire()
        for pause in [1, 39] * 10:
            now += pause * SECOND
            heart.extend(20)
        assert client.get(lock.name).ttl == pytest.approx(319, abs=0.001)


@pytest.mark.parametrize("refusal", [raftlock.RateLimitedError, raftlock.QueueFullError])
def test_a_flood_does_not_stop_an_extension(client: raftlock.Client, refusal: type[Exception]) -> None:
    with Lock(client, "redis/flood", timeout=1000) as lock:
        with mock.patch.object(client, "get", side_effect=refusal):
            assert lock.extend(1000)
        assert 1900 < client.get(lock.name).ttl <= 2000


def test_the_leaders_margin_is_not_added(client: raftlock.Client) -> None:
    began = time.monotonic()
    assert Lock(client, "redis/margin", timeout=60).acquire(token="job")
    lock = Lock(client, "redis/margin", timeout=60)
    lock.local.token = b"job"
    lock.extend(80000)
    lock.extend(1)
    assert 80061 - (time.monotonic() - began) <= client.get(lock.name).ttl <= 80061
    lock.release()


@pytest.mark.parametrize("taker_first", [True, False])
@pytest.mark.parametrize("seconds", [900, 1000, 1100])
def test_anothers_renewal_is_added_to(client: raftlock.Client, taker_first: bool, seconds: int) -> None:
    """The second object asks for no more than the cluster's TTL, but for more than the first has left."""
    lock, other = (Lock(client, "redis/both", timeout=1000) for _ in range(2))
    first, second = (lock, other) if taker_first else (other, lock)
    with lock:
        other.local.token = bytes(lock.local.token)
        began = time.monotonic()
        first.extend(seconds, replace_ttl=True)
        first.extend(100, replace_ttl=True)
        second.extend(seconds, replace_ttl=True)
        first.extend(500)
        assert client.get(lock.name).ttl >= seconds + 500 - (time.monotonic() - began)


FORKED_HEARTBEAT = """
import os, sys, raftlock
from raftlock.redis_lock import Lock

with raftlock.Client(sys.argv[1]) as client, Lock(client, "redis/forked", timeout=1000) as lock:
    lock.extend(100, replace_ttl=True)
    if os.fork() == 0:
        lock.client = raftlock.Client(sys.argv[1])
        lock.reacquire()
        os._exit(0)
    os.wait()
    lock.extend(500)
    print(client.get(lock.name).ttl > 1400)
"""


def test_a_forked_childs_renewal_is_added_to(agent: Agent) -> None:
    assert outputs(script(FORKED_HEARTBEAT, agent.socket)) == ("True\n", "")


def test_24_hours_can_be_renewed_by_token(client: raftlock.Client) -> None:
    lock, other = (Lock(client, "redis/longest", timeout=86400) for _ in range(2))
    with lock:
        other.local.token = bytes(lock.local.token)
        assert other.reacquire()
        with pytest.raises(raftlock.InvalidError, match="24 h"):
            lock.extend(1000)


def test_extensions_of_several_threads_add_up(client: raftlock.Client) -> None:
    with Lock(client, "redis/threads", 1000, thread_local=False) as lock, ThreadPoolExecutor(8) as pool:
        assert all(pool.map(lock.extend, [1000] * 8))
        assert 8900 < client.get(lock.name).ttl <= 9000


def test_a_wait_does_not_use_up_the_timeout(client: raftlock.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    acquire, grants = client.acquire, []

    def granted_late(*args: object, **more: object) -> raftlock.PlainLock:
        grants.append(acquire(*args, **more))
        return dataclasses.replace(grants[-1], deadline=grants[-1].deadline - 10)

    monkeypatch.setattr(client, "acquire", granted_late)
    with Lock(client, "redis/waited", timeout=60) as lock:
        assert lock.local.token.grant.deadline > grants[0].deadline


class WithScript:
    LUA_EXTEND_SCRIPT = "return 1"


@pytest.mark.parametrize("assigned", [True, False])
def test_a_replaced_script_is_refused(client: raftlock.Client, assigned: bool) -> None:
    lock = (Lock if assigned else type("Mine", (WithScript, Lock), {}))(client, "redis/script", timeout=60)
    if assigned:
        lock.lua_extend = print
    with lock:
        with pytest.raises(TypeError, match="replace_ttl=True"):
            lock.extend(60)
        assert client.get(lock.name).ttl == 60
        assert lock.extend(90, replace_ttl=True)
        assert client.get(lock.name).ttl == 90


def test_the_manuals_subclass_sets_the_time(client: raftlock.Client, request: pytest.FixtureRequest) -> None:
    page, names = (ROOT / "docs/adapters.md").read_text(), {}
    exec(re.findall(rf"<!-- run by: {request.node.name} -->\n```python\n(.*?)```", page, re.S)[0], names)
    with names["RedBeatLock"](client, "redis/redbeat", timeout=60) as lock:
        lock.lua_extend = print
        for _ in range(3):
            assert lock.extend(60)
        assert client.get(lock.name).ttl == 60
