"""An exception such as KeyboardInterrupt in the middle of a call leaves no lock held."""

import gc
import sys
import threading
from pathlib import Path

import pytest
from fake import SECOND, TTL, holders_share, story
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider

import raftlock
from raftlock import _aio, _aio_lock, _trace
from raftlock._terms import Terms

SOURCES = str(Path(raftlock.__file__).parent)
# The files that run in the caller's thread. Answers of the agent are handled in another thread.
OURS = {
    f"{SOURCES}/{name}.py"
    for name in ("_aio", "_aio_lock", "_client", "_lock", "_session", "_several", "_trace")
}
OURS |= {
    f"{SOURCES}/_core/{name}.py" for name in ("converting", "core", "holds", "locking", "requests", "stream")
}
OURS.add(threading.__file__)  # an interrupted Event.set can leave the event's own lock taken


class InterruptAt:
    """Raise KeyboardInterrupt at the nth step of the SDK that a block takes.

    A step is where the interpreter runs signal handlers: a function begins, or a call of C is over.
    """

    def __init__(self, session, n):
        self.session, self.left, self.wait = session, n, session.wait

    def step(self, frame, event, function):
        if frame.f_code.co_filename not in OURS or frame.f_code.co_name == "_abandon":
            return
        if event == "c_return" and function.__name__ == "__enter__":
            return  # a with statement reports this call, but runs no handler after it
        if event in ("call", "c_return"):
            self.left -= 1
            if self.left == 0:
                sys.setprofile(None)
                raise KeyboardInterrupt

    def waiting(self, event, timeout):
        sys.setprofile(None)
        try:
            return self.wait(event, timeout)
        finally:
            sys.setprofile(self.step if self.left > 0 else None)

    def __enter__(self):
        gc.disable()  # it could close a generator of an earlier round, where an interrupt is swallowed
        self.session.wait = self.waiting
        sys.setprofile(self.step)

    def __exit__(self, *_):
        sys.setprofile(None)
        self.session.wait = self.wait
        gc.enable()


def nothing_stays(c):
    c.world.run(1)
    assert c.agent.leftovers() == []
    assert c.core.requests.holds == {}
    assert c.core.requests.unanswered == {}
    assert c.core.requests.give_backs == {}
    assert c.core.requests.acks.above == []


def in_a_task(c, monkeypatch):
    """Return a function that runs a coroutine without an event loop, in one step."""

    async def wait(event, timeout):
        return c.session.wait(event, timeout)

    async def name_holder(_, *args):
        return c._name_holder(*args)

    monkeypatch.setattr(_aio_lock, "_wait", wait)
    monkeypatch.setattr(_aio.AsyncClient, "_name_holder", name_holder)
    monkeypatch.setattr(_aio.asyncio, "current_task", threading.current_thread)

    def run(coroutine):
        try:
            coroutine.send(None)
        except StopIteration as end:
            return end.value
        raise AssertionError("it waits for a loop")

    return run


def lock_in_a_task(c, monkeypatch):
    """Return a function that does the same as c.lock, with the code for asyncio."""
    run = in_a_task(c, monkeypatch)
    aio = raftlock.AsyncClient("/nowhere.sock")
    aio._client = c
    return lambda name, timeout=None: (
        run(aio._acquire(name, False, None, timeout, 0, None, Terms(), False))._lock
    )


def release_of(held, kind, c, monkeypatch):
    """Return held.release, or a function that does the same with the code for asyncio."""
    if kind == "thread":
        return held.release
    run, held = in_a_task(c, monkeypatch), raftlock.AsyncLock(held)
    return lambda: run(held.release())


@pytest.mark.parametrize("contended", [False, True])
@pytest.mark.parametrize("kind", ["thread", "task"])
def test_lock_interrupted_at_every_step(monkeypatch, kind, contended):
    for n in range(1, 1000):
        with story() as c:
            if contended:
                c.agent.stranger_takes("a")
            lock = c.lock if kind == "thread" else lock_in_a_task(c, monkeypatch)
            try:
                with InterruptAt(c.session, n):
                    lock("a", timeout=1)
            except KeyboardInterrupt:
                nothing_stays(c)
                if contended:
                    c.agent.stranger_leaves("a")
                c.lock("a").release()
                continue
            except raftlock.WaitTimeout:
                pass
            assert n > 25, "nothing was interrupted"
            return
    raise AssertionError("it did not come to its end")


@pytest.mark.parametrize("kind", ["thread", "task"])
def test_release_interrupted_at_every_step(monkeypatch, kind):
    """Either the release continues, or the caller still has a valid handle and can release it."""
    for n in range(1, 1000):
        with story() as c:
            held = c.lock("a")
            release = release_of(held, kind, c, monkeypatch)
            try:
                with InterruptAt(c.session, n):
                    release()
            except KeyboardInterrupt:
                if held.valid():
                    assert n <= 3  # the call had hardly begun
                    held.release()
                nothing_stays(c)
                assert not held.valid()
                continue
            assert n > 10, "nothing was interrupted"
            return
    raise AssertionError("it did not come to its end")


