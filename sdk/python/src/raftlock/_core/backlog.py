"""The acquires that wait in this process, because their session has too many unanswered requests.

The oldest goes first, unless callers are giving up: it would then leave before its answer came, so the newest
goes first. Acquires of one lock keep their order, and the oldest gets some of the turns. The agent and the Go
SDK do the same (internal/backlog).
"""

from collections import OrderedDict
from collections.abc import Callable, Iterator

from raftlock._core.records import Hold
from raftlock._proto import session_pb2 as pb

OVERTAKES_EACH = 8  # how many may overtake the oldest for each caller that gives up
OLDEST_EVERY = 16  # the oldest gets at least one of this many turns

type MakeMessage = Callable[[int], pb.SessionRequest]


class Backlog:
    """A hold is in the backlog if it is in _all. After Ctrl-C, _by_name may have others too."""

    def __init__(self) -> None:
        self._all: OrderedDict[Hold, MakeMessage] = OrderedDict()
        self._by_name: dict[str, OrderedDict[Hold, None]] = {}
        self._overtakes = 0  # how many more acquires may overtake the oldest
        self._overtaken = 0  # how many have overtaken since the oldest last had a turn

    def __len__(self) -> int:
        return len(self._all)

    def __contains__(self, hold: Hold) -> bool:
        return hold in self._all

    def __iter__(self) -> Iterator[Hold]:
        return iter(list(self._all))

    def push(self, hold: Hold, make_message: MakeMessage) -> None:
        """Add an acquire."""
        self._by_name.setdefault(hold.name, OrderedDict())[hold] = None
        self._all[hold] = make_message

    def discard(self, hold: Hold) -> None:
        """Remove an acquire, if it is there."""
        self._all.pop(hold, None)
        same = self._by_name.get(hold.name)
        if same is not None:
            same.pop(hold, None)
            if not same:
                del self._by_name[hold.name]

    def gave_up(self) -> None:
        """Note that a caller has given up on an acquire that had no answer yet, sent or not."""
        self._overtakes = min(self._overtakes + OVERTAKES_EACH, len(self._all))

    def pop(self) -> tuple[Hold, MakeMessage]:
        """Remove and return the acquire to send next."""
        self._overtaken += 1
        if self._overtakes and self._overtaken < OLDEST_EVERY:
            hold = next(h for h in self._by_name[next(reversed(self._all)).name] if h in self._all)
            self._overtakes -= 1
        else:
            hold, self._overtaken = next(iter(self._all)), 0
        make_message = self._all[hold]
        self.discard(hold)
        self._overtakes = min(self._overtakes, len(self._all))
        return hold, make_message
