"""The guards in front of WSGI and ASGI applications."""

import asyncio
import gc
from wsgiref.util import setup_testing_defaults
from wsgiref.validate import validator

import pytest

import raftlock
from raftlock.web_guard import HEADER, ASGIGuard, WSGIGuard


def resource_of(request):
    """The last part of the path names the resource; /free needs no token."""
    path = request.get("PATH_INFO") or request["path"]
    return None if path == "/free" else path.strip("/")


def wsgi(app, method, path, tokens):
    environ = {"REQUEST_METHOD": method, "SCRIPT_NAME": "", "PATH_INFO": path, "QUERY_STRING": ""}
    setup_testing_defaults(environ)
    if tokens:  # servers join several headers like this
        environ["HTTP_" + HEADER.upper().replace("-", "_")] = ",".join(tokens)
    statuses = []

    def start_response(status, headers, exc_info=None):
        statuses.append(status)
        return lambda data: None

    answer = validator(app)(environ, start_response)
    b"".join(answer)
    answer.close()
    [status] = statuses
    return int(status.split()[0])


async def asgi(app, method, path, tokens):
    headers = [(HEADER.lower().encode(), token.encode()) for token in tokens]
    scope = {"type": "http", "method": method, "path": path, "headers": headers}
    sent = []

    async def receive():
        return {"type": "http.request", "body": b"", "more_body": False}

    async def send(message):
        sent.append(message)

    await app(scope, receive, send)
    start, body = sent
    assert (start["type"], body["type"]) == ("http.response.start", "http.response.body")
    return start["status"]


@pytest.fixture(params=["wsgi", "asgi"])
def served(request):
    """Call it with a guard and a resource. It returns a function that sends a request, and a list of
    the paths that reached the application."""

    def make(guard, resource):
        reached = []

        def wsgi_app(environ, start_response):
            reached.append(environ["PATH_INFO"])
            start_response("201 Created", [("Content-Type", "text/plain")])
            return [b"written"]

        async def asgi_app(scope, receive, send):
            reached.append(scope["path"])
            await send({"type": "http.response.start", "status": 201, "headers": []})
            await send({"type": "http.response.body", "body": b"written"})

        if request.param == "wsgi":
            app = WSGIGuard(wsgi_app, guard, resource)
            return lambda *r: wsgi(app, *r), reached
        app = ASGIGuard(asgi_app, guard, resource)
        return lambda *r: asyncio.run(asgi(app, *r)), reached

    return make


def test_only_valid_tokens_reach_the_application(served):
    guard = raftlock.Guard(":memory:")
    send, reached = served(guard, resource_of)
    for path, tokens, want in [
        ("/a", ["7"], 201),
        ("/a", ["7"], 201),
        ("/a", ["9"], 201),
        ("/a", ["7"], 412),
        ("/b", ["7"], 201),
        ("/free", [], 201),
        ("/a", [], 428),
        ("/a", ["0"], 400),
        ("/a", ["ten"], 400),
        ("/a", ["-9"], 400),
        ("/a", ["+9"], 400),
        ("/a", ["9", "10"], 400),
        ("/a", ["9223372036854775808"], 400),
        ("/a", ["9" * 5000], 400),
    ]:
        reached.clear()
        assert send("PUT", path, tokens) == want, (path, tokens)
        assert reached == ([path] if want == 201 else []), (path, tokens)
    guard.close()
    assert send("PUT", "/a", ["11"]) == 503


def test_errors_name_the_parameter_and_the_value(served):
    with pytest.raises(TypeError, match=r"guard .*'/tokens'"):
        served("/tokens", "report")
    for resource in (b"report", None, asyncio.sleep):
        with raftlock.Guard(":memory:") as guard, pytest.raises(TypeError, match=r"^resource "):
            served(guard, resource)


def test_reads_need_no_token(served):
    send, _ = served(raftlock.Guard(":memory:"), "report")
    assert send("PUT", "/", ["8"]) == 201
    assert [send(m, "/", []) for m in ("GET", "HEAD", "POST", "DELETE")] == [201, 201, 428, 428]
    assert send("DELETE", "/other", ["7"]) == 412  # all paths write to the one resource


