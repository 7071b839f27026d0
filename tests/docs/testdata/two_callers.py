"""Runs an example of docs/protect.md in two callers, each of which adds 1, and prints the sum.

The first caller commits only when the second has read the number, or waits for the lock. So an example
that can lose an update does lose it.
"""

import concurrent.futures
import sqlite3
import sys
import tempfile
import threading
import time

import raftlock


def run(example: str, path: str) -> int:
    has_read = [threading.Event(), threading.Event()]

    def call(caller: int, code: str) -> None:
        class Connection(sqlite3.Connection):
            def commit(self) -> None:
                while caller == 0 and not (has_read[1].is_set() or client.get("report").waiters):
                    time.sleep(0.01)
                super().commit()

        def read_count(db: Connection) -> int:
            [(count,)] = db.execute("SELECT n FROM counts")
            has_read[caller].set()
            return int(count)

        def write_count(db: Connection, count: int) -> None:
            db.execute("UPDATE counts SET n = ?", [count])

        def add_one(db: Connection) -> None:
            write_count(db, read_count(db) + 1)
            db.commit()

        with raftlock.Client() as client:
            exec(code, {**locals(), "db": sqlite3.connect(path, timeout=60, factory=Connection)})

    db = sqlite3.connect(path)
    db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE counts AS SELECT 0 AS n")
    writers = example.split("\n\n")  # an example with two parts has one for each caller
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(call, 0, writers[0])
        while not (has_read[0].wait(0.01) or first.done()):
            pass
        second = pool.submit(call, 1, writers[-1])
        first.result()
        second.result()
    return int(db.execute("SELECT n FROM counts").fetchone()[0])


for example in sys.argv[1:]:
    with tempfile.TemporaryDirectory() as directory:
        print(run(example, f"{directory}/db"))
