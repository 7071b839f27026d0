"""Jobs that start on many hosts, and run on one of them."""

import asyncio
import contextlib
import functools
import gc
import inspect
import pickle
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import timedelta
from unittest import mock

import pytest
from conftest import eventually, outputs, script

import raftlock
from raftlock import _scheduled


def always(name):
    return lambda *_, **__: name


def test_one_of_many_runs_the_job(agent, client):
    """Each thread is a host: it has a session of its own."""
    ran = []

    @raftlock.scheduled(always("job/many"), at_least=300, at_most=60, socket=agent.socket)
    def job(n, *, add):
        """It adds."""
        assert client.get("job/many").held
        ran.append(n)
        return n + add

    assert (job.__name__, job.__doc__) == ("job", "It adds.")
    said = []
    hosts = [threading.Thread(target=lambda n=n: said.append(job(n, add=10))) for n in range(5)]
    for host in hosts:
        host.start()
    for host in hosts:
        host.join()
    assert len(ran) == 1
    assert sorted(said, key=str) == [ran[0] + 10] + 4 * [raftlock.SKIPPED]
    assert 0 < client.get("job/many").kept <= 300


def test_async(agent):
    ran = []

    @raftlock.scheduled(always("job/async"), at_least=300, at_most=60, socket=agent.socket)
    async def job(n):
        await asyncio.sleep(0)
        ran.append(n)
        return n

    async def hosts():
        return await asyncio.gather(*(job(n) for n in range(3)))

    said = asyncio.run(hosts())
    assert len(ran) == 1
    assert sorted(said, key=str) == [*ran, raftlock.SKIPPED, raftlock.SKIPPED]


def test_errors_of_the_job(agent):
    """They are passed on, also the one that means "skipped" if it comes from scheduled itself."""
    for n, error in enumerate((KeyError("x"), raftlock.HeldError("another lock"))):

        @raftlock.scheduled(always(f"job/fails{n}"), at_least=300, at_most=60, socket=agent.socket)
        def job(error=error):
            raise error

        with pytest.raises(type(error)) as err:
            job()
        assert err.value is error
        assert job() == raftlock.SKIPPED, "it does not run again, although it failed"


def test_the_lock_is_lost_while_the_job_runs(agent, lose):
    with pytest.raises(raftlock.LostError):
        raftlock.scheduled(always("job/lost"), at_least=0, at_most=60, socket=agent.socket)(lose)()


def test_a_job_without_an_agent(tmp_path):
    @raftlock.scheduled("job/none", at_least=300, at_most=60, timeout=0.1, socket=tmp_path / "none.sock")
    def job():
        raise AssertionError("it ran")

    with pytest.raises(TimeoutError):
        job()


def test_a_maximum_time_is_needed():
    for missing in {}, {"at_most": None}:
        with pytest.raises(TypeError, match="at_most"):
            raftlock.scheduled("a", at_least=10, **missing)


@pytest.mark.parametrize("wrap", [lambda task: task, functools.partial, functools.cache])
def test_a_task_of_a_scheduler_is_refused(wrap):
    class Task:
        __call__ = apply_async = print

    decorate = raftlock.scheduled("a", at_least=10, at_most=60)
    with pytest.raises(TypeError, match="below the task's decorator"):
        decorate(wrap(Task()))
    assert callable(decorate(wrap(mock.Mock())))


@pytest.mark.parametrize("job", [print, asyncio.sleep])
@pytest.mark.parametrize(
    ("options", "limit"),
    [
        ({"at_least": 300}, 150),
        ({"at_least": 2}, 5),
        ({"at_least": 0}, 10),
        ({"at_least": 300, "timeout": 7}, 7),
        ({"at_least": 10, "timeout": 30}, 10),
        ({"at_least": 300, "timeout": None}, 150),
        ({"at_least": 0, "timeout": None}, None),
    ],
)
def test_how_long_a_job_waits_for_its_agent(monkeypatch, job, options, limit):
    def give_up(_client, _name, _try, _ttl, timeout, *_):
        raise TimeoutError(timeout)

    for client in raftlock.Client, raftlock.AsyncClient:
        monkeypatch.setattr(client, "_acquire", give_up)
    with pytest.raises(TimeoutError) as err:
        asyncio.run(raftlock.scheduled(always("a"), at_most=600, **options)(job)())
    assert err.value.args == (limit,)


