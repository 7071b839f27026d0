"""Makes two mistakes of which the client warns, and then waits until it is killed."""

import contextlib
import logging
import sys
import threading

import raftlock


def lead(term: raftlock.Lock, ended: threading.Event) -> None:
    raise KeyError("amount")


logging.basicConfig()
client = raftlock.Client()
with contextlib.suppress(KeyError):
    raftlock.Election(client, "debits/collector").run(lead)
with client.lock(sys.argv[1]), client.lock(sys.argv[1]):
    pass