def test_wsgi_answers_are_made_in_turn():
    """An application can be a generator, which writes only when its answer is read."""
    guard, closed = raftlock.Guard(":memory:"), []

    def app(environ, start_response):
        start_response("200 OK", [("Content-Type", "text/plain")])
        try:
            yield b"a"
            assert (list(guard._state.turns.writing), guard.highest("r")) == (["r"], 3)
            yield b"b"
        finally:
            closed.append(list(guard._state.turns.writing))

    assert wsgi(WSGIGuard(app, guard, "r"), "PUT", "/", ["3"]) == 200
    assert (closed, guard._state.turns.writing) == ([["r"]], {})

    def fails(environ, start_response):
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        wsgi(WSGIGuard(fails, guard, "r"), "PUT", "/", ["3"])
    assert guard._state.turns.writing == {}


def test_asgi_writes_to_one_resource_wait_for_each_other():
    async def main():
        inside, go, order = asyncio.Event(), asyncio.Event(), []

        async def app(scope, receive, send):
            path = scope["path"]
            if path == "/first":
                inside.set()
                await go.wait()
            order.append(path)
            await send({"type": "http.response.start", "status": 200, "headers": []})
            await send({"type": "http.response.body", "body": b""})

        guarded = ASGIGuard(app, raftlock.Guard(":memory:"), lambda s: "b" if s["path"] == "/other" else "a")
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(asgi(guarded, "PUT", "/first", ["1"]))
            await inside.wait()
            newer = tasks.create_task(asgi(guarded, "PUT", "/newer", ["2"]))
            assert await asgi(guarded, "PUT", "/other", ["1"]) == 200  # another resource does not wait
            assert (order, newer.done()) == (["/other"], False)
            go.set()
        assert order == ["/other", "/first", "/newer"]
        assert await asgi(guarded, "PUT", "/late", ["1"]) == 412
        return guarded._guard._state.turns

    turns = asyncio.run(main())
    gc.collect()
    assert (dict(turns.queues), turns.writing) == (
        {},
        {},
    )  # nothing stays of a resource that nobody writes to


def test_asgi_passes_on_what_is_no_request():
    passed = []

    async def app(scope, receive, send):
        passed.append(scope["type"])

    for kind in ("lifespan", "websocket"):
        asyncio.run(ASGIGuard(app, raftlock.Guard(":memory:"), "a")({"type": kind}, None, None))
    assert passed == ["lifespan", "websocket"]


def test_several_wsgi_processes_need_a_file():
    statuses = []
    environ = {"REQUEST_METHOD": "PUT", "HTTP_RAFTLOCK_TOKEN": "1", "wsgi.multiprocess": True}
    [text] = WSGIGuard(None, raftlock.Guard(":memory:"), "a")(environ, lambda s, _: statuses.append(s))
    assert statuses == ["503 Service Unavailable"]
    assert b"needs a file" in text


WHOLE, HALF = {"type": "http.request"}, {"type": "http.request", "more_body": True}
LEFT, START = {"type": "http.disconnect"}, {"type": "http.response.start", "status": 200}


def begin(app, guard, *messages, length=b"9"):
    """Start a request whose server has only these messages. Return its task, and what it has sent."""
    received, sent = asyncio.Queue(), asyncio.Queue()
    for message in messages:
        received.put_nowait(message)
    headers = [(HEADER.encode(), b"1"), (b"content-length", length)]
    scope = {"type": "http", "http_version": "1.1", "method": "PUT", "headers": headers}
    return asyncio.create_task(ASGIGuard(app, guard, "a")(scope, received.get, sent.put)), sent


@pytest.mark.parametrize(
    ("messages", "length", "hidden"),
    [([WHOLE, LEFT], b"9", True), ([LEFT], b"0", True), ([HALF, LEFT], b"9", False), ([LEFT], b"9", False)],
)
def test_asgi_hides_a_departure_between_the_body_and_the_answer(messages, length, hidden):
    async def app(scope, receive, send):
        async def watch():
            while await receive() != LEFT:
                pass

        watcher = asyncio.create_task(watch())
        await asyncio.sleep(0)
        assert watcher.done() != hidden
        await send(START)
        await watcher

    async def main():
        await begin(app, raftlock.Guard(":memory:"), *messages, length=length)[0]

    asyncio.run(main())


