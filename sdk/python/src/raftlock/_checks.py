"""Validation of arguments: their types, and the cluster's limits.

A wrong type is a TypeError, and a wrong value an InvalidError. Both name the parameter and the value.
"""

import operator
import re
from datetime import timedelta

from raftlock._clock import SECOND, to_seconds
from raftlock._core.ttls import TTL_MAX, TTL_MIN
from raftlock._errors import InvalidError

NAME_BYTES_MAX = 512
METADATA_BYTES_MAX = 4 << 10
_CONTROL_CHARACTER = re.compile(r"[\x00-\x1f\x7f-\x9f]")


def check_text(parameter: str, text: str) -> int:
    """Return the size of a string in bytes, or raise an error if it cannot be sent."""
    if not isinstance(text, str):
        raise TypeError(f"{parameter} must be a str, got {text!r:.80}")
    try:
        return len(text.encode())
    except UnicodeEncodeError:
        raise InvalidError(f"{parameter} must be valid UTF-8, got {text!r:.80}") from None


def check_filters(**filters: str | None) -> None:
    """Check optional strings."""
    for parameter, text in filters.items():
        if text is not None:
            check_text(parameter, text)


def check_flags(**flags: object) -> None:
    """Raise TypeError for values such as "no", which would count as true."""
    for parameter, flag in flags.items():
        if flag not in (True, False, None):
            raise TypeError(f"{parameter} must be True or False, got {flag!r:.80}")


def check_int(parameter: str, given: int, low: int, high: int) -> int:
    """Return an integer from low to high, or raise an error."""
    try:
        number = operator.index(given)
    except TypeError:
        raise TypeError(f"{parameter} must be an int, got {given!r:.80}") from None
    if not low <= number <= high:
        raise InvalidError(f"{parameter} must be {low} to {high}, got {number}")
    return number


def check_name(name: str, parameter: str = "name") -> None:
    """Raise an error if this is not a valid lock name."""
    size = check_text(parameter, name)
    if not 1 <= size <= NAME_BYTES_MAX:
        raise InvalidError(f"{parameter} must have 1 to {NAME_BYTES_MAX} bytes, got {size}: {name!r:.80}")
    if _CONTROL_CHARACTER.search(name):
        raise InvalidError(f"{parameter} must not have control characters, got {name!r:.80}")


def check_priority(priority: int) -> int:
    """Return the priority, or raise an error if it does not fit into 32 bits."""
    return check_int("priority", priority, -(1 << 31), (1 << 31) - 1)


def check_ask(name: str, why: str) -> None:
    """Check the arguments of ask_release and force_release."""
    check_name(name)
    check_text("why", why)


def check_token(token: int) -> int:
    """Return the token, or raise an error if it does not fit into 64 bits."""
    return check_int("token", token, 0, (1 << 64) - 1)


def ttl_nanos(ttl: float | timedelta) -> int:
    """Convert a caller's TTL to nanoseconds. Raises InvalidError if it is out of range."""
    nanos = to_seconds("ttl", ttl) * SECOND
    if not TTL_MIN <= nanos <= TTL_MAX:  # also refuses NaN
        raise InvalidError(f"ttl must be {TTL_MIN / SECOND} to {TTL_MAX // SECOND} seconds, got {ttl!r}")
    return round(nanos)


def check_metadata(metadata: dict[str, str] | None) -> dict[str, str]:
    """Return a copy of the metadata, or raise an error if the cluster would refuse it."""
    try:
        copy = {} if metadata is None else dict(metadata)
    except TypeError, ValueError:
        raise TypeError(f"metadata must be a dict of str to str, got {metadata!r:.80}") from None
    size = 0
    for key, value in copy.items():
        size += check_text("a key of metadata", key) + check_text(f"metadata[{key!r:.80}]", value)
    if size > METADATA_BYTES_MAX:
        raise InvalidError(f"metadata must have at most {METADATA_BYTES_MAX} bytes, got {size}")
    return copy
