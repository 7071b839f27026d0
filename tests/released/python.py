"""Prints what the Python SDK exports, one a line: "Client.lock: ttl=None"."""

import importlib
import inspect
import pkgutil

import raftlock


def show_call(name, call):
    """Shows what a call must have, then each argument that it may have."""
    try:
        found = inspect.signature(call).parameters.values()
    except (TypeError, ValueError):  # a builtin's
        return
    given = [p.replace(annotation=p.empty) for p in found if p.name != "self" and not p.name.startswith("_")]
    print(f"{name}: call({', '.join(p.name for p in given if p.default is p.empty)})")
    for place, p in enumerate(given, 1):
        if p.default is not p.empty:
            print(f"{name}: {p}" + (f" (argument {place})" if p.kind is p.POSITIONAL_OR_KEYWORD else ""))


def show_class(name, cls):
    if issubclass(cls, Exception):
        known = [b.__name__ for b in cls.__mro__[1:] if b.__name__ not in ("Exception", "BaseException", "object")]
        print(f"{name}: is {', '.join(known)}")
        if cls is not raftlock.RaftLockError:
            return
    elif "." in name or not name.endswith("Lock"):  # clients make these
        show_call(name, cls)
    members = {m for m in dir(cls) if not m.startswith("_") and not hasattr(Exception, m)}
    members |= set(getattr(cls, "__dataclass_fields__", ()))
    members |= {m for m in ("__enter__", "__aenter__", "__await__") if hasattr(cls, m)}
    for member in sorted(members):
        print(f"{name}: {member}")
    for member in sorted(members):
        if callable(getattr(cls, member, None)) and not member.startswith("_"):
            show_call(f"{name}.{member}", inspect.getattr_static(cls, member))


def show(name, value):
    if inspect.isclass(value):
        show_class(name, value)
    elif inspect.isfunction(value):
        show_call(name, value)
    else:
        print(f"{name}: {value!r}")


for exported in sorted(raftlock.__all__):
    show(exported, getattr(raftlock, exported))
for found in pkgutil.iter_modules(raftlock.__path__):  # the adapters
    if not found.name.startswith("_"):
        module = importlib.import_module(f"raftlock.{found.name}")
        own = [n for n, v in vars(module).items() if n[0] != "_" and getattr(v, "__module__", "") == module.__name__]
        for exported in sorted(getattr(module, "__all__", own)):
            show(f"{found.name}.{exported}", getattr(module, exported))
