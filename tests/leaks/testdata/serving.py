"""What the two workers for Python share. ../doc.go has the protocol."""

import asyncio
import contextlib
import ctypes
import gc
import json
import os
import sys
from collections.abc import Callable, Iterator
from typing import Any

MOMENT = 0.05
HOUR = 3600


class BrokenStep(Exception):
    """The error of work that fails on purpose."""


@contextlib.contextmanager
def expect(error: type[BaseException]) -> Iterator[None]:
    with contextlib.suppress(error):
        yield
        raise AssertionError(f"the call did not raise {error.__name__}")


class MallocInfo(ctypes.Structure):
    """The result of glibc's mallinfo2."""

    _fields_ = (
        ("before", ctypes.c_size_t * 4),
        ("hblkhd", ctypes.c_size_t),
        ("between", ctypes.c_size_t * 2),
        ("uordblks", ctypes.c_size_t),
        ("after", ctypes.c_size_t * 2),
    )


# With PYTHONMALLOC=malloc this counts all objects. Unlike tracemalloc, it also sees protobuf's C code.
mallinfo = ctypes.CDLL(None).mallinfo2
mallinfo.restype = MallocInfo


def count(kind: type) -> int:
    return sum(issubclass(type(thing), kind) for thing in gc.get_objects())


def measure() -> dict[str, int]:
    gc.collect()
    info = mallinfo()
    return {
        "heap": info.uordblks + info.hblkhd,
        "threads": len(os.listdir("/proc/self/task")),
        "tasks": count(asyncio.Task),
        "timers": sum(type(t) is asyncio.TimerHandle and not t.cancelled() for t in gc.get_objects()),
    }


def serve(new_caller: Callable[[str, float], object], run: Callable[[Any, list[list[str]]], None]) -> None:
    """Answer commands. A caller has a method for each way. run calls one with the names of each lane."""
    callers: dict[str, object] = {}
    for line in sys.stdin:
        answer = "ok"
        match line.split():
            case ["use", socket, ttl_ms]:
                if line not in callers:
                    callers[line] = new_caller(socket, int(ttl_ms) / 1000)
                caller = callers[line]
            case ["measure"]:
                answer = f"ok {json.dumps(measure())}"
            case [way, prefix, lanes, each]:
                names = [f"{prefix}{i}" for i in range(int(lanes) * int(each))]
                try:
                    run(getattr(caller, way), [names[lane :: int(lanes)] for lane in range(int(lanes))])
                except Exception as error:
                    answer = f"failed {error!r}"
        print(answer, flush=True)
    os._exit(0)  # the elections never end
