"""Exempts this package's modules from `python -X lazy_imports=all`.

Generated protobuf modules import each other only for a side effect, which a lazy import skips. And a
finalizer that releases a lock at the interpreter's exit can no longer import anything.
"""

import sys

_EAGER = ("raftlock.", "google.protobuf.", "google.rpc.")


def keep_imports_eager() -> None:
    """Add a filter to the application's own, if all imports are lazy."""
    if sys.get_lazy_imports() != "all":
        return
    others = sys.get_lazy_imports_filter()

    def is_lazy(importer: str | None, name: str, names: tuple[str, ...] | None) -> bool:
        return not (importer or "").startswith(_EAGER) and (others is None or others(importer, name, names))

    sys.set_lazy_imports_filter(is_lazy)
