"""Acknowledgements, sent with every request, that let the agent discard its stored answers."""

import bisect

# The maximum number of out-of-order acknowledgements in one request. Later requests carry the rest.
ABOVE_MAX = 4096
# Only one in len(above) // LIST_SHARE of the frequent requests carries them, at least one in UNLISTED_MAX.
LIST_SHARE = 16
UNLISTED_MAX = 64


class Acks:
    """The acknowledged sequences: all up to mark, and those in above, which is sorted.

    For example, if 1, 2, 3 and 5 are acknowledged, mark is 3 and above is [5].
    """

    def __init__(self) -> None:
        self.mark = 0
        self.above: list[int] = []
        self._unlisted = 0  # how many requests were made since the last one that carried above

    def add(self, seq: int) -> None:
        """Acknowledge seq. This is idempotent."""
        if seq <= self.mark:
            return
        if seq == self.mark + 1 and not self.above:  # the usual case: answers arrive in order
            self.mark = seq
            return
        at = bisect.bisect_left(self.above, seq)
        if at < len(self.above) and self.above[at] == seq:
            return
        self.above.insert(at, seq)
        n = 0
        while n < len(self.above) and self.above[n] == self.mark + 1:
            self.mark += 1
            n += 1
        del self.above[:n]

    def for_message(self, *, frequent: bool = False) -> tuple[int, list[int]]:
        """Return the cumulative acknowledgement, and up to ABOVE_MAX out-of-order ones."""
        self._unlisted += 1
        if frequent and self._unlisted < min(len(self.above) // LIST_SHARE, UNLISTED_MAX):
            return self.mark, []
        self._unlisted = 0
        return self.mark, self.above[:ABOVE_MAX]
