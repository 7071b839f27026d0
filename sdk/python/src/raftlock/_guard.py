"""The guard of a resource: it remembers the highest token seen, and refuses lower ones."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import ctypes
import functools
import os
import sqlite3
import threading
import weakref
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from typing import Any, TypeVar, cast

from raftlock._adapting import Caller, current_caller
from raftlock._deferred import is_deferred
from raftlock._errors import ForkedError, InvalidError, StaleTokenError
from raftlock._late_work import LateWork
from raftlock._mutex import new_mutex, non_reentrant

F = TypeVar("F", bound=Callable[..., Any])

_TABLE = (
    "CREATE TABLE IF NOT EXISTS raftlock_tokens"
    " (resource TEXT PRIMARY KEY, token INTEGER NOT NULL) WITHOUT ROWID"
)
_UPSERT = (
    "INSERT INTO raftlock_tokens VALUES (?, ?) ON CONFLICT (resource)"
    " DO UPDATE SET token = excluded.token WHERE excluded.token >= token"
)


@dataclass(eq=False)
class _Write:
    """An active `with guard.writing(...)` block."""

    guard: Guard
    thread: int
    caller: Caller


# The Guard.writing blocks around the running code. A thread-local would be wrong: a pool can reuse a thread
# while its block is still open, as FastAPI does with dependencies.
_enclosing: contextvars.ContextVar[tuple[weakref.ref[_Write], ...]]
_enclosing = contextvars.ContextVar("raftlock writes", default=())


class _State:
    """The part of a guard that belongs to one process. A forked child gets a new one.

    twin: the state of another guard with the same file, if there is one. They share one mutex.
    """

    def __init__(self, db: sqlite3.Connection | None, twin: _State | None) -> None:
        self.mu: threading.RLock = twin.mu if twin else new_mutex()
        self.turns: threading.Condition = twin.turns if twin else threading.Condition(self.mu)
        self.writing: dict[str, _Write] = twin.writing if twin else {}  # by resource
        self.db = db  # None after a fork; reopened on first use


class Guard:
    """Refuses a token if it has already seen a higher one for the same resource.

    With a path, the guard keeps the tokens in an SQLite file. The file survives crashes, and
    all processes of a host can share it. A token is on disk before the guard accepts it.
    Without a path, the tokens are in memory and are gone when the process ends.

    For PostgreSQL, MySQL or Redis, let the store check the token: see docs/fencing.md.

    The same token is accepted again, because a holder can write more than once. Use one
    resource name for one lock: tokens of different locks cannot be compared.

    check() alone has a race. After it has accepted token 7, the holder of token 8 can
    write first, and then the write with token 7 overwrites the newer one. To avoid the race:

    - If you write to an SQLite database, use check_within, which checks in the transaction
      that writes.
    - If the store can compare, let it do so, and store the token in the same statement:
      UPDATE reports SET text = :text, token = :token WHERE id = :id AND token <= :token
    - Otherwise use writing(), which keeps the other threads of this process from writing
      at the same time. It does not stop other processes.

    All methods can be called from any thread. A fork waits until other threads have
    finished their checks. A forked child opens the file anew, and does not take part in a
    write that was under way. A guard in memory raises ForkedError in the child.

    uWSGI forks its workers without telling Python, so none of this happens there. A guard in memory
    then accepts a token although another worker has seen a higher one. Give the guard a path, and
    set uWSGI's option lazy-apps: then each worker opens the file itself.
    """

    def __init__(self, path: str | os.PathLike[str] = ":memory:") -> None:
        if not isinstance(path, str | bytes | os.PathLike):
            raise TypeError(f"path must be a str or a path, got {path!r}")
        self._path = ":memory:" if path == ":memory:" else os.path.realpath(os.fsdecode(path))
        self._closed = False
        self._late_work = LateWork()
        with non_reentrant(_guards_mu):
            twins = (guard._state for guard in _guards if guard._path == self._path != ":memory:")
            self._state: _State = _State(_open(self._path), next(twins, None))
            _guards.add(self)
        if self._path == ":memory:":  # close it only to avoid Python 3.13's ResourceWarning
            weakref.finalize(self, _close_unless_forked, self._state.db, os.getpid()).atexit = False

    def check(self, resource: str, token: int) -> None:
        """Accept the token, or raise StaleTokenError if a higher one was seen for the resource."""
        state = self._state
        with non_reentrant(state.mu):
            _check(self._db(state), resource, token)

    def writing(self, resource: str, token: int) -> _Writing:
        """Check the token, and let only this block write to the resource, in this process.

            with guard.writing("reports", held.token):
                ...  # write

        If another thread is in such a block for the same resource, this waits for its end, also if
        that thread uses another Guard with the same file.

        Raises RuntimeError if it would wait forever: in a block of this guard for the same resource,
        or if another task of this event loop is in one. Serialize tasks with an asyncio.Lock.
        """
        return _Writing(
            functools.partial(self._writing, resource, token),
            lambda result: self._late_work.check(result, "guard", resource),
        )

    @contextlib.contextmanager
    def _writing(self, resource: str, token: int) -> Iterator[None]:
        state, write = self._state, _Write(self, threading.get_ident(), current_caller())
        enclosing = tuple(ref for ref in _enclosing.get() if ref() is not None)

        def may_write() -> bool:
            other = state.writing.get(resource)
            if other is None or other.thread != write.thread:
                return other is None
            nested = any(ref() is other for ref in enclosing)
            other_task = isinstance(other.caller, asyncio.Task) and other.caller is not write.caller
            if nested and not other_task and other.guard is not self:
                return True  # nested in a block of another Guard with the same file
            if nested or isinstance(write.caller, asyncio.Task):
                raise RuntimeError(
                    f"cannot wait to write to {resource!r}: this thread is writing to it already"
                )
            return False

        with non_reentrant(state.mu):
            state.turns.wait_for(may_write)
            _check(self._db(state), resource, token)
            is_outer = state.writing.setdefault(resource, write) is write
        _enclosing.set((*enclosing, weakref.ref(write)))
        try:
            yield
        finally:
            # Skip the cleanup in a child forked inside the block: the child has a new state.
            if is_outer and state is self._state:
                with state.mu:  # a finalizer may end the block while its thread holds the mutex
                    del state.writing[resource]
                    state.turns.notify_all()

    def highest(self, resource: str) -> int:
        """The highest token seen for the resource, or 0 if there was none."""
        state = self._state
        with non_reentrant(state.mu):
            row = (
                self._db(state)
                .execute("SELECT token FROM raftlock_tokens WHERE resource = ?", (resource,))
                .fetchone()
            )
        return int(row[0]) if row else 0

    def close(self) -> None:
        """Close the file. Calling close again does no harm."""
        state = self._state
        with non_reentrant(state.mu):
            self._closed = True
            if state.db is not None:
                state.db.close()

    def __enter__(self) -> Guard:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _db(self, state: _State) -> sqlite3.Connection:
        if state.db is None:
            if self._path == ":memory:":
                raise ForkedError("an in-memory Guard cannot be used after a fork; give the Guard a path")
            if self._closed:
                raise sqlite3.ProgrammingError("the guard is closed")
            state.db = _open(self._path)
        return state.db

    @staticmethod
    def check_within(connection: sqlite3.Connection, resource: str, token: int) -> None:
        """Check the token in the caller's transaction, so that check and write are one step.

        The tokens are kept in the table raftlock_tokens of the caller's database. If no
        transaction is open, this begins one. On StaleTokenError the caller must roll back.
        """
        if not connection.in_transaction:
            connection.execute("BEGIN IMMEDIATE")
        connection.execute(_TABLE)
        _check(connection, resource, token)


class _Writing:
    """What Guard.writing returns. Each use checks the token again."""

    def __init__(
        self,
        begin: Callable[[], contextlib.AbstractContextManager[None]],
        check_result: Callable[[object], None],
    ) -> None:
        self._begin = begin
        self._check_result = check_result
        self._blocks: list[contextlib.AbstractContextManager[None]] = []  # one at most: blocks are serialized

    def __enter__(self) -> None:
        block = self._begin()
        block.__enter__()
        self._blocks.append(block)

    def __exit__(self, *error: Any) -> None:
        self._blocks.pop().__exit__(*error)

    def __call__(self, function: F) -> F:
        """Guard each call of a function. A call that returns a coroutine or generator raises TypeError."""

        @functools.wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            with self._begin():
                result = function(*args, **kwargs)
            if is_deferred(result):
                if isinstance(result, Coroutine):
                    result.close()
                raise TypeError(f"writing cannot guard {result!r}, which runs later; use a with block in it")
            self._check_result(result)
            return result

        return cast(F, call)


def _open(path: str) -> sqlite3.Connection:
    db = sqlite3.connect(path, check_same_thread=False, isolation_level=None, timeout=10)
    if path != ":memory:":
        # EXTRA also fsyncs the directory. With FULL, a power failure could restore the deleted journal and
        # roll back a commit, and the guard would accept a stale token.
        db.execute("PRAGMA synchronous = EXTRA")
    db.execute(_TABLE)
    return db


def _close_unless_forked(db: sqlite3.Connection | None, opener: int) -> None:
    if db is not None and os.getpid() == opener:
        db.close()


def _check(db: sqlite3.Connection, resource: str, token: int) -> None:
    if not isinstance(sqlite3.adapt(resource, sqlite3.PrepareProtocol, resource), str | bytes | int | float):
        raise TypeError(f"resource must be a str, got {resource!r}")
    if not isinstance(token, int | float):
        raise TypeError(f"token must be an int, got {token!r}")
    # Tokens are positive, and SQLite's integers have 63 bits besides the sign.
    if not 0 < token < 1 << 63:
        raise InvalidError(f"token must be 1 to {(1 << 63) - 1}, got {token}")
    with contextlib.closing(db.execute(_UPSERT, (resource, token))) as done:
        if done.rowcount != 1:
            raise StaleTokenError(f"token {token} of {resource!r}: a higher one was seen")


# Forks. A forked child must neither use nor close an SQLite connection of its parent. The child also
# inherits SQLite's in-memory record of file locks. So a fork waits until no check is under way, and the
# child opens connections of its own.

_guards_mu = new_mutex()  # taken before the mutex of any guard, and while a guard is made
_guards: weakref.WeakSet[Guard] = weakref.WeakSet()
_locked_for_fork: list[_State] = []  # the states locked by _before_fork; guarded by _guards_mu


def _before_fork() -> None:
    _guards_mu.acquire()
    for guard in list(_guards):
        state = guard._state
        state.mu.acquire()
        _locked_for_fork.append(state)


def _in_parent() -> None:
    while _locked_for_fork:
        _locked_for_fork.pop().mu.release()
    _guards_mu.release()


def _in_child() -> None:
    global _guards_mu
    _locked_for_fork.clear()
    twins: dict[str, _State] = {}
    for guard in list(_guards):
        inherited = guard._state.db
        if inherited is not None:
            # Leak a reference, so that Python never closes the parent's connection in the child.
            ctypes.pythonapi.Py_IncRef(ctypes.py_object(inherited))
        guard._state = twins[guard._path] = _State(None, twins.get(guard._path))
    _guards_mu = new_mutex()


os.register_at_fork(before=_before_fork, after_in_parent=_in_parent, after_in_child=_in_child)
