"""The agent's words for a holder (internal/names), for the one that the client reads after a timeout."""

import json

from raftlock._reads import Holder, LockInfo


def holder_name(holder: Holder) -> str:
    """Return such as: "billing" (pid 12) of "uid:0@web-1"."""
    pid = f" (pid {holder.pid})" if holder.pid else ""
    program = f"{_quote(holder.command)}{pid} of " if holder.command else ""
    names_agent = not holder.agent or holder.owner.endswith(f"@{holder.agent}")
    return program + _quote(holder.owner) + ("" if names_agent else f" on {_quote(holder.agent)}")


def how_held(lock: LockInfo, holder: Holder) -> str:
    """Return what follows the holder's name."""
    mode = "shared" if lock.shared else "exclusive" if holder.permit is None else "permit"
    others = f", and by {lock.holders - 1} more" if lock.holders > 1 else ""
    waiters = f", {lock.waiters} in the queue" if lock.waiters else ""
    return f" with token {holder.token} in {mode} mode{others}{waiters}"


def _quote(text: str) -> str:
    return json.dumps(text, ensure_ascii=not text.isprintable())