@pytest.mark.parametrize(
    ("stage", "want"),
    [
        ("reads", ["next"]),
        ("writes", ["written", "next"]),
        ("has hinted", ["written", "next"]),
        ("streams", ["next"]),
        ("has answered", ["written", "next"]),
    ],
)
def test_a_timeout_around_the_asgi_guard_does_not_end_a_write(stage, want):
    async def main():
        guard, inside, go, order = raftlock.Guard(":memory:"), asyncio.Event(), asyncio.Event(), []

        async def app(scope, receive, send):
            inside.set()
            await receive()
            for message in early:
                await send(message)
            await go.wait()
            order.append("written")
            await send(START)
            while True:
                await send({"type": "http.response.body", "more_body": True})

        request, sent = begin(app, guard, *([] if stage == "reads" else [WHOLE]))
        await inside.wait()
        request.cancel()
        with pytest.raises(asyncio.CancelledError):
            await request
        asyncio.get_running_loop().call_later(0.02, go.set)
        async with guard.writing("a", 2):
            order.append("next")
        assert (order, sent.qsize()) == (want, len(early))

    early = {
        "has hinted": [{"type": "http.response.early_hint"}],
        "streams": [START],
        "has answered": [START, {"type": "http.response.body"}],
    }.get(stage, [])
    asyncio.run(main())


@pytest.mark.parametrize("call", ["receive", "send"])
def test_a_request_that_the_server_starts_within_another_waits_for_its_turn(call):
    """uvicorn does that with the next request on a connection."""
    order, started = [], []

    async def app(scope, receive, send):
        if scope["path"] == "/older":
            await (receive() if call == "receive" else send(START))
            await asyncio.wait(started, timeout=0.1)
        else:
            await send(START)
            await send({"type": "http.response.body"})
        order.append(scope["path"])

    async def server(*_):
        started.append(asyncio.create_task(asgi(guarded, "PUT", "/newer", ["2"])))
        return WHOLE

    async def main():
        scope = {"type": "http", "method": "PUT", "path": "/older", "headers": [(HEADER.encode(), b"1")]}
        await guarded(scope, server, server)
        await started[0]

    guarded = ASGIGuard(app, raftlock.Guard(":memory:"), "a")
    asyncio.run(main())
    assert order == ["/older", "/newer"]


def test_an_asgi_application_can_have_blocks_of_its_own(tmp_path):
    def write():
        with guard.writing("a", 1):
            pass

    async def app(scope, receive, send):
        write()
        await asyncio.gather(asyncio.to_thread(write), asyncio.to_thread(write))
        async with guard.writing("a", 2):
            pass

    async def main():
        await begin(ASGIGuard(app, guard, "a"), guard)[0]

    with raftlock.Guard(tmp_path / "tokens") as guard:
        asyncio.run(main())
        assert (guard.highest("a"), guard._state.turns.writing) == (2, {})


@pytest.mark.parametrize("kind", ["task", "thread", "request"])
def test_a_worker_that_a_request_starts_waits_with_a_higher_token(kind):
    order, workers = [], []

    def in_thread():
        with guard.writing("a", 8):
            order.append(8)

    async def work():
        if kind == "thread":
            await asyncio.to_thread(in_thread)
        elif kind == "request":
            await asgi(guarded, "PUT", "/8", ["8"])
        else:
            async with guard.writing("a", 8):
                order.append(8)

    async def app(scope, receive, send):
        if scope["path"] == "/7":
            workers.append(asyncio.create_task(work()))
            await asyncio.wait(workers, timeout=0.1)
        order.append(int(scope["path"][1:]))
        await send(START)
        await send({"type": "http.response.body"})

    async def main():
        await asgi(guarded, "PUT", "/7", ["7"])
        await workers[0]

    guard = raftlock.Guard(":memory:")
    guarded = ASGIGuard(app, guard, "a")
    asyncio.run(main())
    assert order == [7, 8]


@pytest.mark.parametrize("kind", ["task", "thread", "request"])
def test_a_request_that_awaits_a_write_with_a_higher_token_fails(kind, monkeypatch):
    def in_thread():
        with guard.writing("a", 8):
            pass

    async def work():
        if kind == "thread":
            await asyncio.to_thread(in_thread)
        elif kind == "request":
            await asgi(guarded, "PUT", "/8", ["8"])
        else:
            async with guard.writing("a", 8):
                pass

    async def app(scope, receive, send):
        await asyncio.create_task(work())

    monkeypatch.setattr("raftlock._turns.REQUEST_TIMEOUT", 0.02)
    guard = raftlock.Guard(":memory:")
    guarded = ASGIGuard(app, guard, "a")
    with pytest.raises(RuntimeError, match=r"with token 8: the request .* has token 7"):
        asyncio.run(asgi(guarded, "PUT", "/7", ["7"]))
    with guard.writing("a", 7):  # the turn is free, and 8 was not stored
        pass