def test_errors_name_the_parameter():
    with pytest.raises(TypeError, match=r"^at_least.*'5m'"):
        raftlock.scheduled("a", at_least="5m", at_most=60)
    with pytest.raises(TypeError, match=r"^timeout.*'5m'"):
        raftlock.scheduled("a", at_least=1, at_most=60, timeout="5m")
    with pytest.raises(TypeError, match=r"job.*None"):
        raftlock.scheduled("a", at_least=timedelta(minutes=1), at_most=60, timeout=timedelta(seconds=1))(None)


@pytest.mark.parametrize(("name", "at_least"), [("", 1), ("a", -1), ("a", 366 * 86400 + 1)])
def test_bad_values_are_refused_before_the_first_run(name, at_least):
    with pytest.raises(raftlock.InvalidError):
        raftlock.scheduled(name, at_least=at_least, at_most=60)


CRON = """
import raftlock

@raftlock.scheduled("job/cron", at_least=300, at_most=60)
def job():
    print("ran")

if job() == raftlock.SKIPPED:
    print("skipped")
"""


def test_cron(agent, monkeypatch):
    """The lock stays taken although the process that ran the job has ended."""
    monkeypatch.setenv("RAFTLOCK_SOCKET", agent.socket)
    assert [outputs(script(CRON)) for _ in range(2)] == [("ran\n", ""), ("skipped\n", "")]


# Work that runs after the call has returned. Each job calls step() twice, and each way of using a job
# returns the results of those steps.


def plain(step):
    return [step(), step()]


async def coroutine(step):
    first = step()
    await asyncio.sleep(0)
    return [first, step()]


def generator(step):
    yield step()
    yield step()


async def async_generator(step):
    yield step()
    await asyncio.sleep(0)
    yield step()


class Awaitable:
    def __init__(self, step):
        self.step = step

    def __await__(self):
        return coroutine(self.step).__await__()


def task(step):
    return asyncio.ensure_future(coroutine(step))


def future(step):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(plain, step)


async def coroutine_of_generator(step):
    return generator(step)


async def coroutine_of_coroutine(step):
    return coroutine(step)


WORK = [
    plain, coroutine, generator, async_generator, Awaitable, task, future,
    coroutine_of_generator, coroutine_of_coroutine,
]  # fmt: skip


def decorated(job):
    return functools.wraps(job)(lambda step: job(step))


def method(job):
    return type("Jobs", (), {"run": functools.wraps(job, updated=())(lambda _, step: job(step))})().run


def callable_object(job):
    return type("Job", (), {"__call__": staticmethod(job)})()


def anonymous(job):
    return lambda step: job(step)


def bare(job):
    return job


def use(job, step):
    async def main():
        result = job(step)
        while inspect.isawaitable(result):
            result = await result
        if isinstance(result, Future):
            return result.result()
        return [item async for item in result] if hasattr(result, "__aiter__") else list(result)

    return asyncio.run(main())


@pytest.fixture
def name(request):
    return f"job/{request.node.name}"


@pytest.mark.parametrize("wrap", [bare, decorated, functools.partial, method, callable_object, anonymous])
@pytest.mark.parametrize("work", WORK)
def test_the_lock_is_held_while_the_work_runs(agent, client, name, wrap, work):
    job = raftlock.scheduled(always(name), at_least=0, at_most=60, socket=agent.socket)(wrap(work))
    assert use(job, lambda: client.get(name).held) == [True, True]
    assert not client.get(name).held


def test_a_future_keeps_the_lock_until_it_is_done(agent, client, name):
    pending = Future()
    assert (
        raftlock.scheduled(always(name), at_least=0, at_most=60, socket=agent.socket)(lambda: pending)()
        is pending
    )
    gc.collect()
    assert client.get(name).held
    pending.set_result(1)
    assert not client.get(name).held


