"""Which threads and tasks have lost a lock to an outage or a pause, and may still rely on it."""

from collections.abc import Callable

from raftlock._core.records import Hold


class Lapses:
    """The holds whose lease or session has ended, until their handles are released."""

    def __init__(self) -> None:
        # By the id of the caller, and then by sequence number: the caller, the end of the lease, and the
        # lock's name. The hold itself would keep its client from being garbage-collected.
        self._by_caller: dict[int, dict[int, tuple[Callable[[], object], int, str]]] = {}

    def add(self, hold: Hold) -> None:
        """Note a lost hold."""
        if hold.caller is not None and (caller := hold.caller()) is not None:
            self._by_caller.setdefault(id(caller), {})[hold.seq] = hold.caller, hold.lease_end, hold.name

    def discard(self, hold: Hold) -> None:
        """Forget a hold, if it is there."""
        key = id(hold.caller and hold.caller())
        if (lapses := self._by_caller.get(key)) is not None:
            lapses.pop(hold.seq, None)
            if not lapses:
                del self._by_caller[key]

    def clear(self) -> None:
        """Forget all holds."""
        self._by_caller.clear()

    def first_since(self, caller: object, since: int) -> str | None:
        """Return the name of such a lock of this caller, whose lease lasted at least until `since`."""
        lapses = self._by_caller.get(id(caller), {})
        return next(
            (name for taker, end, name in lapses.values() if taker() is caller and end >= since), None
        )