def interrupted(prepare, call, at_least=10):
    """Interrupt a call at every step, each time with a new client, which is yielded afterwards."""
    for n in range(1, 1000):
        with story() as c:
            prepared = prepare(c)
            try:
                with InterruptAt(c.session, n):
                    call(c, prepared)
            except KeyboardInterrupt:
                yield c, prepared
                continue
            except raftlock.RaftLockError:
                pass  # the call's own outcome
            assert n > at_least, "nothing was interrupted"
            return
    raise AssertionError("it did not come to its end")


@pytest.mark.parametrize("ttl", [5, 60])
def test_renew_interrupted_at_every_step(ttl):
    """The lock stays held, and its TTL can be changed again."""
    for c, held in interrupted(lambda c: c.lock("a"), lambda _, held: held.renew(ttl=ttl)):
        held.renew(ttl=20)
        c.world.run(60)
        assert held.valid()
        assert c.core.ttls.current == 20 * SECOND
        held.release()
        nothing_stays(c)


def test_change_interrupted_at_every_step():
    """The lock stays held, and can be changed again."""
    for c, held in interrupted(lambda c: c.lock("a"), lambda _, held: held.downgrade()):
        held.upgrade()
        assert held.valid()
        assert not held.shared
        held.release()
        nothing_stays(c)


@pytest.mark.parametrize("kind", ["thread", "task"])
def test_lock_all_interrupted_at_every_step(monkeypatch, kind):
    def prepare(c):
        c.agent.stranger_takes("b")
        c.world.after(1, lambda: c.agent.stranger_leaves("b"))
        if kind == "thread":
            return c.lock_all
        run, aio = in_a_task(c, monkeypatch), raftlock.AsyncClient("/nowhere.sock")
        aio._client = c
        return lambda names: run(aio._acquire_all(names, None, None, 0, None, Terms()))

    for c, _ in interrupted(prepare, lambda _, lock_all: lock_all(["a", "b"]), at_least=100):
        nothing_stays(c)


@pytest.mark.parametrize("end", ["release", "block"])
def test_release_of_several_interrupted_at_every_step(end):
    def leave(_, locks):
        locks.release() if end == "release" else locks.__exit__(None, None, None)

    hardly_begun = 0
    for c, locks in interrupted(lambda c: c.lock_all(["a", "b"]), leave):
        if locks.valid():
            hardly_begun += 1
            locks.release()
        nothing_stays(c)
    assert hardly_begun <= 4


def test_lock_without_a_leader_interrupted_at_every_step():
    def lose_leader(c):
        c.agent.deaf = True
        c.agent.say(reach={"reason": "REASON_NO_LEADER"})
        c.world.settle()

    for c, _ in interrupted(lose_leader, lambda c, _: c.lock("a", timeout=0), at_least=25):
        c.agent.deaf = False
        c.agent.break_stream()
        nothing_stays(c)


@pytest.mark.parametrize("look", ["valid", "left", "release"])
def test_loss_noticed_by_an_interrupted_call(look):
    """If Ctrl-C interrupts the call that notices an expired lock, the lock is still lost and given back."""

    def expire(c):
        held = c.lock("a")
        c.world.jump(holders_share(TTL))
        return held

    for c, held in interrupted(expire, lambda _, held: getattr(held, look)()):
        assert not held.valid()
        nothing_stays(c)


def test_close_interrupted_at_every_step():
    """If Ctrl-C interrupts close(), calling it again ends the sessions."""

    def use(c):
        c.agent.stranger_takes("b")
        c.ask("b")
        return c.lock("a")

    for c, held in interrupted(use, lambda c, _: c.close()):
        c.close()
        assert not held.valid()
        assert c.agent.ended


class Broken(SpanProcessor):
    def __init__(self, at):
        self.at = at

    def on_start(self, span, parent_context=None):
        if self.at == "start":
            raise RuntimeError("the exporter is broken")

    def on_end(self, span):
        if self.at == "end":
            raise RuntimeError("the exporter is broken")


@pytest.mark.parametrize("kind", ["thread", "task"])
@pytest.mark.parametrize("at", ["start", "end"])
def test_a_broken_span_processor_keeps_no_lock(monkeypatch, at, kind):
    broken = TracerProvider(active_span_processor=Broken(at))  # add_span_processor would catch its errors
    with story() as c:
        held = c.lock("b")
        lock = c.lock if kind == "thread" else lock_in_a_task(c, monkeypatch)
        release = release_of(held, kind, c, monkeypatch)
        monkeypatch.setattr(_trace._otel, "get_tracer", broken.get_tracer)
        with pytest.raises(RuntimeError):
            lock("a")
        with pytest.raises(RuntimeError):
            release()
        nothing_stays(c)
