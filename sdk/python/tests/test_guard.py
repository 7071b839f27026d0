"""The guard: it remembers the highest token of a resource and refuses lower ones."""

import asyncio
import contextlib
import contextvars
import os
import sqlite3
import threading
from pathlib import Path

import pytest
from conftest import eventually, outputs, script

import raftlock
from raftlock import _slow_writes, _turns


@pytest.fixture(params=["memory", "file"])
def guard(request, tmp_path):
    it = (
        raftlock.Guard(":memory:")
        if request.param == "memory"
        else raftlock.Guard(str(tmp_path / "tokens.db"))
    )
    yield it
    it.close()


def test_lower_tokens_are_refused(guard):
    guard.check("a", 5)
    guard.check("a", 5)
    guard.check("b", 1)
    with pytest.raises(raftlock.StaleTokenError):
        guard.check("a", 4)
    guard.check("a", 6)
    with pytest.raises(raftlock.StaleTokenError):
        guard.check("a", 5)
    assert [guard.highest(r) for r in ("a", "b", "c")] == [6, 1, 0]


@pytest.mark.parametrize("token", [0, -1, 1 << 63])
def test_what_is_no_token_is_refused(guard, token):
    with pytest.raises(raftlock.InvalidError):
        guard.check("a", token)


def test_errors_name_the_parameter_and_the_value(guard):
    with pytest.raises(TypeError, match=r"token .*'7'"):
        guard.check("a", "7")
    with pytest.raises(TypeError, match=r"resource .*None"):
        guard.check(None, 7)
    with pytest.raises(TypeError, match=r"path .*None"):
        raftlock.Guard(None)


def test_each_use_of_a_block_checks_the_token(guard):
    block = guard.writing("a", 1)
    write = block(lambda: "written")
    with block:
        pass
    assert write() == "written"
    guard.check("a", 2)
    for use in (write, block.__enter__):
        with pytest.raises(raftlock.StaleTokenError):
            use()


def test_a_write_that_would_run_after_its_block_is_refused(guard):
    async def coroutine():
        pytest.fail("it ran")

    def generator():
        yield pytest.fail("it ran")

    for write in (coroutine, generator):
        with pytest.raises(TypeError, match="runs later"):
            guard.writing("a", 1)(write)()


def test_a_nested_block_does_not_wait_for_ever(guard):
    with guard.writing("a", 1), pytest.raises(RuntimeError, match="'a'"), guard.writing("a", 2):
        pass
    assert guard.highest("a") == 1


@pytest.mark.parametrize("twin", [False, True])
def test_tasks_of_one_loop_do_not_write_together(tmp_path, twin):
    async def write(guard, token):
        with guard.writing("a", token):
            await asyncio.sleep(0)

    async def main(one, two):
        return await asyncio.gather(write(one, 1), write(two, 2), return_exceptions=True)

    with raftlock.Guard(tmp_path / "tokens") as one, raftlock.Guard(tmp_path / "tokens") as two:
        first, second = asyncio.run(main(one, two if twin else one))
    assert (first, type(second)) == (None, RuntimeError)


def test_a_task_that_writes_in_a_loop_lets_another_in(guard):
    async def write(token, times):
        for _ in range(times):
            async with guard.writing("a", token):
                pass

    async def main():
        return await asyncio.gather(write(1, 2), write(2, 1), return_exceptions=True)

    busy, other = asyncio.run(main())
    assert (type(busy), other) == (raftlock.StaleTokenError, None)


def write_in_thread(guard, token, written):
    with contextlib.suppress(raftlock.StaleTokenError), guard.writing("a", token):
        written.append(token)


def write_in_task(guard, token, written):
    async def write():
        with contextlib.suppress(raftlock.StaleTokenError):
            async with guard.writing("a", token):
                written.append(token)

    asyncio.run(write())


@pytest.mark.parametrize("write", [write_in_thread, write_in_task])
def test_a_stale_holder_cannot_keep_a_higher_token_out(guard, write):
    written = []
    threads = [threading.Thread(target=write, args=(guard, token, written)) for token in (7, 7, 8, 7)]
    with guard.writing("a", 7):
        for thread in threads:
            thread.start()
        eventually(lambda: len(guard._state.turns.lines["a"].tokens) == 5)
    write_in_thread(guard, 7, written)
    for thread in threads:
        thread.join()
    assert written == [8]
    assert not guard._state.turns.lines


