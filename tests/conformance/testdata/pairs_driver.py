"""A driver with only the commands of BenchmarkCPU. The argument names the kind of client."""

import asyncio
import sys
from typing import Any

import raftlock
import redis
import redis.asyncio

# The limit of a wait, in seconds.
PATIENCE = 20

kind = sys.argv[1]


def open_client(socket: str, ttl: float) -> tuple[Any, dict[str, float]]:
    """Return a client, and the options for its method lock."""
    if kind.startswith("redis"):
        theirs = redis.asyncio.Redis if kind.endswith("asyncio") else redis.Redis
        return theirs(unix_socket_path=socket), {"timeout": ttl, "blocking_timeout": PATIENCE}
    ours = raftlock.AsyncClient if kind.endswith("asyncio") else raftlock.Client
    return ours(socket, ttl=ttl), {"timeout": PATIENCE}


def pairs(name: str, count: int) -> None:
    for _ in range(count):
        with client.lock(name, **options):
            pass


async def async_pairs(name: str, count: int) -> None:
    for _ in range(count):
        async with client.lock(name, **options):
            pass


with asyncio.Runner() as runner:
    for line in sys.stdin:
        match line.split():
            case ["open", socket, ttl_ms]:
                client, options = open_client(socket, int(ttl_ms) / 1000)
            case ["pairs", name, count] if kind.endswith("asyncio"):
                runner.run(async_pairs(name, int(count)))
            case ["pairs", name, count]:
                pairs(name, int(count))
        print("ok", flush=True)
