"""The name under which others see this program's locks."""

import os
import sys

# The agent keeps only 64 bytes. This just keeps the request small.
_SENT_MAX = 1024


def encoded_name(given: str | None) -> bytes:
    """Return the given name, else OTEL_SERVICE_NAME, else the name of the script or module."""
    name = (os.environ.get("OTEL_SERVICE_NAME") or _main_name()) if given is None else given
    return name[:_SENT_MAX].encode(errors="ignore")


def _main_name() -> str:
    # sys.argv is no source: a program that shifts it has an argument in the first place.
    main = sys.modules.get("__main__")
    module: str = getattr(getattr(main, "__spec__", None), "name", "__main__")
    if module not in ("__main__", "_pyrepl.__main__"):
        return module.removesuffix(".__main__")
    # Python deletes __file__ at the script's end, when other threads may still run.
    path = getattr(main, "__file__", None) or getattr(getattr(main, "__loader__", None), "path", None)
    if module != "__main__" or not isinstance(path, str) or path == "<stdin>":
        return "python"
    return os.path.basename(path.removesuffix("/__main__.py"))  # a directory or a zip file
