"""Which calls of elections and adapters release a lost lock, so that the next wait outlasts the outage.

These tests run on virtual time. tests/contract has real outages, and asyncio.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import pytest
import tooz
from fake import FakeClient, story, want_lost
from test_requeue import lose_in_an_outage

import raftlock
from raftlock import redis_lock, tooz_driver

Adapter = tuple[Any, Callable[[], bool]]  # a lock, and the method that says whether it is held


@pytest.fixture
def c() -> Iterator[FakeClient]:
    with story() as it:
        yield it


@pytest.fixture(params=["redis", "tooz"])
def adapter(request: pytest.FixtureRequest, c: FakeClient) -> Adapter:
    if request.param == "redis":
        lock = redis_lock.Lock(c, "a", thread_local=False)
        return lock, lock.owned
    lock = tooz_driver.Lock(SimpleNamespace(client=c), b"a")
    return lock, lock.is_still_owner


def fails_because_of(name: str) -> Any:
    return pytest.raises(raftlock.SessionEndedError, match=f"lock '{name}' was lost: release it before")


def test_a_campaign_after_a_lost_term(c: FakeClient) -> None:
    election = raftlock.Election(c, "a")
    first = election.campaign()
    lose_in_an_outage(c)
    second = election.campaign()
    want_lost(first)
    assert second.valid()


def test_a_campaign_releases_no_other_lock(c: FakeClient) -> None:
    election = raftlock.Election(c, "a")
    election.campaign()
    c.lock("outer")
    lose_in_an_outage(c)
    with fails_because_of("outer"):
        election.campaign()


@pytest.mark.parametrize("several", [False, True])
def test_valid_releases_nothing(c: FakeClient, several: bool) -> None:
    held = c.lock("a")
    lose_in_an_outage(c)
    assert not held.valid()
    with fails_because_of("a"):
        c.lock_all(["b"]) if several else c.lock("b")


def test_a_taker_that_knows_of_the_loss_gets_the_lock_again(c: FakeClient, adapter: Adapter) -> None:
    lock, owned = adapter
    assert lock.acquire()
    assert owned()
    lose_in_an_outage(c)
    assert not owned()
    assert lock.acquire()
    assert owned()


def test_a_later_release_still_reports_the_loss(c: FakeClient, adapter: Adapter) -> None:
    lock, owned = adapter
    lock.acquire()
    lose_in_an_outage(c)
    assert not owned()
    c.world.run(5)
    if isinstance(lock, tooz_driver.Lock):
        assert lock.release() is False
    else:
        with pytest.raises(redis_lock.LockNotOwnedError, match="its deadline passed"):
            lock.release()


def test_a_check_by_another_thread_releases_nothing(c: FakeClient, adapter: Adapter) -> None:
    lock, owned = adapter
    lock.acquire()
    lose_in_an_outage(c)
    with ThreadPoolExecutor() as pool:
        assert not pool.submit(owned).result()
    with fails_because_of("a"):
        c.lock("b")


def test_a_check_in_a_with_block_releases_nothing(c: FakeClient, adapter: Adapter) -> None:
    lock, owned = adapter
    lock.__enter__()  # in a real block, the error at its end would hide a failure of the test
    lose_in_an_outage(c)
    assert not owned()
    with fails_because_of("a"):
        c.lock("b")
    with pytest.raises((redis_lock.LockNotOwnedError, tooz.ToozError)):
        lock.__exit__(None, None, None)
