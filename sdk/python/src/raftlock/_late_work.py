"""The warning for a result whose code may run after the protection has ended, such as a future."""

from __future__ import annotations

import concurrent.futures
import contextlib
import logging
import sys
from collections.abc import AsyncGenerator, Coroutine, Generator
from typing import Any

from raftlock._log import log_later


class LateWork:
    """Warns only once, because such a result may as well be harmless. Each client and guard has one."""

    def __init__(self) -> None:
        self._warned = False

    def check(self, result: object, protection: str, name: str) -> None:
        """Look at what the work under a "lock" or "guard" has returned. This starts and raises nothing."""
        if result is None or self._warned:
            return
        with contextlib.suppress(Exception):  # issubclass and done can run the application's code
            if _is_unfinished(result):
                self._warned = True
                log_later(  # a handler that blocks must not keep the lock
                    logging.WARNING,
                    "the work for %r has returned an unfinished %s; if it does the work, that runs without"
                    " the %s, so wait for its end before you return",
                    name,
                    type(result).__name__,
                    protection,
                )


def _is_unfinished(result: Any) -> bool:
    asyncio = sys.modules.get("asyncio")  # a program without it should not pay for its import
    kind = type(result)  # isinstance would read __class__, which makes a lazy object load its value
    if issubclass(kind, concurrent.futures.Future) or (asyncio and issubclass(kind, asyncio.Future)):
        return not result.done()
    return issubclass(kind, Coroutine | Generator | AsyncGenerator)
