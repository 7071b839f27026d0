"""Which lock a scheduled job with arguments takes."""

import asyncio
import functools
import re
import uuid
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import pytest
from conftest import Agent

import raftlock

if TYPE_CHECKING:
    from decimal import Decimal

type Job = Callable[..., Any]


def wrapped(job: Job) -> Job:
    return functools.wraps(job)(hidden(job))


def hidden(job: Job) -> Job:
    return lambda *args, **kwargs: job(*args, **kwargs)


def sync(shop: str) -> str:
    return shop


def priced(price: Decimal) -> None: ...


async def sync_async(shop: str) -> str:
    return shop


class Shops:
    def one(self, shop: str) -> None: ...

    def all(self) -> None: ...

    def __call__(self, shop: str) -> None: ...


@pytest.fixture
def scheduled(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> Job:
    monkeypatch.setenv("RAFTLOCK_SOCKET", agent.socket)
    return functools.partial(raftlock.scheduled, at_least=60, at_most=60)


@pytest.mark.parametrize(
    "job",
    [
        sync, sync_async, priced, wrapped(sync), Shops.one, Shops().one, Shops(), staticmethod(sync),
        lambda shop="north": None, lambda *, shop: None, lambda shop, self: None,
        functools.partial(lambda day, shop: None, "monday"),
    ],
)  # fmt: skip
def test_a_job_with_parameters_needs_a_function(job: Job) -> None:
    with pytest.raises(TypeError, match="its name must be a function"):
        raftlock.scheduled("sync", at_least=60, at_most=60)(job)


@pytest.mark.parametrize(
    ("job", "args"),
    [
        (Shops.all, [Shops()]), (wrapped(Shops.all), [Shops()]), (hidden(Shops.all), [Shops()]),
        (Shops().all, []), (lambda cls: None, [Shops]), (hidden(lambda: None), []), (dict, []),
        (functools.partial(sync, "north"), []), (functools.partial(sync, shop="north"), []),
    ],
)  # fmt: skip
def test_other_jobs_need_none(scheduled: Job, job: Job, args: list[object]) -> None:
    once = scheduled(str(uuid.uuid4()))(job)
    assert [once(*args) == raftlock.SKIPPED for _ in range(2)] == [False, True]


@pytest.mark.parametrize("job", [sync, sync_async])
def test_the_cures_of_the_error_work(scheduled: Job, job: Job) -> None:
    with pytest.raises(TypeError, match="the same on every host") as err:
        scheduled(f"{{{uuid.uuid4()}}}")(job)
    [for_all] = (scheduled(eval(cure))(job) for cure in re.findall("`(.*?)`", str(err.value)))
    for_each = scheduled(lambda shop: f"{job.__name__}/{shop}")(job)

    def run(once: Job) -> list[str]:
        results = [once("north"), once(shop="south"), once("south")]
        return [asyncio.run(it) if job is sync_async else it for it in results]

    assert run(for_all) == ["north", raftlock.SKIPPED, raftlock.SKIPPED]
    assert run(for_each) == ["north", "south", raftlock.SKIPPED]


@pytest.mark.parametrize(
    "thing", [Shops(), [Shops()], Shops().one, sync, iter([]), "<connection object at 0x7F05786967B0; dsn>"]
)
def test_a_name_with_an_address_is_refused(scheduled: Job, thing: object) -> None:
    with pytest.raises(raftlock.InvalidError, match="an object's address"):
        scheduled(lambda it: f"sync/{it}/north")(pytest.fail)(thing)
    with pytest.raises(raftlock.InvalidError, match="an object's address"):
        scheduled(f"sync/{thing}")(dict)


@pytest.mark.parametrize("name", ["block at 0x7f05786967b0", f"<Wallet at 0x{'ab' * 20}>", "<Shop: north>"])
def test_other_names_are_no_addresses(scheduled: Job, name: str) -> None:
    assert scheduled(lambda shop: shop)(sync)(name) == name


@pytest.mark.parametrize("name", [None, "", 7])
def test_a_bad_name_from_the_function_runs_nothing(scheduled: Job, name: object) -> None:
    with pytest.raises((TypeError, raftlock.InvalidError), match="the name's function"):
        scheduled(lambda: name)(pytest.fail)()


@pytest.mark.parametrize(("job", "warns"), [(hidden(sync), True), (Shops.all, False)])
def test_hidden_arguments_are_not_skipped_in_silence(
    scheduled: Job, job: Job, warns: bool, caplog: pytest.LogCaptureFixture
) -> None:
    once = scheduled(str(uuid.uuid4()))(job)
    once("north")
    assert once("south") == raftlock.SKIPPED
    assert ("whatever its arguments" in caplog.text) == warns