def test_tokens_that_wait_in_their_order_all_write(guard):
    async def write(token):
        async with guard.writing("a", token):
            await asyncio.sleep(0)

    async def main():
        await asyncio.gather(*map(write, [1, 2, 3, 4, 4]))

    asyncio.run(main())
    assert guard.highest("a") == 4


def test_a_higher_token_that_gives_up_refuses_nobody(guard):
    async def write(token):
        async with guard.writing("a", token):
            pass

    async def main():
        async with guard.writing("a", 7):
            higher, same = asyncio.create_task(write(8)), asyncio.create_task(write(7))
            await asyncio.sleep(0)
            higher.cancel()
            await asyncio.wait([higher])
        await same

    asyncio.run(main())
    assert guard.highest("a") == 7


STUBBORN_GREENLET = """
from gevent import monkey; monkey.patch_all()
import contextlib, gevent, raftlock

guard, written = raftlock.Guard(":memory:"), []

def write(token):
    while 8 not in written:
        with contextlib.suppress(raftlock.StaleTokenError), guard.writing("a", token):
            written.append(token)
            gevent.sleep(0)

gevent.joinall([gevent.spawn(write, 7), gevent.spawn(write, 8)], raise_error=True)
print(written)
"""


def test_a_stale_greenlet_that_ignores_its_errors_lets_a_higher_token_in():
    pytest.importorskip("gevent")
    assert outputs(script(STUBBORN_GREENLET)) == ("[7, 8]\n", "")


def test_a_thread_of_a_pool_waits_for_a_block_that_it_has_begun_for_other_work(guard):
    block = guard.writing("a", 1)
    contextvars.copy_context().run(block.__enter__)

    def end():
        eventually(lambda: guard._state.turns.ended._waiters)
        block.__exit__(None, None, None)

    thread = threading.Thread(target=end)
    thread.start()
    with guard.writing("a", 2):
        thread.join(30)
        assert not thread.is_alive()


def test_the_file_remembers(tmp_path):
    path = str(tmp_path / "tokens.db")
    process = script(
        "import os, raftlock, sys; raftlock.Guard(sys.argv[1]).check('a', 7); os.kill(os.getpid(), 9)", path
    )
    outputs(process)
    with raftlock.Guard(path) as guard, pytest.raises(raftlock.StaleTokenError):
        guard.check("a", 6)
    guard.close()  # safe to repeat


def test_a_power_failure_undoes_no_check(tmp_path):
    """Only with EXTRA (3), SQLite syncs the directory after it has deleted its journal."""
    with raftlock.Guard(str(tmp_path / "tokens")) as guard:
        guard.check("a", 7)
        assert guard._state.db.execute("PRAGMA synchronous").fetchone() == (3,)


def test_while_one_writes_nobody_else_comes_in():
    guard = raftlock.Guard(":memory:")
    written = []
    inside, go = threading.Event(), threading.Event()

    def old():
        with guard.writing("a", 1):
            inside.set()
            go.wait(30)
            written.append(1)

    def new():
        with guard.writing("a", 2):
            written.append(2)

    threads = [threading.Thread(target=old), threading.Thread(target=new)]
    threads[0].start()
    assert inside.wait(30)
    threads[1].start()
    with guard.writing("other", 1):  # another resource does not wait
        pass
    assert written == []
    go.set()
    for t in threads:
        t.join()
    assert written == [1, 2]
    with pytest.raises(raftlock.StaleTokenError), guard.writing("a", 1):
        written.append(1)
    assert written == [1, 2]
    assert guard._state.turns.writing == {}
    guard.close()


def test_guards_of_one_file_take_turns(tmp_path):
    """For example, each request can open the file anew."""
    path, written = str(tmp_path / "tokens.db"), []

    def new():
        with raftlock.Guard(path) as guard, guard.writing("a", 2):
            written.append(2)

    thread = threading.Thread(target=new)
    with raftlock.Guard(path) as outer, raftlock.Guard(path) as inner, outer.writing("a", 1):
        with inner.writing("a", 1):  # the same thread does not wait for itself
            pass
        thread.start()
        eventually(lambda: written or outer._state.turns.ended._waiters)
        written.append(1)
    thread.join()
    assert written == [1, 2]


