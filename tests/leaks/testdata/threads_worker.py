"""The worker for Python's Client. ../doc.go has the protocol."""

import concurrent.futures
import os
import threading
from collections.abc import Callable

import raftlock
from oslo_utils import netutils
from raftlock import redis_lock, tooz_driver
from serving import HOUR, MOMENT, BrokenStep, expect, serve

THREADS = 32

# As in a server, the threads outlive the calls, and so does whatever is kept for each thread.
pool = concurrent.futures.ThreadPoolExecutor(max_workers=THREADS)


class Caller:
    def __init__(self, socket: str, ttl: float) -> None:
        self.socket, self.ttl = socket, ttl
        self.client = raftlock.Client(socket, ttl=ttl)
        self.held: dict[str, raftlock.Lock] = {}
        url = netutils.urlsplit(f"raftlock://{socket}")
        self.coordinator = tooz_driver.Driver(b"worker", url, {"ttl": [str(ttl)]})
        self.coordinator.start()

    def granted(self, name: str) -> None:
        with self.client.lock(name, timeout=HOUR, hold_at_most=HOUR) as lock:
            assert lock.valid()

    def refused(self, name: str) -> None:
        with expect(raftlock.HeldError):
            self.client.try_lock(name)

    def timeout(self, name: str) -> None:
        with expect(TimeoutError):
            self.client.lock(name, timeout=MOMENT)

    def cancelled(self, name: str) -> None:
        election = raftlock.Election(self.client, name)
        threading.Timer(MOMENT, election.stop).start()
        election.run(fail)

    def hold(self, name: str) -> None:
        self.held[name] = self.client.lock(name)

    def release(self, name: str) -> None:
        self.held.pop(name).release(timeout=HOUR)

    def queue(self, name: str) -> None:
        self.granted(os.path.dirname(name))

    def share(self, name: str) -> None:
        self.held[name] = self.client.lock(os.path.dirname(name), shared=True)

    def revoked(self, name: str) -> None:
        with self.held.pop(name) as lock:
            lock.revoked.wait()

    def lost(self, name: str) -> None:
        with expect(raftlock.LostError), self.held.pop(name) as lock:
            lock.lost.wait()

    def overdue(self, name: str) -> None:
        def work(_: raftlock.Lock, ended: threading.Event) -> None:
            ended.wait()
            election.stop()

        election = raftlock.Election(self.client, name, hold_at_most=MOMENT)
        election.run(work)

    def failing(self, name: str) -> None:
        with expect(BrokenStep):
            raftlock.Election(self.client, name).run(fail)

    def elect(self, name: str) -> None:
        running = pool.submit(raftlock.Election(self.client, name).run, lambda *_: None)
        running.add_done_callback(lambda _: os._exit(1))

    def closed(self, name: str) -> None:
        with raftlock.Client(self.socket, ttl=self.ttl) as client:
            lock = client.lock(name)
        assert not lock.valid()

    def read(self, name: str) -> None:
        assert not self.client.get(name).held

    def several(self, name: str) -> None:
        with self.client.lock_all([name + "a", name + "b"]) as (first, _):
            first.downgrade()

    def plain(self, name: str) -> None:
        lock = self.client.acquire(name, name, ttl=self.ttl)
        self.client.release(name, name, token=lock.token)

    def watch(self, name: str) -> None:
        next(self.client.watch(prefix=name))

    def scheduled(self, name: str) -> None:
        @raftlock.scheduled(name, at_least=MOMENT, at_most=HOUR, socket=self.socket)
        def job() -> str:
            return raftlock.current_lock().name

        assert job() == name

    def redis(self, name: str) -> None:
        for timeout in (None, HOUR):  # with a session, and without
            with redis_lock.Lock(self.client, name, timeout=timeout):
                assert not redis_lock.Lock(self.client, name, timeout=timeout).acquire(blocking=False)

    def tooz(self, name: str) -> None:
        with self.coordinator.get_lock(name.encode()):
            assert not self.coordinator.get_lock(name.encode()).acquire(blocking=False)


def fail(*_: object) -> None:
    raise BrokenStep


def run(way: Callable[[str], None], lanes: list[list[str]]) -> None:
    def call_each(names: list[str]) -> None:
        for name in names:
            way(name)

    threads = pool if len(lanes) <= THREADS else concurrent.futures.ThreadPoolExecutor(len(lanes))
    for lane in concurrent.futures.wait([threads.submit(call_each, names) for names in lanes]).done:
        lane.result()


serve(Caller, run)
