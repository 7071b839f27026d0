"""The driver for tooz. It does what tooz's own tests expect of the locks of every driver."""

import threading
from datetime import timedelta

import pytest
import tooz
from conftest import eventually, outputs, script
from tooz import coordination

import raftlock
from raftlock import tooz_driver


@pytest.fixture
def coordinator(agent):
    it = coordination.get_coordinator(f"raftlock://{agent.socket}?ttl=20", b"one")
    it.start()
    yield it
    it.stop()


@pytest.fixture
def another(agent):
    it = coordination.get_coordinator(f"raftlock://{agent.socket}", b"two")
    it.start()
    yield it
    it.stop()


def test_lock(coordinator, client):
    lock = coordinator.get_lock(b"tooz/a")
    assert (lock.acquired, lock.is_still_owner()) == (False, False)
    assert lock.acquire()
    assert (lock.acquired, lock.is_still_owner()) == (True, True)
    assert client.get("tooz/a").ttl == 20
    assert client.get("tooz/a").holder.token == lock.fencing_token
    assert lock.release()
    assert not lock.release()
    with pytest.raises(tooz.ToozError):
        _ = lock.fencing_token
    with lock as entered:
        assert entered is lock
        assert lock.acquired
    assert not lock.acquired


@pytest.mark.parametrize("same", [True, False], ids=["one coordinator", "two coordinators"])
@pytest.mark.usefixtures("patient")
def test_two_locks_with_one_name(coordinator, another, same):
    one = coordinator.get_lock(b"tooz/b")
    two = (coordinator if same else another).get_lock(b"tooz/b")
    assert one.acquire()
    assert not two.acquire(blocking=False)
    assert not two.acquire(blocking=0.1)
    assert not two.acquire(timeout=0.1)
    with pytest.raises(coordination.LockAcquireFailed), two(blocking=False):
        pass
    assert not two.release()
    assert one.release()
    assert not two.release()
    assert two.acquire(blocking=False)
    assert two.release()


def test_shared(coordinator, another):
    one, two = coordinator.get_lock(b"tooz/s"), another.get_lock(b"tooz/s")
    assert one.acquire(shared=True)
    assert one.acquire(shared=True)
    assert two.acquire(shared=True)
    assert two.release()
    assert not two.acquire(blocking=False)
    assert one.release()
    assert one.acquired
    assert one.release()
    assert not one.release()
    assert two.acquire(blocking=False)
    assert not one.acquire(shared=True, blocking=False)
    assert two.release()
    with one(shared=True), two(shared=True):
        pass


def test_threads_wait_for_one_lock(coordinator, client):
    lock = coordinator.get_lock(b"tooz/t")
    said = []
    thread = threading.Thread(target=lambda: said.extend([lock.acquire(), lock.release()]))
    with lock:
        thread.start()
        eventually(lambda: client.get("tooz/t").waiters == 1)
    thread.join(30)
    assert said == [True, True]


def test_a_lock_ends_with_its_coordinator(agent, coordinator):
    it = coordination.get_coordinator(f"raftlock://{agent.socket}", b"three")
    with pytest.raises(tooz.ToozError):
        it.stop()
    it.start()
    lock = it.get_lock(b"tooz/end")
    assert lock.acquire()
    it.stop()
    assert coordinator.get_lock(b"tooz/end").acquire(blocking=False)
    assert not lock.acquired
    assert not lock.release()
    it.start()
    assert not lock.acquire(blocking=False)
    it.stop()


def test_start_says_that_there_is_no_agent(tmp_path, monkeypatch):
    monkeypatch.setattr(tooz_driver, "_AGENT_TIMEOUT", 0.1)
    for url in (f"raftlock://{tmp_path}/none.sock", "raftlock://localhost:1"):
        it = coordination.get_coordinator(url, b"one")
        with pytest.raises(coordination.ToozConnectionError):
            it.start()


def test_errors_are_those_of_tooz(agent, coordinator):
    with pytest.raises(tooz.ToozError) as err:
        coordinator.get_lock(b"x" * 600).acquire()
    assert isinstance(err.value.cause, raftlock.InvalidError)
    with pytest.raises(tooz.ToozError):
        coordination.get_coordinator(f"raftlock://{agent.socket}?ttl=0.1", b"one")


