"""The logger "raftlock".

Warnings: a lost lock, a slow release, a wait for a lock of this process, a failed campaign, and (once per
session) a missing agent. Debug: broken streams.
"""

from __future__ import annotations

import logging

log = logging.getLogger("raftlock")
_SILENCE = logging.NullHandler()
log.addHandler(_SILENCE)


def warn_visibly(message: str, *args: object, exc_info: BaseException | None = None) -> None:
    """Log a warning that no exception will repeat. Without a logging configuration, it goes to stderr."""
    log.warning(message, *args, exc_info=exc_info)
    unheard = log.handlers == [_SILENCE] and log.propagate and not logging.root.handlers
    if unheard and logging.lastResort is not None and log.isEnabledFor(logging.WARNING):
        error = None if exc_info is None else (type(exc_info), exc_info, exc_info.__traceback__)
        logging.lastResort.handle(log.makeRecord(log.name, logging.WARNING, "", 0, message, args, error))
