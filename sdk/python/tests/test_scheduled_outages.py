"""A scheduled job whose call ends while its agent is away."""

import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from conftest import Agent, eventually

import raftlock
from raftlock._clock import SECOND
from raftlock._session import Session, running_sessions


@pytest.fixture(autouse=True)
def short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give up on a release, and on a close, after 50 ms."""
    monkeypatch.setattr("raftlock._lock.GRACE", 0.05)
    monkeypatch.setitem(raftlock.Client.close.__kwdefaults__, "timeout", 0.05)


def sessions_at(socket: str | Path) -> list[Session]:
    return [session for session in running_sessions() if str(socket) in session._where]


def test_the_locks_are_released_when_the_agent_is_back(own_agent: Agent) -> None:
    def begin(name: str, **options: Any) -> Any:
        @raftlock.scheduled(name, at_most=3600, socket=own_agent.socket, **options)
        def job() -> Iterator[None]:
            yield

        next(running := job())
        return running

    jobs = [begin("free", at_least=0), begin("kept", at_least=600)]
    failing = begin("failed", at_least=600, release_on_error=True)
    own_agent.stop(signal.SIGKILL)
    assert [list(job) for job in jobs] == [[], []]
    with pytest.raises(KeyError):
        failing.throw(KeyError())
    own_agent.start()
    eventually(lambda: not sessions_at(own_agent.socket))
    with raftlock.Client(own_agent.socket) as client:
        assert [(lock.name, 0 < lock.kept <= 600) for lock in client.locks()] == [("kept", True)]


def test_a_try_that_was_granted_too_late_is_undone(own_agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    def time_out(_: raftlock.Lock) -> None:
        own_agent.stop(signal.SIGKILL)
        raise raftlock.WaitTimeout

    with monkeypatch.context() as patch:
        patch.setattr(raftlock.Lock, "_obtained", time_out)
        with pytest.raises(raftlock.WaitTimeout):
            raftlock.scheduled(lambda: "job", at_least=600, at_most=3600, socket=own_agent.socket)(
                pytest.fail
            )()
    own_agent.start()
    eventually(lambda: not sessions_at(own_agent.socket))
    with raftlock.Client(own_agent.socket) as client:
        assert not client.get("job").held


def test_daemon_threads_try_for_one_ttl(own_agent: Agent) -> None:
    raftlock.scheduled(lambda _: "job", at_least=0, at_most=3600, socket=own_agent.socket)(own_agent.stop)(
        signal.SIGKILL
    )
    (session,) = sessions_at(own_agent.socket)
    assert all(thread.daemon for thread in session._threads)

    def ended_an_hour_later() -> bool:
        later = session.core.clock() + 3600 * SECOND
        session.core.clock = lambda: later
        session._watcher.set()
        return not any(thread.is_alive() for thread in session._threads)

    eventually(ended_an_hour_later)


def test_a_call_that_never_reached_an_agent_leaves_no_threads(tmp_path: Path) -> None:
    with pytest.raises(raftlock.WaitTimeout):
        raftlock.scheduled(lambda: "job", at_least=0, at_most=60, timeout=0, socket=tmp_path / "none")(
            pytest.fail
        )()
    assert not sessions_at(tmp_path)
