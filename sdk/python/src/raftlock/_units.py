"""The warning about a time so short that its unit must be wrong."""

from __future__ import annotations

from raftlock._log import log

# No minimum time, maximum time or grace below this many seconds can have been meant.
_SHORTEST = 0.001
# The options that were warned of. This is per process, because each run of a scheduled job has a new client.
_warned: dict[str, object] = {}


def warn_if_tiny(parameter: str, seconds: float) -> None:
    """Warn once for each option. scheduled's at_least and the hold_at_least that it passes on are one."""
    if 0 < seconds < _SHORTEST:
        this_call = object()
        if _warned.setdefault(parameter.removeprefix("hold_"), this_call) is this_call:
            log.warning("%s is only %g s. Its unit is seconds: 5 minutes are 300", parameter, seconds)
