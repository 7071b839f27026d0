#!/usr/bin/env python3
"""Guests of a restaurant book tables, each at another host of the cluster.

While a guest decides, the table is locked: others take the next one instead of
waiting (try_lock), and can read who decides (metadata). A guest whose program
dies gives the table back at that instant. A booking is written with the lock's
token, so that one who decided for too long cannot write over a later guest's.
The example fails (exit status 1) if a table is booked twice.

    examples/reservation/reservation.py
    examples/reservation/reservation.py --without-lock    # and so it fails
"""

import argparse
import contextlib
import sqlite3
import subprocess
import sys
import tempfile
from collections.abc import Iterator

try:
    import raftlock
except ImportError:
    sys.exit("This example needs the Python SDK: pip install ./sdk/python")

TABLES = 3
PREFIX = "examples/table/"
PATIENCE = 30.0  # seconds; limits every wait, so the example exits even without an agent


@contextlib.contextmanager
def database(path: str) -> Iterator[sqlite3.Connection]:
    with contextlib.closing(sqlite3.connect(path, isolation_level=None, timeout=PATIENCE)) as db:
        db.execute("CREATE TABLE IF NOT EXISTS bookings (place INTEGER, guest TEXT)")
        yield db


@contextlib.contextmanager
def transaction(path: str, place: int, token: int | None) -> Iterator[sqlite3.Connection]:
    """Begin a transaction, and check in it that the database has seen no higher token."""
    with database(path) as db:
        db.execute("BEGIN IMMEDIATE")
        if token is not None:
            raftlock.Guard.check_within(db, f"{PREFIX}{place}", token)
        yield db
        db.execute("COMMIT")


def booked(path: str, place: int, token: int | None) -> bool:
    """Check whether the table is booked. This also fences off guests with lower tokens."""
    with transaction(path, place, token) as db:
        return db.execute("SELECT 1 FROM bookings WHERE place = ?", (place,)).fetchone() is not None


def book(path: str, place: int, guest: str, token: int | None) -> None:
    with transaction(path, place, token) as db:
        db.execute("INSERT INTO bookings VALUES (?, ?)", (place, guest))


def say(*words: object) -> None:
    print(*words, flush=True)


def guest_comes(guest: str, path: str, without_lock: bool) -> None:
    """Run one guest's program."""
    with raftlock.Client() as client:
        for place in range(1, TABLES + 1):
            try:
                held = (
                    contextlib.nullcontext()
                    if without_lock
                    else client.try_lock(f"{PREFIX}{place}", metadata={"guest": guest}, timeout=PATIENCE)
                )
            except raftlock.BusyError:
                continue  # another guest holds this table's lock; try the next table
            with held as lock:
                token = lock.token if lock else None
                if booked(path, place, token):
                    continue
                say(guest, "decides about table", place)
                sys.stdin.read()  # simulate deciding: block until the parent closes stdin
                book(path, place, guest, token)
                say(guest, "books table", place)
                return
    say(guest, "finds no table")


def start(guest: str, path: str, without_lock: bool) -> subprocess.Popen[str]:
    command = [sys.executable, __file__, "--guest", guest, "--database", path]
    if without_lock:
        command.append("--without-lock")
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def says(guest: subprocess.Popen[str]) -> None:
    assert guest.stdout is not None
    print(guest.stdout.readline().strip() or "(nothing)")


def evening(path: str, without_lock: bool) -> None:
    """Run the guests, and check the bookings."""
    first = start("Ada", path, without_lock)
    try:
        says(first)
        if not without_lock:
            with raftlock.Client() as client:
                for lock in client.locks(prefix=PREFIX):
                    print(lock.name, "is held by", lock.metadata["guest"])
    finally:
        first.kill()
        first.communicate()
    print("Ada's program dies")
    if not without_lock:
        with raftlock.Client() as client:
            client.lock(f"{PREFIX}1", timeout=PATIENCE).release()  # wait for the dead guest's lock

    guests = [start(name, path, without_lock) for name in ("Ben", "Cleo", "Dora", "Emil")]
    for guest in guests:
        says(guest)  # wait until every guest has picked a table or found none
    for guest in guests:
        said, _ = guest.communicate(timeout=PATIENCE)
        print(said, end="")

    with database(path) as db:
        bookings = db.execute("SELECT place, guest FROM bookings ORDER BY place").fetchall()
    places = [place for place, _ in bookings]
    if sorted(places) != list(range(1, TABLES + 1)):
        sys.exit(f"FAILED: the bookings are {bookings}")
    print(f"ok: {TABLES} tables, each booked once")


def need_agent() -> None:
    """Exit with one message if there is no agent, rather than with an error from each process."""
    with raftlock.Client() as client:
        try:
            client.get(f"{PREFIX}1", timeout=5)
        except raftlock.RaftLockError as error:
            sys.exit(f'{error}\nStart an agent with "make run", and set RAFTLOCK_SOCKET as it says.')


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--without-lock", action="store_true", help="leave the lock out, to see what it is for"
    )
    parser.add_argument("--guest", help=argparse.SUPPRESS)  # internal: runs a child process
    parser.add_argument("--database", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.guest:
        guest_comes(args.guest, args.database, args.without_lock)
        return
    if not args.without_lock:
        need_agent()
    with tempfile.TemporaryDirectory() as directory:
        evening(f"{directory}/bookings.db", args.without_lock)


if __name__ == "__main__":
    main()
