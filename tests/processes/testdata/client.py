"""A client under fire that uses the Python SDK.

It does what client_test.go's does, and writes the same log.
"""

import json
import os
import random
import sys
import threading
import time

import raftlock

NANOS = 1_000_000_000


def clock():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class Client:
    def __init__(self, load):
        self.load = load
        self.log = os.open(load["Log"], os.O_CREAT | os.O_APPEND | os.O_WRONLY, 0o600)
        self.mutex = threading.Lock()
        self.ops = self.sessions = 0
        self.over = threading.Event()

    def note(self, do, **fields):
        os.write(self.log, (json.dumps({"at": clock(), "do": do, **fields}) + "\n").encode())

    def number(self, what):
        with self.mutex:
            setattr(self, what, getattr(self, what) + 1)
            return getattr(self, what)

    def work(self, seed):
        chance = random.Random(seed)
        while not self.over.is_set():
            session = self.number("sessions")
            client = raftlock.Client(self.load["Socket"], ttl=self.load["TTL"] / NANOS)
            for _ in range(chance.randint(10, 50)):
                if self.over.is_set():
                    break
                self.turn(client, session, chance)
                time.sleep(min(1, chance.expovariate(NANOS / self.load["Pause"])))
            # A close that waited in vain leaves the session to its lease, and says
            # nothing: so nothing is concluded from it.
            self.note("close", session=session)
            client.close()

    def turn(self, client, session, chance):
        kind = chance.choice(["hot", "cold"])
        name = f"{self.load['Prefix']}{kind}-{chance.randrange(self.load[kind.title()])}"
        op = self.number("ops")
        if chance.random() < 0.3:
            self.note("read", op=op, lock=name)
            try:
                info = client.get(name, timeout=3)
            except raftlock.RaftLockError:
                return
            self.note("told", op=op, outcome="done", token=info.holder.token if info.holder else 0, holder=info.metadata.get("id", ""))
            return
        take = chance.choice([client.lock, client.try_lock])
        self.note("acquire", op=op, session=session, lock=name, ttl=self.load["TTL"], watched=True)
        try:
            held = take(name, timeout=chance.random(), metadata={"id": f"{self.load['Name']}/{op}"})
            token = held.token
        except raftlock.HeldError:
            self.note("acquired", op=op, outcome="held")
            return
        except raftlock.RaftLockError as err:
            self.note("acquired", op=op, outcome="void" if err.applied == "no" else "unknown")
            return
        self.note("acquired", op=op, outcome="done", token=token)
        for _ in range(chance.randint(1, 4)):
            at = clock()
            deadline, valid = round(held.deadline * NANOS), held.valid()
            self.note("look", at=at, op=op, deadline=deadline, valid=valid)
            time.sleep(0.005)
        self.note("release", op=op)
        try:
            held.release(timeout=10)
        except raftlock.RaftLockError as err:
            self.note("released", op=op, outcome="void" if err.applied == "no" else "unknown")
            return
        self.note("released", op=op, outcome="done")


def main():
    load = json.loads(sys.argv[1])
    client = Client(load)
    workers = [threading.Thread(target=client.work, args=(load["Seed"] + n,)) for n in range(load["Workers"])]
    for worker in workers:
        worker.start()
    sys.stdin.read()
    client.over.set()
    for worker in workers:
        worker.join()


main()
