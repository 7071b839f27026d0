"""The clock that the agent and this process share: the host's CLOCK_BOOTTIME, in nanoseconds.

On macOS it is CLOCK_MONOTONIC_RAW. Unlike time.monotonic, it continues to run while the host is suspended.
"""

import math
import sys
import time
from collections.abc import Callable
from datetime import timedelta

type Clock = Callable[[], int]

SECOND = 1_000_000_000

MACOS = sys.platform == "darwin"
if not MACOS and sys.platform != "linux" and not hasattr(time, "CLOCK_BOOTTIME"):
    raise ImportError(f"raftlock needs Linux or macOS, not {sys.platform}; on Windows, use WSL 2")
# A Python that was built with old headers, such as some of conda's, lacks the name of Linux's clock 7.
_CLOCK = time.CLOCK_MONOTONIC_RAW if MACOS else getattr(time, "CLOCK_BOOTTIME", 7)


def boottime() -> int:
    """Read the clock."""
    return time.clock_gettime_ns(_CLOCK)


def to_seconds(parameter: str, given: float | timedelta) -> float:
    """Return a caller's duration in seconds. Raises TypeError for anything else, such as "5m"."""
    if isinstance(given, timedelta):
        return given.total_seconds()
    if not hasattr(given, "__float__"):
        raise TypeError(f"{parameter} must be a number of seconds or a timedelta, got {given!r:.80}")
    try:
        return float(given)
    except OverflowError:
        return math.inf if given > 0 else -math.inf
