"""A lock for code that was written for redis-py's redis.asyncio.lock.Lock.

    from raftlock.redis_lock_asyncio import Lock

    async with Lock(raftlock.AsyncClient(), "nightly-report", timeout=60) as lock:
        await store.write(report, token=lock.fencing_token)

It is raftlock.redis_lock.Lock for asyncio: see that module for what is different from redis-py.

As in redis-py, a block is not cancelled when its lock expires; leaving it raises LockNotOwnedError.
If a task is cancelled while it waits for the lock, its request is undone.
"""

from collections.abc import Coroutine
from functools import partial
from typing import Any, Literal

from raftlock._adapting import Caller, acting_for, current_caller
from raftlock._aio import AsyncClient
from raftlock._aio_lock import can_await
from raftlock._lock import Lock as Handle
from raftlock._redis_base import AGENT_TIMEOUT, Attempt, BaseLock, LockError, LockNotOwnedError, Time
from raftlock._threads import in_thread, to_its_end

__all__ = ["Lock", "LockError", "LockNotOwnedError"]


class Lock(BaseLock[AsyncClient]):
    """A lock with the interface of redis.asyncio.lock.Lock. Await its methods.

    The parameters and methods are described at raftlock.redis_lock.Lock.
    """

    # The methods are plain functions that return coroutines, so that they see which task calls them.
    # shield and gather run the coroutine in another task.

    _client_class = AsyncClient

    async def __aenter__(self) -> Lock:
        caller = current_caller()
        self._refuse_nesting(caller)
        self._enter(caller, await self.acquire())
        return self

    async def __aexit__(self, kind: object, exc: object, trace: object) -> None:
        with self._leaving(current_caller(), kind):
            await self.release()

    def acquire(
        self,
        blocking: bool | None = None,
        blocking_timeout: Time | None = None,
        token: str | bytes | None = None,
        *,
        sleep: Time | None = None,
    ) -> Coroutine[Any, Any, bool]:
        """Take the lock. Return False if somebody else holds it until the time is up."""
        return self._acquire(current_caller(), Attempt(self, blocking, blocking_timeout, token))

    def locked(self) -> Coroutine[Any, Any, bool]:
        """Whether anybody holds the lock."""
        return self.client._call("locked", lambda _: self._locked(), AGENT_TIMEOUT)

    def owned(self) -> Coroutine[Any, Any, bool]:
        """Whether this object holds the lock."""
        caller = current_caller()
        token, own = self._token(caller), self._holds.outside_block(caller)
        return self.client._call("owned", lambda _: self._report_owned(token, own), AGENT_TIMEOUT)

    def release(self) -> Coroutine[Any, Any, None]:
        """Release the lock. If the task is cancelled while it waits for the answer, the release continues."""
        return self._release_for(current_caller())

    async def do_release(self, expected_token: bytes) -> None:
        """The part of release that talks to the agent. Subclasses can override it, as in redis-py."""
        hold = self._token_to_release(expected_token)
        if not self._is_own(hold):
            return await to_its_end(
                self.client._submit("release", lambda _: self._release(hold), AGENT_TIMEOUT)
            )
        hold.ended = True  # set here: the task may be cancelled before the thread starts
        if not can_await([]):
            return self._release(hold)

        def release(_: object) -> None:
            with hold.releasing:
                self._release(hold)

        # A session renews its lock until the release is made, so that one never times out in the queue.
        timeout = None if isinstance(hold.grant, Handle) else AGENT_TIMEOUT
        await to_its_end(self.client._submit("release", release, timeout))

    def extend(self, additional_time: Time, replace_ttl: bool = False) -> Coroutine[Any, Any, Literal[True]]:
        """Add this many seconds to the lock's time or, with replace_ttl, count them from now."""
        token = self._token_to("extend")
        return self.client._call(
            "extend", lambda _: self._extend(token, additional_time, replace_ttl), AGENT_TIMEOUT
        )

    def reacquire(self) -> Coroutine[Any, Any, Literal[True]]:
        """Reset the lock's time to its full timeout."""
        token = self._token_to("reacquire")
        return self.client._call("reacquire", lambda _: self._reacquire(token), AGENT_TIMEOUT)

    async def _acquire(self, caller: Caller, attempt: Attempt) -> bool:
        self._trying(caller)
        with attempt.unless_held():
            if attempt.ttl:
                take, undo = partial(attempt.take_plain, self._client), partial(attempt.undo, self._client)
                return self._took(caller, attempt, await in_thread(take, undo))
            with acting_for(caller):
                taking = attempt.take_renewed(self.client)
            return self._took(caller, attempt, (await taking)._lock)
        return False

    async def _release_for(self, caller: Caller) -> None:
        with self._releasing(caller) as token:
            await self.do_release(token)
