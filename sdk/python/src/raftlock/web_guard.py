"""A guard in front of a WSGI or ASGI application: it refuses late writes by their tokens.

    from raftlock.web_guard import ASGIGuard, WSGIGuard

    application = WSGIGuard(application, raftlock.Guard("/var/lib/reports/tokens"), "nightly-report")

It refuses a request whose fencing token is lower than the highest one seen for the same resource.
The client sends the token of its lock with each write:

    requests.put(url, data=report, headers={HEADER: str(held.token)})

A refused request never reaches the application. These are the answers:

    400  the token is not a positive number, or there are several
    412  the token is stale: the guard has seen a higher one, so the client must stop
    428  the request has no token
    503  the token cannot be checked: the guard's file failed, the guard was closed, or it is in
         memory although the WSGI server has several processes

The resource is a string, or a function that names what a request writes to. It gets the environ of
WSGI or the scope of ASGI, and returns None for a request that needs no token. With a string, all
requests need one except GET, HEAD, OPTIONS and TRACE. Use one resource for one
lock: tokens of different locks cannot be compared.

While the application works on a request, all other writes to the same resource wait, in all
processes that share the guard's file. So no write with an older token can come in between. It also
means that a client that sends its request slowly keeps the others waiting: set a request timeout in
your server. A write that runs for 10 s is logged.

A write goes on when its caller leaves: a store can still apply a cancelled write, after the next
holder's. Middleware with a timeout belongs outside the guard, where it answers without ending the
write. An ASGI application learns of the departure only if the request is half sent, or once its
answer has begun. A WSGI application's answer is read to its end before it is sent.

What this does not promise:

- The guard trusts the token. A client that invents a very high one locks all others out.
- WebSockets pass without a token.
"""

import contextlib
import re
import sqlite3
from collections.abc import Awaitable, Callable, Iterable
from http import HTTPStatus
from typing import Any
lazy from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from raftlock._asgi_write import ASGIWrite, Receive, Scope, Send
from raftlock._deferred import is_async
from raftlock._errors import InvalidError, RaftLockError, StaleTokenError
from raftlock._guard import Guard

ASGIApplication = Callable[[Scope, Receive, Send], Awaitable[None]]

HEADER = "Raftlock-Token"
"""The name of the header with the token, a decimal number."""

_READS = ("GET", "HEAD", "OPTIONS", "TRACE")
_TEXT = "text/plain; charset=utf-8"


class WSGIGuard:
    """A WSGI application that passes only requests with a valid token on to another one."""

    def __init__(
        self,
        app: WSGIApplication,
        guard: Guard,
        resource: str | Callable[[WSGIEnvironment], str | None],
    ) -> None:
        _check_arguments(guard, resource)
        self._app = app
        self._guard = guard
        self._resource = resource

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        resource = _resource(self._resource, environ, environ["REQUEST_METHOD"])
        if resource is None:
            return self._app(environ, start_response)
        sent = environ.get("HTTP_" + HEADER.upper().replace("-", "_"))
        with contextlib.ExitStack() as turn:
            try:
                if environ.get("wsgi.multiprocess") and self._guard._path == ":memory:":
                    raise RaftLockError("this server has several processes, so its Guard needs a file")
                turn.enter_context(self._guard.writing(resource, _token([] if sent is None else [sent])))
            except (RaftLockError, sqlite3.Error, OSError) as err:
                status, text = _refusal(err)
                headers = [("Content-Type", _TEXT), ("Content-Length", str(len(text)))]
                start_response(f"{status.value} {status.phrase}", headers)
                return [text]
            answer = self._app(environ, start_response)
            if hasattr(answer, "close"):
                turn.callback(answer.close)
            return list(answer)  # consume inside the guard: the app may write while it streams


class ASGIGuard:
    """An ASGI application that passes only requests with a valid token on to another one.

    Starlette and FastAPI take it as a middleware:

        app.add_middleware(ASGIGuard, guard=raftlock.Guard(path), resource="nightly-report")

    It needs asyncio. The application can use guard.writing itself. In a task or thread that a request
    has started, a block with a higher token than the request's waits for the end of that request. After
    10 s it raises RuntimeError, because the request may be waiting for it.
    """

    def __init__(
        self, app: ASGIApplication, guard: Guard, resource: str | Callable[[Scope], str | None]
    ) -> None:
        _check_arguments(guard, resource)
        self._app = app
        self._guard = guard
        self._resource = resource

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        resource = None
        if scope["type"] == "http":
            resource = _resource(self._resource, scope, scope["method"])
        if resource is None:
            await self._app(scope, receive, send)
            return
        write = ASGIWrite(scope, receive, send)
        await write.run(self._serve(write, scope, resource))

    async def _serve(self, write: ASGIWrite, scope: Scope, resource: str) -> None:
        async with contextlib.AsyncExitStack() as turn:
            try:
                name = HEADER.lower().encode()
                token = _token([v.decode("latin-1") for k, v in scope["headers"] if k.lower() == name])
                await turn.enter_async_context(self._guard._async_writing(resource, token, is_request=True))
            except (RaftLockError, sqlite3.Error, OSError) as err:
                status, text = _refusal(err)
            else:
                write.admitted = True
                await self._app(scope, write.receive, write.send)
                return
        headers = [(b"content-type", _TEXT.encode()), (b"content-length", b"%d" % len(text))]
        await write.send({"type": "http.response.start", "status": status.value, "headers": headers})
        await write.send({"type": "http.response.body", "body": text})


class _NoTokenError(InvalidError):
    """The request has no token."""


def _check_arguments(guard: object, resource: object) -> None:
    if not isinstance(guard, Guard):
        raise TypeError(f"guard must be a raftlock.Guard, got {guard!r}")
    if not isinstance(resource, str) and (not callable(resource) or is_async(resource)):
        raise TypeError(f"resource must be a str, or a function that is not async, got {resource!r}")


def _resource(resource: str | Callable[[Any], str | None], request: Any, method: str) -> str | None:
    if isinstance(resource, str):
        return None if method in _READS else resource
    return resource(request)


def _token(sent: list[str]) -> int:
    if not sent:
        raise _NoTokenError(f"the request needs the token of its lock, in the header {HEADER}")
    if len(sent) > 1 or not re.fullmatch("[0-9]{1,20}", sent[0]):
        raise InvalidError(
            f"the header {HEADER} must be a single decimal number, got {', '.join(sent)!r:.80}"
        )
    return int(sent[0])


def _refusal(err: Exception) -> tuple[HTTPStatus, bytes]:
    status = HTTPStatus.SERVICE_UNAVAILABLE
    if isinstance(err, _NoTokenError):
        status = HTTPStatus.PRECONDITION_REQUIRED
    elif isinstance(err, InvalidError):
        status = HTTPStatus.BAD_REQUEST
    elif isinstance(err, StaleTokenError):
        status = HTTPStatus.PRECONDITION_FAILED
    return status, f"{err}\n".encode()