@pytest.mark.parametrize("wrap", [bare, decorated, functools.partial, method, callable_object])
def test_a_skipped_job_can_be_awaited_or_iterated(agent, client, name, wrap):
    def call(work):
        return raftlock.scheduled(always(name), at_least=0, at_most=60, socket=agent.socket)(wrap(work))(
            pytest.fail
        )

    async def main():
        return await call(coroutine), [item async for item in call(async_generator)]

    with client.lock(name, timeout=30):
        assert call(plain) is raftlock.SKIPPED
        assert asyncio.run(call(coroutine)) is raftlock.SKIPPED
        assert asyncio.run(main()) == (raftlock.SKIPPED, [])
        skipped = call(generator)
    assert (skipped, list(skipped)) == (raftlock.SKIPPED, [])
    assert type(pickle.loads(pickle.dumps(skipped))) is str


def test_a_decorator_may_run_the_coroutine_itself(agent, client, name):
    blocking = functools.wraps(coroutine)(lambda step: asyncio.run(coroutine(step)))
    job = raftlock.scheduled(always(name), at_least=300, at_most=60, socket=agent.socket)(blocking)
    assert job(lambda: client.get(name).held) == [True, True]
    assert job(pytest.fail) == raftlock.SKIPPED


@pytest.mark.parametrize("release_on_error", [False, True])
@pytest.mark.parametrize("work", WORK)
def test_a_retry_after_an_error(agent, client, name, work, release_on_error):
    job = raftlock.scheduled(
        always(name), at_least=300, at_most=60, socket=agent.socket, release_on_error=release_on_error
    )(work)
    with pytest.raises(ZeroDivisionError):
        use(job, lambda: 1 / 0)
    if release_on_error:
        assert use(job, lambda: 1) == [1, 1]
    assert client.get(name).kept > 0


@pytest.fixture
def lose(monkeypatch):
    """A function that makes the job lose its lock."""
    locks, init = [], _scheduled._Run.__init__

    def note(run, client, held, *more):
        locks.append(held)
        init(run, client, held, *more)

    def lose():
        locks[-1]._session.start_close()
        assert locks[-1].lost.wait(30)

    monkeypatch.setattr(_scheduled._Run, "__init__", note)
    return lose


@pytest.mark.parametrize("work", [generator, async_generator])
def test_a_generator_stops_when_its_lock_is_lost(agent, name, lose, work):
    steps = []
    with pytest.raises(raftlock.LostError):
        use(
            raftlock.scheduled(always(name), at_least=0, at_most=60, socket=agent.socket)(work),
            lambda: steps.append(lose()),
        )
    assert len(steps) == 1


@pytest.mark.parametrize("wrap", [bare, decorated])
def test_a_coroutine_is_cancelled_when_its_lock_is_lost(agent, name, lose, wrap):
    async def work(step):
        step()
        await asyncio.sleep(30)
        pytest.fail("it went on")

    with pytest.raises(raftlock.LostError):
        use(raftlock.scheduled(always(name), at_least=0, at_most=60, socket=agent.socket)(wrap(work)), lose)


def test_a_coroutine_does_not_begin_after_its_lock_is_lost(agent, name, lose):
    work = raftlock.scheduled(always(name), at_least=0, at_most=60, socket=agent.socket)(
        decorated(coroutine)
    )(pytest.fail)
    lose()
    with pytest.raises(raftlock.LostError):
        asyncio.run(work)


def test_send_throw_and_return_pass_through_a_generator(agent, name):
    @raftlock.scheduled(always(name), at_least=0, at_most=60, socket=agent.socket)
    def job():
        try:
            yield (yield)
        except KeyError:
            return "caught"

    steps = job()
    next(steps)
    assert steps.send(7) == 7
    with pytest.raises(StopIteration, match="caught"):
        steps.throw(KeyError())


@pytest.mark.parametrize("begun", [False, True])
def test_a_generator_that_is_dropped_releases_the_lock(agent, client, name, begun):
    steps = raftlock.scheduled(always(name), at_least=0, at_most=60, socket=agent.socket)(generator)(int)
    if begun:
        next(steps)
    assert client.get(name).held
    del steps
    eventually(lambda: not client.get(name).held)


@pytest.mark.parametrize(
    "work", [contextlib.contextmanager(generator), contextlib.asynccontextmanager(async_generator)]
)
def test_a_context_manager_is_refused(agent, client, name, work):
    with pytest.raises(TypeError, match="context manager"):
        raftlock.scheduled(always(name), at_least=300, at_most=60, socket=agent.socket)(work)(pytest.fail)
    assert not client.get(name).held
