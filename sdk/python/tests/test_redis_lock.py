"""The lock for code that was written for redis-py. It does what redis-py's own tests expect of a lock.

Without a timeout the lock has a session, and with one it has none. So most tests run both ways.
"""

import asyncio
import inspect
import pickle
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
import redis
import redis.asyncio
from conftest import Agent, eventually, outputs, script

import raftlock
from raftlock import _calls, _redis_base, redis_lock_asyncio
from raftlock._clock import SECOND
from raftlock._rpc import UNAVAILABLE, RpcError
from raftlock.redis_lock import Lock, LockError, LockNotOwnedError


@pytest.fixture(params=[None, 60], ids=["kept", "timed"])
def timeout(request):
    return request.param


def take_away(lock):
    """Let the lock end behind the back of its holder."""
    held = lock.local.token.grant
    if lock.timeout:
        lock.client.release(lock.name, held.owner)
    else:
        lock.client.close()


@pytest.mark.parametrize(
    ("ours", "theirs"), [(Lock, redis.lock.Lock), (redis_lock_asyncio.Lock, redis.asyncio.lock.Lock)]
)
def test_parameters_are_those_of_redis_py(ours, theirs):
    def parameters(function):
        return [(p.name, p.default) for p in list(inspect.signature(function).parameters.values())[1:]]

    assert parameters(ours) == parameters(theirs)
    for name in ("acquire", "release", "do_release", "extend", "reacquire", "locked", "owned"):
        assert parameters(getattr(ours, name)) == parameters(getattr(theirs, name)), name
    assert LockError is redis.exceptions.LockError
    assert LockNotOwnedError is redis.exceptions.LockNotOwnedError


def test_locked_and_owned(client, timeout):
    one, two = (Lock(client, "redis/a", timeout=timeout) for _ in range(2))
    assert (one.locked(), one.owned(), two.owned()) == (False, False, False)
    assert one.acquire(blocking=False)
    assert (one.locked(), one.owned(), two.locked(), two.owned()) == (True, True, True, False)
    assert not two.acquire(blocking=False)
    first = one.fencing_token
    one.release()
    assert (one.locked(), one.owned()) == (False, False)
    assert two.acquire(blocking=False)
    assert two.fencing_token > first
    assert not one.acquire(blocking=False)
    two.release()


@pytest.mark.parametrize("token", ["me", b"me"])
def test_people_see_the_token(client, timeout, token):
    lock = Lock(client, "redis/token", timeout=timeout)
    assert lock.acquire(token=token)
    assert client.get("redis/token").metadata == {"token": "me"}
    assert lock.local.token == pickle.loads(pickle.dumps(lock.local.token)) == b"me"
    lock.release()
    assert lock.local.token is None


def test_a_lock_that_another_object_has_extended_is_owned(client):
    lock, other = (Lock(client, "redis/extended-by-other", timeout=1) for _ in range(2))
    with lock:
        other.local.token = bytes(lock.local.token)
        assert other.extend(60)
        time.sleep(1)
        assert lock.owned()
        assert lock.fencing_token == client.get(lock.name).holder.token


@pytest.mark.parametrize("copy", [lambda token: token, bytes, bytes.decode])
def test_another_object_acts_by_the_token(client, copy):
    lock, other = (Lock(client, "redis/copied", timeout=60) for _ in range(2))
    assert lock.acquire()
    token = other.local.token = copy(lock.local.token)
    assert other.owned()
    assert other.reacquire()
    assert other.extend(60)
    assert 90 < client.get(lock.name).ttl <= 120
    other.release()
    assert (other.local.token, lock.locked()) == (None, False)
    with pytest.raises(LockNotOwnedError):
        lock.release()
    with lock:  # an old token does not reach the next holder
        other.local.token = token
        assert not other.owned()
        for call in (
            other.reacquire,
            lambda: other.extend(1),
            other.release,
            lambda: other.do_release(token),
        ):
            with pytest.raises(LockNotOwnedError):
                call()
        assert lock.owned()


