"""A workaround for the TaskGroup of Python 3.11 and 3.12. Delete it when the package needs Python 3.13.

If a child fails while such a group waits for its children, the group cancels its parent task, and never takes
that back (python/cpython#116720). It would look like a stop. So on these versions, a task's cancellations
are observed for as long as it runs code under a lock.
"""

from __future__ import annotations

import asyncio
import sys
from types import FrameType
from typing import Any

GROUPS_LEAK = sys.version_info < (3, 13)


def is_leaked(task: asyncio.Task[Any], caller: FrameType | None) -> bool:
    """Whether the caller of task.cancel is a task group that will leave this cancellation behind."""
    group = caller.f_locals.get("self") if GROUPS_LEAK and caller is not None else None
    if not isinstance(group, asyncio.TaskGroup):
        return False
    return bool(vars(group)["_exiting"]) and vars(group)["_parent_task"] is task
