"""Impatient callers of the Python SDK. Arguments: the agent's socket, the owner, and the TTL in seconds.

Each connection to the listener on descriptor 3 is one caller. Its first line is "KIND LOCK". Each further
line is "acquire SECONDS REQUEST_ID" or "release SECONDS", and is answered with "ok" or an error. The
blocking callers give up by a timeout, and those of asyncio are cancelled.
"""

import asyncio
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

import raftlock

SOCKET, OWNER, TTL = sys.argv[1], sys.argv[2], float(sys.argv[3])
blocking = raftlock.Client(SOCKET, ttl=TTL)
awaited = raftlock.AsyncClient(SOCKET, ttl=TTL)


class Plain:
    async def acquire(self, lock: str, seconds: float, request_id: str) -> None:
        self.held = await asyncio.to_thread(
            blocking.acquire, lock, OWNER, ttl=TTL, request_id=request_id, timeout=seconds
        )

    async def release(self, lock: str, seconds: float) -> None:
        await asyncio.to_thread(blocking.release, lock, OWNER, token=self.held.token, timeout=seconds)


class Session:
    async def acquire(self, lock: str, seconds: float, _request_id: str) -> None:
        self.held = await asyncio.to_thread(blocking.lock, lock, timeout=seconds)

    async def release(self, _lock: str, seconds: float) -> None:
        await asyncio.to_thread(self.held.release, timeout=seconds)


class AsyncPlain:
    async def acquire(self, lock: str, seconds: float, request_id: str) -> None:
        async with asyncio.timeout(seconds):
            self.held = await awaited.acquire(lock, OWNER, ttl=TTL, request_id=request_id)

    async def release(self, lock: str, seconds: float) -> None:
        async with asyncio.timeout(seconds):
            await awaited.release(lock, OWNER, token=self.held.token)


class AsyncSession:
    async def acquire(self, lock: str, seconds: float, _request_id: str) -> None:
        async with asyncio.timeout(seconds):
            self.held = await awaited.lock(lock)

    async def release(self, _lock: str, seconds: float) -> None:
        async with asyncio.timeout(seconds):
            await self.held.release()


KINDS = {"plain": Plain, "session": Session, "asyncio-plain": AsyncPlain, "asyncio-session": AsyncSession}


async def serve(lines: asyncio.StreamReader, answers: asyncio.StreamWriter) -> None:
    kind, lock = (await lines.readline()).decode().split()
    caller = KINDS[kind]()
    async for line in lines:
        verb, seconds, *request_id = line.decode().split()
        try:
            await getattr(caller, verb)(lock, float(seconds), *request_id)
            answers.write(b"ok\n")
        except (raftlock.RaftLockError, TimeoutError) as error:
            answers.write(f"{error!r}\n".encode())


async def main() -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
    server = await asyncio.start_unix_server(serve, sock=socket.socket(fileno=3))
    await server.serve_forever()


asyncio.run(main())