def test_a_lock_without_a_timeout_cannot_be_passed_on(client):
    with Lock(client, "redis/unpassed") as lock:
        other = Lock(client, lock.name)
        other.local.token = bytes(lock.local.token)
        assert other.owned()
        with pytest.raises(raftlock.InvalidError, match="Give it a timeout"):
            other.release()
        assert lock.owned()


def test_an_object_releases_by_a_copy_of_its_token(client, timeout):
    lock = Lock(client, "redis/own copy", timeout=timeout)
    assert lock.acquire(token="me")
    lock.do_release("me")
    assert not lock.locked()


def test_a_task_acts_by_the_token(agent, client):
    async def main(lock):
        await lock.do_release(b"first")
        assert Lock(client, lock.name, timeout=60).acquire(blocking=False, token="second")
        lock.local.token = b"second"
        assert [await lock.owned(), await lock.extend(1)] == [True, True]
        await lock.release()
        assert not await lock.locked()

    assert Lock(client, "redis/passed", timeout=60).acquire(token="first")
    run_async(agent, "redis/passed", 60, main)


FORKS = """
import os, sys, raftlock
from raftlock.redis_lock import Lock
with Lock(raftlock.Client(sys.argv[1]), "redis/forks") as lock:
    if child := os.fork():
        print(os.waitpid(child, 0)[1], lock.locked())
    else:
        try:
            lock.release()
        except raftlock.ForkedError:
            print("refused")
"""


def test_a_forked_child_cannot_release(agent):
    assert outputs(script(FORKS, agent.socket))[0] == "refused\n0 True\n"


def test_an_override_that_would_not_be_called():
    with pytest.raises(TypeError, match="override extend instead"):
        type("Mine", (Lock,), {"do_extend": print})


@pytest.mark.parametrize(
    ("name", "text"),
    [("redis/é".encode(), "redis/é"), (memoryview(b"redis/m"), "redis/m"), (b"r/\xff\0", r"r/\xff\x00")],
)
def test_names_in_bytes(client, timeout, name, text):
    with Lock(client, name, timeout=timeout) as lock:
        assert (lock.name, lock.locked(), lock.owned(), client.get(text).held) == (name, True, True, True)


@pytest.mark.parametrize(
    ("parameter", "value", "error"),
    [
        ("name", 7, TypeError),
        ("timeout", "5s", TypeError),
        ("timeout", 0.1, raftlock.InvalidError),
        ("timeout", -1, raftlock.InvalidError),
        ("blocking_timeout", "5s", TypeError),
        ("blocking_timeout", float("nan"), raftlock.InvalidError),
        ("client", raftlock.AsyncClient("/none.sock"), TypeError),
    ],
)
def test_errors_name_the_parameter_and_the_value(client, parameter, value, error):
    with pytest.raises(error, match=rf"\b{parameter} ") as err:
        Lock(**{"client": client, "name": "redis/bad", parameter: value}).acquire()
    assert repr(value) in str(err.value)
    assert not client.get("redis/bad").held


def test_timedeltas(client):
    minute = timedelta(minutes=1)
    with Lock(client, "redis/delta", timeout=minute, blocking_timeout=minute) as lock:
        assert lock.reacquire()
        assert client.get(lock.name).ttl == 60
        assert lock.extend(2 * minute, replace_ttl=True)
        assert client.get(lock.name).ttl == 120


@pytest.mark.usefixtures("patient")
def test_a_short_wait(client, timeout):
    with Lock(client, "redis/1ms", timeout=timeout, blocking_timeout=0.001) as lock:
        assert not lock.acquire()


def test_nesting_does_not_wait_for_ever(client):
    with Lock(client, "redis/nested") as lock:
        for call in (lock.__enter__, lock.acquire):
            with pytest.raises(LockError, match="not reentrant"):
                call()
        assert lock.owned()


