"""The warning for a result whose code may run after the protection has ended, such as a future."""

from __future__ import annotations

import concurrent.futures
import contextlib
import sys
from collections.abc import AsyncGenerator, Coroutine, Generator
from typing import Any

from raftlock._log import log


class LateWork:
    """Warns only once, because such a result may as well be harmless. Each client and guard has one."""

    def __init__(self) -> None:
        self._warned = False

    def check(self, result: object, protection: str, name: str) -> None:
        """Look at what the work under a "lock" or "guard" has returned. This starts and raises nothing."""
        if result is None or self._warned:
            return
        with contextlib.suppress(Exception):  # isinstance and done can run the application's code
            if _is_unfinished(result):
                self._warned = True
                log.warning(
                    "the work for %r has returned an unfinished %s; if it does the work, that runs without"
                    " the %s, so wait for its end before you return",
                    name,
                    type(result).__name__,
                    protection,
                )


def _is_unfinished(result: Any) -> bool:
    asyncio = sys.modules.get("asyncio")  # a program without it should not pay for its import
    if isinstance(result, concurrent.futures.Future) or (asyncio and asyncio.isfuture(result)):
        return not result.done()
    return isinstance(result, Coroutine | Generator | AsyncGenerator)
