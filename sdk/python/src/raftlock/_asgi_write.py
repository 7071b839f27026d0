"""Keeps a caller's departure, and a timeout around the guard, from cancelling an admitted ASGI request."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, MutableMapping
from typing import Any

from raftlock._turns import outside_blocks

type Scope = MutableMapping[str, Any]
type Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
type Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]

_running: set[asyncio.Task[None]] = set()  # the event loop refers to its tasks only weakly


class ASGIWrite:
    """One request. It is protected from the end of its body, except while it sends its answer.

    At other times, the application needs the news of a departure to stop reading, or to end a stream.

    The server is called outside the request's block. uvicorn can start the connection's next request
    in the context of such a call, and that request must wait for its own turn.
    """

    _task: asyncio.Task[None]

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.admitted = False
        self._receive, self._send = receive, send
        self._bodiless = _is_bodiless(scope)
        self._reading = False  # the application waits for the server's next message
        self._complete = False  # the application has the whole body
        self._left = False  # the server has reported the caller's departure
        self._abandoned = False  # run was cancelled, so the answer goes nowhere
        self._answered = asyncio.Event()
        self._finished = False  # the answer is whole, but a background task or a commit can follow

    async def run(self, serve: Coroutine[Any, Any, None]) -> None:
        """Serve the request in a task of its own. If this call is cancelled, a protected request goes on."""
        self._task = asyncio.create_task(serve)
        _running.add(self._task)
        self._task.add_done_callback(_running.discard)
        try:
            await asyncio.wait([self._task])
        except asyncio.CancelledError:
            writing = not self._answered.is_set() and (self._complete or not self._reading)
            if self.admitted and (writing or self._finished):
                self._abandoned = True
            else:
                self._task.cancel()
                await asyncio.wait([self._task])
            raise
        self._task.result()

    async def receive(self) -> MutableMapping[str, Any]:
        if not self._left:
            self._reading = True
            try:
                with outside_blocks():
                    message = await self._receive()
            finally:
                self._reading = False
            if message["type"] != "http.disconnect":
                self._bodiless, self._complete = False, not message.get("more_body")
                return message
            self._left = True
        if self._bodiless and not self._complete:  # the caller has left while the request waited for its turn
            self._complete = True
            return {"type": "http.request", "body": b"", "more_body": False}
        if self._complete:
            await self._answered.wait()
        return {"type": "http.disconnect"}

    async def send(self, message: MutableMapping[str, Any]) -> None:
        if message["type"] == "http.response.start":  # an early hint can come before it
            self._answered.set()
        elif self._answered.is_set():
            self._finished = not message.get("more_body")
        if not self._abandoned:
            with outside_blocks():
                await self._send(message)
        elif message.get("more_body"):
            self._task.cancel()
            await asyncio.sleep(0)  # a stream may have no other place where it can be cancelled


def _is_bodiless(scope: Scope) -> bool:
    headers = {name.lower(): value for name, value in scope["headers"]}
    return (
        scope.get("http_version") in ("1.0", "1.1")
        and headers.get(b"content-length", b"0") == b"0"
        and b"transfer-encoding" not in headers
    )