@pytest.mark.parametrize("options", [{"autocommit": True}, {"autocommit": False}, {"isolation_level": None}])
def test_a_checked_write_is_stored_in_every_mode_of_the_connection(tmp_path: Path, options: dict) -> None:
    path = tmp_path / "app.db"
    with contextlib.closing(sqlite3.connect(path, **options)) as db, db:
        if db.autocommit is True:
            with pytest.raises(raftlock.InvalidError, match="BEGIN IMMEDIATE"):
                raftlock.Guard.check_within(db, "reports", 9)
            assert not db.in_transaction
            db.execute("BEGIN IMMEDIATE")
        raftlock.Guard.check_within(db, "reports", 2)
        db.execute("CREATE TABLE reports AS SELECT 'new'")
        if db.autocommit is True:
            db.execute("COMMIT")
    with contextlib.closing(sqlite3.connect(path)) as db:
        assert db.execute("SELECT * FROM reports").fetchall() == [("new",)]


@pytest.mark.parametrize("journal", ["delete", "wal"])
@pytest.mark.parametrize("options", [{}, {"autocommit": False}])
def test_a_check_in_a_transaction_waits_for_other_writers(
    tmp_path: Path, journal: str, options: dict
) -> None:
    with contextlib.closing(sqlite3.connect(tmp_path / "app.db", check_same_thread=False)) as other:
        other.execute(f"PRAGMA journal_mode = {journal}")
        with contextlib.closing(sqlite3.connect(tmp_path / "app.db", timeout=30, **options)) as db:
            for token in 7, 8:  # without the table, and with it
                raftlock.Guard.check_within(other, "reports", token)
                commit = threading.Timer(0.05, other.commit)
                commit.start()
                try:
                    with db:
                        raftlock.Guard.check_within(db, "reports", token)
                finally:
                    commit.join()
            assert db.execute("SELECT token FROM raftlock_tokens").fetchall() == [(8,)]


def test_the_tokens_of_an_attached_database_are_left_alone(tmp_path: Path) -> None:
    raftlock.Guard(tmp_path / "archive.db").close()
    with contextlib.closing(sqlite3.connect(tmp_path / "app.db")) as db:
        db.execute("ATTACH ? AS archive", [str(tmp_path / "archive.db")])
        raftlock.Guard.check_within(db, "reports", 8)
        assert db.execute("SELECT token FROM main.raftlock_tokens").fetchall() == [(8,)]


def test_check_and_write_are_one_step(tmp_path):
    path = str(tmp_path / "app.db")
    db = sqlite3.connect(path)
    db.execute("CREATE TABLE reports (day TEXT, text TEXT)")
    db.commit()
    with db:
        raftlock.Guard.check_within(db, "reports", 2)
        db.execute("INSERT INTO reports VALUES ('mon', 'new')")
    with pytest.raises(raftlock.StaleTokenError), db:  # noqa: PT012
        raftlock.Guard.check_within(db, "reports", 1)
        db.execute("INSERT INTO reports VALUES ('mon', 'late')")
    # If the transaction is rolled back, the guard forgets its token.
    with pytest.raises(ZeroDivisionError), db:  # noqa: PT012
        raftlock.Guard.check_within(db, "reports", 9)
        raise ZeroDivisionError
    with db:
        raftlock.Guard.check_within(db, "reports", 3)
    assert db.execute("SELECT text FROM reports").fetchall() == [("new",)]
    db.close()


