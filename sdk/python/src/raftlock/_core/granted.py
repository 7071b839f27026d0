"""Finds a session's holds by name, at a cost that does not depend on how many it has."""

from collections import OrderedDict

from raftlock._core.records import Hold, State


class Granted:
    """The holds that were granted and have not ended, oldest first."""

    def __init__(self) -> None:
        # Each hold is under (name, 0) and under (name, the id of its owner).
        self._holds: dict[tuple[str, int], OrderedDict[Hold, None]] = {}

    def add(self, hold: Hold) -> None:
        """Add a hold."""
        hold.owner_id = id(hold.owner and hold.owner())
        for key in (hold.name, 0), (hold.name, hold.owner_id):
            self._holds.setdefault(key, OrderedDict())[hold] = None

    def discard(self, hold: Hold) -> None:
        """Remove a hold, if it is there."""
        for key in (hold.name, 0), (hold.name, hold.owner_id):
            same = self._holds.get(key)
            if same is not None:
                same.pop(hold, None)
                if not same:
                    del self._holds[key]

    def oldest(self, name: str) -> Hold | None:
        """Return the oldest hold of this lock."""
        return next((h for h in self._holds.get((name, 0), ()) if h.state is State.HELD), None)

    def of(self, owner: object, name: str) -> Hold | None:
        """Return the oldest hold of this lock that this thread or task has taken."""
        for hold in self._holds.get((name, id(owner)), ()):
            if hold.state is State.HELD and hold.owner is not None and hold.owner() is owner:
                return hold
        return None
