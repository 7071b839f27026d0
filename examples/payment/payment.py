#!/usr/bin/env python3
"""A payment that must happen once, although the client retries.

The bank here takes whatever it is told, as many times as it is told. So a client
looks whether the order is paid, and pays if not. Three things can go
wrong with that, and happen here:

    two clients look before either pays       the lock makes look and payment one step
    a client is stopped between the two       the bank's guard refuses its late payment:
                                              the token is lower than one it has seen
    a client dies after it has paid           the next one looks, and finds the payment

The example fails (exit status 1) if the order was paid more than once.

    examples/payment/payment.py
    examples/payment/payment.py --without-lock     # and so it fails
    examples/payment/payment.py --without-guard    # and so too

A bank that takes an idempotency key does all of this by itself: then use the key,
and no lock.
"""

import argparse
import contextlib
import os
import signal
import sqlite3
import subprocess
import sys
import tempfile
from collections.abc import Iterator

try:
    import raftlock
except ImportError:
    sys.exit("This example needs the Python SDK: pip install ./sdk/python")

ORDER = "order-42"
LOCK = f"examples/payment/{ORDER}"
# Short, so that the stopped client's lease soon expires. In production it must be
# longer than an election (up to 3 s).
TTL = 1.0
PATIENCE = 30.0  # seconds; limits every wait, so the example exits even without an agent


class Bank:
    """A stand-in for a remote payment service. It stores payments in SQLite."""

    def __init__(self, path: str, *, guarded: bool) -> None:
        self.path, self.guarded = path, guarded
        with self._open() as db:
            db.execute("CREATE TABLE IF NOT EXISTS payments (reference TEXT, by_client TEXT)")

    def payments(self, reference: str, token: int | None = None) -> list[str]:
        """Return who has paid, and record the token to fence off clients with lower tokens.

        Without the token, a late payment could still arrive after this read.
        """
        with self._transaction(reference, token) as db:
            rows = db.execute("SELECT by_client FROM payments WHERE reference = ?", (reference,))
            return [row[0] for row in rows]

    def pay(self, reference: str, client: str, token: int | None) -> None:
        """Pay, unless the bank has seen a higher token: then raise raftlock.StaleTokenError."""
        with self._transaction(reference, token) as db:
            db.execute("INSERT INTO payments VALUES (?, ?)", (reference, client))

    @contextlib.contextmanager
    def _transaction(self, reference: str, token: int | None) -> Iterator[sqlite3.Connection]:
        with self._open() as db:
            db.execute("BEGIN IMMEDIATE")
            if self.guarded and token is not None:
                raftlock.Guard.check_within(db, reference, token)
            yield db
            db.execute("COMMIT")

    def _open(self) -> contextlib.closing[sqlite3.Connection]:
        return contextlib.closing(sqlite3.connect(self.path, isolation_level=None, timeout=PATIENCE))


def say(*words: object) -> None:
    print(*words, flush=True)


def told(word: str) -> None:
    """Simulate a slow step: block until the parent process sends this word on stdin."""
    if sys.stdin.readline().strip() != word:
        sys.exit(1)


def pay(client: str, bank: Bank, token: int | None, slow: bool, dies: bool) -> None:
    try:
        if bank.payments(ORDER, token):
            say(client, "finds it paid")
            return
        say(client, "finds no payment")
        if slow:
            told("go on")
        bank.pay(ORDER, client, token)
    except raftlock.StaleTokenError:
        say(client, "is refused: somebody else has looked since")
        return
    if dies:
        os.kill(os.getpid(), signal.SIGKILL)  # crash before reporting the payment
    say(client, "pays")


def client_main(args: argparse.Namespace, bank: Bank) -> None:
    if args.without_lock:
        pay(args.client, bank, None, args.slow, args.dies)
        return
    with raftlock.Client(ttl=TTL if args.slow else PATIENCE / 2) as client:
        try:
            with client.lock(LOCK, timeout=PATIENCE) as held:
                pay(args.client, bank, held.token, args.slow, args.dies)
        except raftlock.LostError:
            pass  # harmless: the payment either arrived in time or was refused by the guard


def start(name: str, args: argparse.Namespace, *how: str) -> subprocess.Popen[str]:
    command = [sys.executable, __file__, "--client", name, "--bank", args.bank, *how]
    command += ["--without-lock"] * args.without_lock + ["--without-guard"] * args.without_guard
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def story(args: argparse.Namespace, bank: Bank) -> None:
    first = start("client 1", args, "--slow")
    try:
        assert first.stdout is not None
        print(first.stdout.readline().strip())
        first.send_signal(signal.SIGSTOP)
        print("client 1 is stopped before it pays; the customer tries again")

        said, _ = start("client 2", args, "--dies").communicate(timeout=2 * PATIENCE)
        print(said.strip())
        print("client 2 dies after it has paid; the customer tries again")

        first.send_signal(signal.SIGCONT)
        said, _ = first.communicate("go on\n", timeout=2 * PATIENCE)
        print(said.strip())
        said, _ = start("client 3", args).communicate(timeout=2 * PATIENCE)
        print(said.strip())
    finally:
        first.kill()
        first.wait()

    payments = bank.payments(ORDER)
    if len(payments) != 1:
        sys.exit(f"FAILED: paid {len(payments)} times, by {' and '.join(payments)}")
    print(f"ok: paid once, by {payments[0]}")


def need_agent() -> None:
    """Exit with one message if there is no agent, rather than with an error from each process."""
    with raftlock.Client() as client:
        try:
            client.get(LOCK, timeout=5)
        except raftlock.RaftLockError as error:
            sys.exit(f'{error}\nStart an agent with "make run", and set RAFTLOCK_SOCKET as it says.')


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--without-lock", action="store_true", help="leave the lock out, to see what it is for"
    )
    parser.add_argument("--without-guard", action="store_true", help="leave the bank's guard out, likewise")
    parser.add_argument("--client", help=argparse.SUPPRESS)  # internal: runs a child process
    parser.add_argument("--bank", help=argparse.SUPPRESS)
    parser.add_argument("--slow", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--dies", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.client:
        client_main(args, Bank(args.bank, guarded=not args.without_guard))
        return
    if not args.without_lock:
        need_agent()
    with tempfile.TemporaryDirectory() as directory:
        args.bank = f"{directory}/bank.db"
        story(args, Bank(args.bank, guarded=not args.without_guard))


if __name__ == "__main__":
    main()