FORK = """
import gc, os, signal, sys, threading, warnings, raftlock

warnings.simplefilter("ignore", DeprecationWarning)  # of forks beside threads
guard, memory = raftlock.Guard(sys.argv[1]), raftlock.Guard(":memory:")
memory.check("r", 5)
inside, go, stop = threading.Event(), threading.Event(), threading.Event()

def write():
    with guard.writing("r", 5):
        inside.set()
        go.wait()

def check():
    while not stop.is_set():
        guard.check("other", 1)

def child():
    signal.alarm(30)
    with guard.writing("child's", 6):
        guard.check("r", 6)
    guard.check("other", 1)
    assert guard.highest("r") >= 6
    for refused in (lambda: memory.check("r", 6), lambda: memory.highest("r")):
        try:
            refused()
        except raftlock.ForkedError:
            continue
        raise AssertionError("not refused")
    memory.close()
    gc.collect()

threads = [threading.Thread(target=write)] + [threading.Thread(target=check) for _ in range(2)]
for t in threads:
    t.start()
inside.wait()
statuses = []
with guard.writing("mine", 1):
    for _ in range(10):
        pid = os.fork()
        if pid == 0:
            break
        statuses.append(os.waitpid(pid, 0)[1])
if pid == 0:
    child()
    os._exit(0)
go.set()
stop.set()
for t in threads:
    t.join()
guard.check("r", 6)
with guard.writing("mine", 2), guard.writing("r", 7):
    pass
print(statuses.count(0), memory.highest("r"), guard.highest("r"))
guard.close()
memory.close()
"""


def test_a_forked_child_has_a_guard_of_its_own(tmp_path):
    """The process forks while other threads write and check."""
    process = script(FORK, str(tmp_path / "tokens.db"))
    assert outputs(process) == ("10 5 7\n", "")


@pytest.mark.parametrize("then", ["del guard", "exit()"])
def test_a_guard_in_memory_needs_no_close(then):
    assert outputs(script(f"import raftlock; guard = raftlock.Guard(':memory:'); {then}")) == ("", "")


def test_memory_is_no_default():
    with pytest.raises(TypeError, match="path"):
        raftlock.Guard()


WRITER = """
import os, sys, raftlock

with raftlock.Guard(sys.argv[1]).writing("a", 1):
    if os.fork() == 0:  # a child that outlives the writer must not keep its turn
        sys.stdin.read()
        os._exit(0)
    print(flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def writer(tmp_path):
    """Another process, which writes to "a" until it is killed."""
    process = script(WRITER, str(tmp_path / "tokens"))
    process.stdout.readline()
    yield process
    outputs(process)


def test_a_thread_waits_for_another_process(tmp_path, writer):
    def write():
        with guard.writing("a", 2):
            pass

    with raftlock.Guard(tmp_path / "tokens") as guard:
        thread = threading.Thread(target=write)
        thread.start()
        eventually(lambda: list(tmp_path.glob("*.next")))
        with guard.writing("b", 1):  # another resource does not wait
            assert guard.highest("a") == 1
        writer.kill()
        thread.join(30)
        assert guard.highest("a") == 2
    assert os.listdir(tmp_path) == ["tokens"]


def test_a_task_waits_for_another_process_while_its_loop_runs(tmp_path, writer):
    async def write(token):
        async with guard.writing("a", token):
            assert guard.highest("a") == token

    async def main():
        with pytest.raises(RuntimeError, match=r"another process .* async with"), guard.writing("a", 9):
            pass
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(write(9), 0.02)
        writes = asyncio.gather(write(2), write(3))
        await asyncio.sleep(0.02)
        assert guard.highest("a") == 1
        writer.kill()
        await writes

    with raftlock.Guard(tmp_path / "tokens") as guard:
        asyncio.run(main())
    assert os.listdir(tmp_path) == ["tokens"]


GREENLETS = """
from gevent import monkey; monkey.patch_all()
import sys, gevent, raftlock

guard = raftlock.Guard(sys.argv[1])

def write():
    with guard.writing("a", 2):
        gevent.sleep(0.01)

writes = [gevent.spawn(write) for _ in range(3)]
gevent.sleep(0.05)
print(guard.highest("a"), flush=True)
gevent.joinall(writes, raise_error=True)
print(guard.highest("a"))
guard.close()
"""


def test_a_greenlet_waits_for_another_process_while_others_run(tmp_path, writer):
    pytest.importorskip("gevent")
    process = script(GREENLETS, str(tmp_path / "tokens"))
    assert process.stdout.readline() == "1\n"
    writer.kill()
    assert outputs(process)[0] == "2\n"


def test_the_process_that_waits_writes_next(tmp_path):
    busy, waiting, again = (_turns.TurnFile(str(tmp_path / "tokens"), "a") for _ in range(3))
    assert (busy.try_take(), waiting.try_take()) == (True, False)
    busy.release()
    assert (again.try_take(), waiting.try_take()) == (False, True)
    waiting.release()


BUSY_WRITER = """
import contextlib, sys, raftlock

