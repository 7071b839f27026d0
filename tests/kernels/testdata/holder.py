"""Take a lock. For each line of input, use the session again and print whether the lock is held."""

import sys

import raftlock

client = raftlock.Client(ttl=3600)
held = client.lock("python")
print("held", flush=True)
for line in sys.stdin:
    client.lock("python/" + line.strip()).release()
    print(str(held.valid()).lower(), flush=True)
