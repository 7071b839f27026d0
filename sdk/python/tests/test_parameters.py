"""A bad argument gets an error that names the parameter and the value, and changes nothing.

The calls are found by their signatures, so a new parameter is tested as soon as it exists.
"""

import asyncio
import inspect
import math
from datetime import timedelta
from pathlib import Path

import pytest
from fake import SECOND, story

import raftlock

TEXT = [b"x", Path("x"), 5, "\ud800"]
TIME = ["5s", b"5", [5], math.nan]
FLAG = ["no", [1]]
BAD = {
    "name": [*TEXT, None, "", "a\nb", "x" * 513],
    "names": ["ab", b"ab", 5, None, ["a", b"x"], ["a", ""]],
    "metadata": [5, "k=v", {"pid": 5}, {5: "pid"}, {"k": "x" * 5000}],
    "priority": ["3", 1.5, None, 1 << 31],
    "permits": ["3", 1.5, 0, 4097],
    "token": ["3", 1.5, None, -1, 1 << 64],
    "socket": [5, "a\0b"],
    "client": [None, "/run/raftlock.sock"],
    "timeout": TIME,
    "program_name": TEXT,
    "work": [None, "10.0.0.7:8080"],
    **dict.fromkeys(
        ["ttl", "wait", "expiring", "hold_at_least", "hold_at_most"], (*TIME, -1, math.inf, 10**400)
    ),
    **dict.fromkeys(["within", "grace", "seconds"], (*TIME, -1, None)),
    **dict.fromkeys(["owner", "request_id", "why", "value", "prefix", "pattern", "after"], TEXT),
    **dict.fromkeys(["shared", "reentrant", "stale", "people", "contested", "held", "lease_on_exit"], FLAG),
}
GOOD = {"name": "a", "names": ["a"], "owner": "me", "token": 1, "within": 1, "value": "", "metadata": {}}
CLASSES = ["Client", "Lock", "Locks", "Election", "AsyncClient", "AsyncLock", "AsyncLocks", "AsyncElection"]


def parameters(function):
    return {name: it for name, it in inspect.signature(function).parameters.items() if name != "self"}


def calls():
    for kind in CLASSES:
        for name, function in inspect.getmembers(getattr(raftlock, kind), inspect.isfunction):
            public = not name.startswith("_") or (name == "__init__" and not kind.endswith("Lock"))
            if public and parameters(function):
                yield kind, name


def finish(result):
    """Run a call that begins only when it is awaited or iterated over."""

    async def run():
        await (anext(result) if inspect.isasyncgen(result) else result)

    if inspect.isgenerator(result):
        next(result)
    elif inspect.isawaitable(result) or inspect.isasyncgen(result):
        asyncio.run(run())


def shows(text, bad):
    """Whether an error's text shows the value, or the part of it that is wrong, or its size."""
    parts = [bad, *bad, *getattr(bad, "values", tuple)()] if isinstance(bad, list | dict) else [bad]
    return any(repr(part)[:20].lower() in text.lower() for part in parts) or "got 5001" in text


@pytest.mark.parametrize(("kind", "method"), list(calls()))
def test_bad_arguments(kind, method):
    with story() as c:
        aio = raftlock.AsyncClient("/nowhere.sock")
        aio._client, locks, election = c, c.lock_all(["held"]), raftlock.Election(c, "led")
        term, async_election = election.campaign(), raftlock.AsyncElection(aio, "led")
        async_election._term, async_lock = raftlock.AsyncLock(term), raftlock.AsyncLock(locks[0])
        objects = [
            c,
            locks[0],
            locks,
            election,
            aio,
            async_lock,
            raftlock.AsyncLocks([async_lock]),
            async_election,
        ]
        call = (
            getattr(raftlock, kind) if method == "__init__" else getattr(objects[CLASSES.index(kind)], method)
        )
        good = {**GOOD, "seconds": 1, "work": print, "client": aio if kind.startswith("Async") else c}
        required = {name: good[name] for name, it in parameters(call).items() if it.default is it.empty}
        if "token" in parameters(call):
            required["token"] = good["token"]
        sent = c.agent.sent()
        for name in parameters(call).keys() - {"_clock"}:
            for bad in BAD[name]:
                with pytest.raises((TypeError, raftlock.InvalidError), match=name) as err:
                    finish(call(**{**required, name: bad}))
                assert shows(str(err.value), bad) or (bad == 10**400 and "inf" in str(err.value))
        c.world.settle()
        assert (c.agent.sent(), locks.valid(), term.valid()) == (sent, True, True)


def test_an_election_refuses_the_other_kind_of_client():
    with pytest.raises(TypeError, match="AsyncElection takes"):
        raftlock.Election(raftlock.AsyncClient("/nowhere.sock"), "e")
    with pytest.raises(TypeError, match="Election takes a Client"):
        raftlock.AsyncElection(raftlock.Client("/nowhere.sock"), "e")


def test_every_time_can_be_a_timedelta(agent):
    half, minute = timedelta(seconds=30), timedelta(minutes=1)
    with raftlock.Client(agent.socket, ttl=half) as client:
        held = client.lock("times/a", timeout=half, hold_at_most=minute)
        assert client.get("times/a", timeout=half).ttl == 30
        held.renew(ttl=minute, timeout=half)
        assert [it.ttl for it in client.locks(prefix="times/", expiring=2 * minute, timeout=half)] == [60]
        assert next(client.watch(prefix="times/", timeout=half)).what == "taken"
        held.release(timeout=half)
        client.lock_all(["times/a", "times/b"], ttl=minute, timeout=half).release(timeout=half)
        plain = client.acquire("times/a", ttl=half, wait=half, timeout=half)
        assert plain.ttl == 30
        assert client.renew("times/a", token=plain.token, ttl=minute, timeout=half).ttl == 60
        client.release("times/a", token=plain.token, timeout=half)
        election = raftlock.Election(client, "times/e", ttl=half)
        election.campaign("me", timeout=half)
        assert next(election.observe(timeout=half)).value == "me"
        election.resign(timeout=half)
        client.close(timeout=half)


def test_a_timedelta_of_minus_one_second_has_passed():
    """Only the number -1 means no limit."""
    with story() as c:
        c.agent.stranger_takes("a")
        start = c.world.now
        with pytest.raises(raftlock.WaitTimeout):
            c.lock("a", timeout=timedelta(seconds=-1))
        assert c.world.now - start < SECOND