@pytest.mark.usefixtures("patient")
def test_block(client, timeout):
    with Lock(client, "redis/block", timeout=timeout, blocking_timeout=30) as lock:
        assert lock.owned()
        assert lock.locked()
        second = Lock(client, "redis/block", timeout=timeout, blocking_timeout=0.5, sleep=60)
        assert not second.acquire()
        with pytest.raises(LockError) as err, second:
            pass
        assert not isinstance(err.value, LockNotOwnedError)
        assert err.value.lock_name == "redis/block"
        assert not Lock(client, "redis/block", timeout=timeout, blocking=False).acquire()
    assert not lock.locked()


def test_waiting(client, timeout):
    """A caller without a blocking_timeout waits until the lock is free."""
    first, second = (Lock(client, "redis/wait", timeout=timeout) for _ in range(2))
    first.acquire()
    got = []

    def wait():
        got.append(second.acquire())
        second.release()

    waiter = threading.Thread(target=wait)
    waiter.start()
    eventually(lambda: client.get("redis/wait").waiters == 1)
    first.release()
    waiter.join(30)
    assert got == [True]


def test_waiting_goes_on_when_the_agent_ends_it(client, monkeypatch):
    """An agent lets a request wait for a day at most."""
    acquire, waits, ids, got = client.acquire, [], set(), []

    def end_the_first(*args, **more):
        waits.append(more["wait"])
        ids.add(more["request_id"])
        if len(waits) == 1:
            raise raftlock.HeldError("the wait is over")
        return acquire(*args, **more)

    monkeypatch.setattr(client, "acquire", end_the_first)
    lock = Lock(client, "redis/day", timeout=60, thread_local=False)
    waiter = threading.Thread(target=lambda: got.append(lock.acquire()))
    with client.lock("redis/day", timeout=30):
        waiter.start()
        eventually(lambda: client.get("redis/day").waiters == 1)
        assert (waits, len(ids)) == ([24 * 3600, 24 * 3600], 1)
    waiter.join(30)
    assert got == [True]
    lock.release()


@pytest.mark.usefixtures("patient")
@pytest.mark.parametrize("blocking", [True, False])
def test_an_answer_that_is_lost(client, monkeypatch, blocking):
    """The lock was granted, and nobody knows it. A wait is taken back. A try stays, as in Redis."""
    acquire = client.acquire

    def acquire_in_vain(*args, **more):
        acquire(*args, **more)
        raise raftlock.WaitTimeout("the connection broke", applied="unknown")

    monkeypatch.setattr(client, "acquire", acquire_in_vain)
    with pytest.raises(raftlock.WaitTimeout):
        Lock(client, f"redis/lost/{blocking}", timeout=3600).acquire(blocking=blocking)
    assert client.get(f"redis/lost/{blocking}").held != blocking


@pytest.mark.parametrize("blocking", [True, False])
def test_no_agent(tmp_path, timeout, blocking, monkeypatch):
    """False would mean that somebody else holds the lock, so this is an error."""
    monkeypatch.setattr(_redis_base, "AGENT_TIMEOUT", 0.1)
    with raftlock.Client(str(tmp_path / "none.sock")) as client, pytest.raises(raftlock.WaitTimeout):
        Lock(client, "redis/a", timeout=timeout).acquire(blocking=blocking, blocking_timeout=0.1)


def test_release_of_a_lock_that_is_not_held(client, timeout):
    lock = Lock(client, "redis/free", timeout=timeout)
    for call in (lock.release, lambda: lock.extend(1), lock.reacquire, lambda: lock.fencing_token):
        with pytest.raises(LockError) as err:
            call()
        assert not isinstance(err.value, LockNotOwnedError)


def test_release_of_a_lock_that_has_ended(agent, timeout):
    client = raftlock.Client(agent.socket)
    lock = Lock(client, "redis/ended", timeout=timeout)
    lock.acquire()
    take_away(lock)
    with pytest.raises(LockNotOwnedError) as err:
        lock.release()
    assert err.value.lock_name == "redis/ended"
    with pytest.raises(LockError) as err:
        lock.release()
    assert not isinstance(err.value, LockNotOwnedError), "the lock is forgotten"
    client.close()


