"""What many locks cost a session. Run this file to print the figures for 100,000 locks."""

import resource
import time

from conftest import outputs, script

from raftlock._clock import SECOND
from raftlock._core.core import Core
from raftlock._core.records import Hold
from raftlock._proto import session_pb2 as pb


class Crowded:
    """A session that holds many locks. The caller plays the agent."""

    def __init__(self, locks: int) -> None:
        self.now = 1000 * SECOND
        self.core = Core(
            id=b"0123456789abcdef",
            secret=bytes(32),
            ttl=10 * SECOND,
            clock=lambda: self.now,
            lease_on_exit=False,
            where="nowhere",
            wake_sender=lambda: None,
            wake_watcher=lambda: None,
        )
        self.core.attach()
        attached = pb.Attached(seq=1, reason=pb.REASON_OK, ttl_nanos=10 * SECOND, clock_nanos=self.now)
        self.core.receive(pb.SessionResponse(attached=attached))
        self.holds = [self.take(f"service/shard/{i:09d}") for i in range(locks)]

    def take(self, name: str) -> Hold:
        hold = Hold(name)
        self.core.locking.acquire(hold)
        self.core.next_message()
        standing = pb.Standing(
            seq=hold.seq, state=pb.Standing.STATE_HELD, lock=name, token=hold.seq, deadline_nanos=self._v()
        )
        answer = pb.Answer(seq=hold.seq, reason=pb.REASON_OK, standing=standing)
        self.core.receive(pb.SessionResponse(answer=answer))
        self.core.locking.obtained(hold)
        return hold

    def renew(self) -> None:
        """Handle a lease of the agent. With a TTL of 10 s, one comes in 1.1 s."""
        self.now += 10 * SECOND // 9
        self.core.receive(pb.SessionResponse(lease=pb.Lease(deadline_nanos=self._v(), clock_nanos=self.now)))
        self.core.check_deadlines()

    def _v(self) -> int:
        return self.now + 9 * SECOND


def test_many_locks_cost_no_more():
    """Of many tries the fastest one counts, so other programs on this host do not matter."""

    def fastest(locks: int) -> float:
        session = Crowded(locks)
        times = []
        for i in range(50):
            began = time.perf_counter()
            session.renew()
            session.take(f"another/{i}")
            times.append(time.perf_counter() - began)
        assert all(session.core.locking.token(hold) for hold in session.holds)
        return min(times)

    few, many = fastest(50), fastest(5000)
    assert many < 10 * few


COUNT_OBJECTS = """
import asyncio, gc, os, sys
import raftlock

async def objects_of_each(wait, n=2000):
    gc.collect()
    before = len(gc.get_objects())
    tasks = [asyncio.create_task(wait()) for _ in range(n)]
    await asyncio.sleep(0)
    gc.collect()
    return (len(gc.get_objects()) - before) / n, tasks

async def main():
    client = raftlock.AsyncClient(sys.argv[1])
    bare, _ = await objects_of_each(lambda: asyncio.sleep(3600))
    waiting, _ = await objects_of_each(lambda: client.lock("many/objects", timeout=3600))
    print(waiting - bare, flush=True)
    os._exit(0)

asyncio.run(main())
"""


def test_a_waiting_task_leaves_the_garbage_collector_few_objects(tmp_path):
    """A collection stops the heartbeats, for a time that grows with the number of objects."""
    out, err = outputs(script(COUNT_OBJECTS, str(tmp_path / "absent.sock")))
    assert out, err
    assert float(out) < 45


def main() -> None:
    locks = 100_000
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    session = Crowded(locks)
    memory = (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before) * 1024
    began = time.process_time()
    for _ in range(90):
        session.renew()
    used = time.process_time() - began
    print(f"{memory / locks:.0f} bytes for each lock, {used / 90 * 1000:.1f} ms to renew {locks} locks")


if __name__ == "__main__":
    main()
