"""The Python program of tests/bench/speed. clients.go says what it does."""

import asyncio
import sys
from concurrent.futures import ThreadPoolExecutor

import raftlock


def with_threads(size: int) -> None:
    def lock(client: raftlock.Client, times: int) -> None:
        for _ in range(times):
            with client.lock("python"):
                pass

    client, other, pool = raftlock.Client(), raftlock.Client(), ThreadPoolExecutor(2)
    _held = [client.lock(f"held/{i}") for i in range(size)]
    election = raftlock.Election(client, "election")
    for line in sys.stdin:
        if line == "lock\n":
            lock(client, 20)
        elif line == "wait\n":
            list(pool.map(lock, (client, other), (10, 10)))
        else:
            for _ in range(20):
                election.campaign("address")
                election.resign()
        print(flush=True)


async def with_asyncio(size: int) -> None:
    async def lock(client: raftlock.AsyncClient, times: int) -> None:
        for _ in range(times):
            async with client.lock("python"):
                pass

    async with raftlock.AsyncClient() as client, raftlock.AsyncClient() as other:
        _held = [await client.lock(f"held/{i}") for i in range(size)]
        election = raftlock.AsyncElection(client, "election")
        while line := await asyncio.to_thread(sys.stdin.readline):
            if line == "lock\n":
                await lock(client, 20)
            elif line == "wait\n":
                await asyncio.gather(lock(client, 10), lock(other, 10))
            else:
                for _ in range(20):
                    await election.campaign("address")
                    await election.resign()
            print(flush=True)


if sys.argv[1] == "asyncio":
    asyncio.run(with_asyncio(int(sys.argv[2])))
else:
    with_threads(int(sys.argv[2]))