@pytest.mark.parametrize("end", [Lock.release, take_away])
def test_leaving_the_block_of_a_lock_that_has_ended(agent, timeout, end, caplog):
    def leave(**more):
        with raftlock.Client(agent.socket) as client, Lock(client, "redis/left", timeout, **more) as lock:
            end(lock)

    with pytest.raises(LockError) as raised:
        leave()
    assert ("may have been committed" in str(raised.value)) == (end is take_away)
    leave(raise_on_release_error=False)
    assert "was not held any more" in caplog.text


def test_a_release_that_fails_can_be_repeated(client, monkeypatch):
    lock = Lock(client, "redis/again", timeout=60)
    lock.acquire()

    def fail(*args, **more):
        raise raftlock.WaitTimeout("no agent", applied="unknown")

    with monkeypatch.context() as patched:
        patched.setattr(client, "release", fail)
        with pytest.raises(raftlock.WaitTimeout):
            lock.release()
    assert lock.owned()
    with pytest.raises(LockNotOwnedError):
        _ = lock.fencing_token  # the release may still be applied
    lock.release()
    assert not lock.locked()


@pytest.mark.parametrize("outage", [raftlock.WaitTimeout, raftlock.NoLeaderError, raftlock.NoQuorumError])
def test_an_expired_lock_is_not_owned_in_an_outage(client, monkeypatch, outage):
    def fail(*args, **more):
        raise outage

    with Lock(client, "redis/outage", timeout=60) as lock, monkeypatch.context() as patched:
        patched.setattr(client, "check_token", fail)
        with pytest.raises(outage):
            lock.owned()  # only the cluster knows
        later = _redis_base.boottime() + 60 * SECOND
        patched.setattr(_redis_base, "boottime", lambda: later)
        assert not lock.owned()


def test_a_release_whose_answer_is_lost(client, monkeypatch):
    """The client sends it again, and hears that nobody holds the lock. But it was released, and not lost."""
    call_once, broken = _calls.call_once, []

    def break_first(path, method, *more):
        answer = call_once(path, method, *more)
        if method == "Release" and not broken:
            broken.append(answer)
            raise RpcError(UNAVAILABLE, "the agent closed the connection")
        return answer

    monkeypatch.setattr(_calls, "call_once", break_first)
    with Lock(client, "redis/released", timeout=60) as lock:
        pass
    assert broken
    assert not lock.locked()
    with pytest.raises(LockError, match="not held"):
        lock.release()


def test_threads(client, timeout):
    """By default a thread sees only the lock that it took. With thread_local=False, all see it."""
    own, common = (Lock(client, f"redis/{n}", timeout=timeout, thread_local=n == 0) for n in range(2))
    own.acquire()
    common.acquire()
    said = []

    def other():
        said.append(own.owned())
        said.append(common.owned())
        with pytest.raises(LockError):
            own.release()
        common.release()

    thread = threading.Thread(target=other)
    thread.start()
    thread.join()
    assert said == [False, True]
    assert own.owned()
    assert not common.owned()
    own.release()


def test_a_release_does_not_forget_the_lock_of_the_next(client, monkeypatch):
    """Another thread takes the lock by the same object, before the release has returned."""
    lock = Lock(client, "redis/next", timeout=60, thread_local=False)
    lock.acquire()
    release = client.release

    def overtaken(*args, **more):
        release(*args, **more)
        assert lock.acquire()

    with monkeypatch.context() as patched:
        patched.setattr(client, "release", overtaken)
        lock.release()
    assert lock.owned()
    lock.release()


# The timeout.


