"""As holder.py, with the example client of the line protocol."""

import os
import sys

from client import Session

session = Session(os.environ["RAFTLOCK_SOCKET"], ttl_ms=3_600_000, timeout=300)
held = session.lock("lines")
print("held", flush=True)
for line in sys.stdin:
    session.lock("lines/" + line.strip()).unlock()
    print(str(held.valid()).lower(), flush=True)