with raftlock.Guard(sys.argv[1]) as guard, contextlib.suppress(raftlock.StaleTokenError):
    while True:
        with guard.writing("a", 1):
            print("written", flush=True)
            sys.stdin.read()
"""


def test_a_process_that_writes_in_a_loop_lets_another_in(tmp_path):
    async def write():
        async with guard.writing("a", 2):
            pass

    async def main():
        waiting = asyncio.create_task(write())
        await asyncio.sleep(0)  # it has asked for the turn once
        busy.stdin.close()  # from now on, the other process never pauses
        await waiting

    with script(BUSY_WRITER, str(tmp_path / "tokens")) as busy, raftlock.Guard(tmp_path / "tokens") as guard:
        assert busy.stdout.readline() == "written\n"
        asyncio.run(main())
        assert (busy.stdout.read(), busy.stderr.read()) == ("", "")
    assert os.listdir(tmp_path) == ["tokens"]


def test_the_loop_runs_while_a_check_waits_for_the_file(tmp_path):
    async def main():
        other.execute("BEGIN EXCLUSIVE")
        asyncio.get_running_loop().call_soon(other.rollback)
        async with guard.writing("a", 1):
            assert guard.highest("a") == 1

    path = tmp_path / "tokens"
    with raftlock.Guard(path) as guard, contextlib.closing(sqlite3.connect(path)) as other:
        asyncio.run(main())


def test_a_slow_write_is_logged_once(caplog, monkeypatch):
    watcher = _slow_writes.SlowWrites(_turns.this_process())
    monkeypatch.setattr(_turns, "slow_writes_of", lambda _: watcher)
    monkeypatch.setattr(_slow_writes, "LOOK_EVERY", 0.001)
    guard = raftlock.Guard(":memory:")
    with guard.writing("quick", 7):
        pass
    eventually(lambda: not watcher._watching.locked())  # so the next write needs a new thread
    monkeypatch.setattr(_slow_writes, "SLOW_WRITE", 0.01)

    async def write():
        async with guard.writing("slow task", 8):
            eventually(lambda: "'slow task' with token 8" in caplog.text)

    with guard.writing("slow", 7):
        eventually(lambda: "'slow' with token 7" in caplog.text)
        asyncio.run(write())
    assert (caplog.text.count("'slow'"), "quick" in caplog.text) == (1, False)


SLOW_AND_FORKED = """
from gevent import monkey; monkey.patch_all()
import logging, os, time, raftlock
from raftlock import _slow_writes

lines, _slow_writes.LOOK_EVERY = [], 0.001
logging.getLogger("raftlock").addFilter(lambda record: lines.append(record.args[0]))
with raftlock.Guard(":memory:").writing("parent", 1):
    time.sleep(0)  # the greenlet that watches begins, and will survive the fork
    if os.fork() == 0:
        _slow_writes.SLOW_WRITE = 0.01
        with raftlock.Guard(":memory:").writing("child", 1):
            while "child" not in lines:
                time.sleep(0.001)
        print(lines, flush=True)
        os._exit(0)
    os.wait()
"""


def test_a_forked_child_logs_only_its_own_slow_writes():
    pytest.importorskip("gevent")
    assert outputs(script(SLOW_AND_FORKED)) == ("['child']\n", "")


FORK_IN_C = """
import ctypes, os, sys, raftlock

guard, memory = raftlock.Guard(sys.argv[1]), raftlock.Guard(":memory:")
if ctypes.PyDLL(None).fork() == 0:
    with guard.writing("a", 2):
        pass
    try:
        memory.check("a", 2)
    except raftlock.ForkedError:
        print("refused", flush=True)
    os._exit(0)
os.wait()
print(guard.highest("a"))
guard.close()
"""


def test_a_fork_without_pythons_hooks_is_noticed(tmp_path):
    assert outputs(script(FORK_IN_C, str(tmp_path / "tokens"))) == ("refused\n2\n", "")
    assert os.listdir(tmp_path) == ["tokens"]