def test_a_lock_ends_after_its_timeout(client):
    lock = Lock(client, "redis/short", timeout=0.2)
    assert lock.acquire()
    assert lock.local.token.grant.ttl == 0.2
    eventually(lambda: not lock.locked())
    assert not lock.owned()
    with pytest.raises(LockNotOwnedError):
        _ = lock.fencing_token
    with pytest.raises(LockNotOwnedError):
        lock.release()


def test_extend(client):
    lock = Lock(client, "redis/extend", timeout=100.5)

    def ttl():
        return client.get(lock.name).ttl

    lock.acquire()
    assert ttl() == 100.5
    assert lock.extend(0, replace_ttl=True)
    assert lock.extend(-200)
    assert lock.reacquire()
    assert ttl() == 100.5
    assert lock.extend(100.5)
    assert 150 < ttl() <= 201
    assert lock.extend(300, replace_ttl=True)
    assert ttl() == 300
    for shorten in (lock.reacquire, lambda: lock.extend(2, replace_ttl=True), lambda: lock.extend(-100)):
        assert shorten()
    assert (ttl(), lock.owned()) == (300, True)
    lock.release()


def test_a_timeout_that_is_set_later_changes_nothing(client):
    with Lock(client, "redis/later") as lock:
        lock.timeout = 1
        assert lock.reacquire()
        assert client.get(lock.name).holder.session


def test_time_can_always_be_added(client, monkeypatch):
    with Lock(client, "redis/added", timeout=60) as lock:
        later = _redis_base.boottime() + 55 * SECOND
        monkeypatch.setattr(_redis_base, "boottime", lambda: later)
        assert lock.extend(10)
        assert lock.extend(60, replace_ttl=True)
        assert client.get(lock.name).ttl == 60


def test_extend_a_lock_that_has_ended(client):
    lock = Lock(client, "redis/late", timeout=60)
    lock.acquire()
    take_away(lock)
    with client.lock("redis/late", timeout=30):
        for call in (lambda: lock.extend(1), lambda: lock.extend(-100), lock.reacquire):
            with pytest.raises(LockNotOwnedError) as err:
                call()
            assert err.value.lock_name == "redis/late"


@pytest.mark.parametrize("timeout", [None, 0])
def test_a_lock_without_a_timeout_has_none_to_extend(client, timeout):
    with Lock(client, "redis/none", timeout=timeout) as lock:
        for call in (lambda: lock.extend(10), lambda: lock.extend(10, replace_ttl=True)):
            with pytest.raises(LockError) as err:
                call()
            assert isinstance(err.value, LockNotOwnedError) == (timeout == 0)
        if timeout is None:
            with pytest.raises(LockError):
                lock.reacquire()
        else:
            assert lock.reacquire()
        assert lock.owned()


# asyncio. test_adapter_model.py has the rest.


def run_async(agent, name, timeout, main):
    async def with_lock():
        async with asyncio.timeout(60), raftlock.AsyncClient(agent.socket) as client:
            await main(redis_lock_asyncio.Lock(client, name, timeout=timeout))

    asyncio.run(with_lock())


def test_more_tasks_wait_than_asyncio_has_threads(agent, timeout):
    tokens = []

    async def work(lock):
        async with lock:
            token = lock.fencing_token
            assert await lock.owned()
            tokens.extend([token, lock.fencing_token])

    async def main(lock):
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        await asyncio.gather(*(work(lock) for _ in range(5)))
        assert not await lock.locked()

    run_async(agent, "redis/tasks", timeout, main)
    assert tokens == sorted(2 * list(set(tokens)))
    assert len(tokens) == 10


def test_a_cancelled_task_leaves_the_queue(agent, client, timeout):
    async def main(lock):
        with client.lock(lock.name, timeout=30):
            waiter = asyncio.create_task(lock.acquire())
            await asyncio.to_thread(eventually, lambda: client.get(lock.name).waiters == 1)
            waiter.cancel()
            await asyncio.to_thread(eventually, lambda: client.get(lock.name).waiters == 0)
        assert not await lock.locked()

    run_async(agent, "redis/cancelled", timeout, main)


