"""The logger "raftlock".

Warnings: a lost lock, a slow release, and (once per session) a missing agent. Debug: broken streams.
"""

from __future__ import annotations

import logging

log = logging.getLogger("raftlock")
log.addHandler(logging.NullHandler())