@pytest.mark.parametrize("wait", ["0.01", "10ms", "0", 0, -1, timedelta(milliseconds=10)])
@pytest.mark.usefixtures("patient")
def test_ways_to_give_a_wait(coordinator, wait):
    with coordinator.get_lock(b"tooz/wait")(blocking=wait):
        other = coordinator.get_lock("tooz/wait")
        assert not other.acquire(blocking=wait)
        assert not other.acquire(timeout=wait)


@pytest.mark.parametrize(("ttl", "seconds"), [("30", 30), ("30s", 30), ("1m30s", 90), ("7500ms", 7.5)])
def test_ways_to_give_a_ttl(agent, client, ttl, seconds):
    it = coordination.get_coordinator(f"raftlock://{agent.socket}?ttl={ttl}", b"one")
    it.start()
    with it.get_lock(b"tooz/ttl"):
        assert client.get("tooz/ttl").ttl == seconds
    it.stop()


@pytest.mark.usefixtures("patient")
def test_a_time_in_blocking_replaces_the_timeout(coordinator):
    with coordinator.get_lock(b"tooz/both"):
        assert not coordinator.get_lock(b"tooz/both").acquire(blocking=0.01, timeout=3600)


def test_options_of_other_drivers(agent, client):
    url = f"raftlock://{agent.socket}"
    it = coordination.get_coordinator(f"{url}?timeout=5&membership_timeout=5", b"one", lock_timeout=40)
    it.start()
    with it.get_lock(b"tooz/options"):
        assert client.get("tooz/options").ttl == 40
    it.stop()
    with pytest.raises(tooz.ToozError, match="no option 'namespace'"):
        coordination.get_coordinator(f"{url}?namespace=shop", b"one")


def test_errors_name_the_parameter_and_the_value(agent, coordinator):
    with pytest.raises(tooz.ToozError, match=r"ttl .*'30 days'"):
        coordination.get_coordinator(f"raftlock://{agent.socket}?ttl=30+days", b"one")
    with pytest.raises(tooz.ToozError, match=r"blocking .*'yes'"):
        coordinator.get_lock(b"tooz/bad").acquire(blocking="yes")
    with pytest.raises(TypeError, match=r"name .*7"):
        coordinator.get_lock(7)


def test_nesting_does_not_wait_for_ever(coordinator):
    with coordinator.get_lock(b"tooz/nested") as lock:
        with pytest.raises(coordination.LockAcquireFailed, match="not reentrant"), lock:
            pass
        assert lock.acquired
    with lock(shared=True), lock(shared=True):
        assert lock.acquired


def test_break_needs_a_policy(coordinator):
    with coordinator.get_lock(b"tooz/denied") as lock:
        with pytest.raises(tooz.ToozError, match="policy"):
            lock.break_()
        assert lock.acquired


def test_break(tmp_path, monkeypatch, request):
    policy = tmp_path / "policy.yaml"
    policy.write_text("rules:\n- who: anyone\n  may: [take, read, force-release]\n")
    policy.chmod(0o644)
    monkeypatch.setenv("RAFTLOCK_POLICY_FILE", str(policy))
    agent = request.getfixturevalue("own_agent")
    it = coordination.get_coordinator(f"raftlock://{agent.socket}?ttl=4", b"one")
    it.start()
    one, two = it.get_lock(b"tooz/break"), it.get_lock(b"tooz/break")
    assert not two.break_()
    with pytest.raises(tooz.ToozError, match="was lost"), one:  # noqa: PT012
        assert two.break_()
        assert not one.acquired
        assert two.acquire(blocking=False)
    assert two.acquired
    assert two.break_()
    assert not two.release()
    assert one.acquire(blocking=False)
    it.stop()


def test_what_it_does_not_offer(coordinator):
    for call in (
        lambda: coordinator.create_group(b"g"),
        lambda: coordinator.join_group(b"g"),
        lambda: coordinator.get_leader(b"g"),
        lambda: coordinator.watch_join_group(b"g", print),
        lambda: coordinator.watch_leave_group(b"g", print),
        lambda: coordinator.watch_elected_as_leader(b"g", print),
        coordinator.run_watchers,
        coordinator.run_elect_coordinator,
    ):
        with pytest.raises(tooz.NotImplemented):
            call()
    assert not coordinator.requires_beating


def test_the_package_imports_no_adapter():
    process = script("import sys, raftlock; print({'redis', 'tooz'} & set(sys.modules))")
    assert outputs(process) == ("set()\n", "")