@pytest.mark.usefixtures("patient")
def test_a_grant_for_a_cancelled_task_is_released(agent, client):
    async def main(lock):
        waiter = asyncio.create_task(lock.acquire(blocking=False))
        await asyncio.sleep(0)
        eventually(lambda: client.get(lock.name).held)  # this blocks the loop, so the task does not hear it
        waiter.cancel()
        await asyncio.to_thread(eventually, lambda: not client.get(lock.name).held)

    run_async(agent, "redis/unseen", 3600, main)


def test_a_cancelled_release_goes_on_and_can_be_repeated(agent, client, timeout):
    async def main(lock):
        await lock.acquire()
        release = asyncio.create_task(lock.release())
        await asyncio.sleep(0)
        release.cancel()
        await asyncio.to_thread(eventually, lambda: not client.get(lock.name).held)
        assert not await lock.owned()
        await lock.release()

    run_async(agent, "redis/interrupted", timeout, main)


def test_a_repeated_release_waits_for_the_cancelled_one(agent, monkeypatch):
    """The first release is applied, but its thread has not got the answer yet. The lock was not lost."""
    applied, answer, release = threading.Event(), threading.Event(), raftlock.Client.release

    def answer_late(*args, **more):
        release(*args, **more)
        applied.set()
        answer.wait(30)

    async def main(lock):
        await lock.acquire()
        first = asyncio.create_task(lock.release())
        assert await asyncio.to_thread(applied.wait, 30)
        first.cancel()
        second = asyncio.create_task(lock.release())
        await asyncio.wait([second], timeout=0.05)
        answer.set()
        await second

    monkeypatch.setattr(raftlock.Client, "release", answer_late)
    run_async(agent, "redis/overtaken", 60, main)


WITHOUT_REDIS = """
import sys
sys.modules["redis"] = None  # as if it were not installed
import raftlock
from raftlock import redis_lock_asyncio
from raftlock.redis_lock import Lock, LockError, LockNotOwnedError
client = raftlock.Client(sys.argv[1])
with Lock(client, "redis/without", timeout=60) as lock:
    try:
        with Lock(client, "redis/without", blocking=False):
            pass
    except LockError as err:
        print(err.lock_name, isinstance(err, ValueError), issubclass(LockNotOwnedError, LockError))
"""


def test_redis_py_is_not_needed(agent):
    process = script(WITHOUT_REDIS, agent.socket)
    assert outputs(process) == ("redis/without True True\n", "")


@pytest.mark.parametrize("waited", [0, 100])
@pytest.mark.parametrize("ahead", [-3600, 55, 3600])
def test_another_boot_clock(
    client: raftlock.Client, monkeypatch: pytest.MonkeyPatch, ahead: int, waited: int
) -> None:
    convert, waits = _calls.plain_lock, iter([waited * SECOND])

    def shifted(answer, began: int, asked: int, now: int) -> raftlock.PlainLock:
        wait = next(waits, 0)
        answer.deadline_nanos = max(1, answer.deadline_nanos - ahead * SECOND)
        return convert(answer, began - wait, asked - wait, now)

    monkeypatch.setattr(_calls, "plain_lock", shifted)
    with Lock(client, "another clock", timeout=60, blocking_timeout=0.001) as lock:
        assert 30 < _redis_base._left(lock.local.token.grant) < 60
        assert lock.reacquire()
        assert lock.owned()
        assert lock.fencing_token


GREENLETS = """
from gevent import monkey
monkey.patch_all()
import sys, gevent, raftlock
from raftlock import redis_lock
lock = redis_lock.Lock(raftlock.Client(sys.argv[1]), "greenlets", timeout=0.2, thread_local=False)
for _ in range(2):  # the first hold expires, and its greenlet has ended
    assert gevent.spawn(lock.acquire).get()
"""


def test_greenlets_can_share_one_object(agent: Agent) -> None:
    process = script(GREENLETS, agent.socket)
    _, err = outputs(process)
    assert process.returncode == 0, err
