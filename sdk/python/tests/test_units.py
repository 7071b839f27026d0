"""A time that cannot have been meant gets one warning, and is used as given."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from conftest import Agent
from fake import FakeClient, story

import raftlock


@pytest.fixture(autouse=True)
def first_use(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftlock._units._warned", {})


@pytest.mark.parametrize(
    ("option", "use"),
    [
        ("hold_at_least", lambda c, **time: c.lock("a", **time).discard()),
        ("hold_at_most", lambda c, **time: c.lock_all(["a"], **time).release()),
        ("hold_at_most", lambda c, **time: raftlock.Election(c, "a", **time)),
        ("grace", lambda c, **time: FakeClient(**time)),
        ("grace", lambda c, **time: raftlock.AsyncClient(c._socket, **time)),
        ("at_least", lambda c, **time: raftlock.scheduled("a", at_most=60, **time)),
        ("at_most", lambda c, **time: raftlock.scheduled("a", at_least=0, **time)),
    ],
)
def test_one_warning(option: str, use: Callable[..., Any], caplog: pytest.LogCaptureFixture) -> None:
    with story() as c:
        for time in 0.001, 300_000, timedelta(microseconds=300), 0.0004:
            use(c, **{option: time})
    said = [line for line in caplog.messages if "unit" in line]
    assert said == [f"{option} is only 0.0003 s. Its unit is seconds: 5 minutes are 300"]


def test_the_runs_of_a_job_do_not_repeat_it(agent: Agent, caplog: pytest.LogCaptureFixture) -> None:
    assert (
        raftlock.scheduled("units/job", at_least=0.0003, at_most=60, socket=agent.socket)(lambda: "ran")()
        == "ran"
    )
    assert caplog.text.count("Its unit is seconds") == 1
