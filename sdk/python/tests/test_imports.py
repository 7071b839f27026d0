"""Imports go in one direction, and the state machine has no sockets, threads, tasks or clock."""

import ast
import graphlib
from pathlib import Path

from conftest import outputs, script

import raftlock

SOURCES = Path(raftlock.__file__).parent
# What the state machine may import. Of these, only raftlock._event uses threading: callers wait for
# its events, and the state machine only sets them.
ALLOWED_IN_CORE = {
    "bisect", "collections", "collections.abc", "enum", "functools",
    "raftlock._clock", "raftlock._errors", "raftlock._event", "raftlock._proto.session_pb2",
}  # fmt: skip


def modules():
    """All modules of the package, without those that are generated."""
    for path in SOURCES.rglob("*.py"):
        if path.parent.name != "_proto":
            parts = path.relative_to(SOURCES.parent).with_suffix("").parts
            yield ".".join(part for part in parts if part != "__init__"), path


def imports(path):
    """Each (module, name) that a file imports, also inside functions and under TYPE_CHECKING."""
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from ((alias.name, "") for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path} has a relative import, which this test cannot follow"
            for alias in node.names:
                module = f"{node.module}.{alias.name}"
                there = SOURCES.parent / (module.replace(".", "/") + ".py")
                yield (module, "") if there.exists() else (node.module, alias.name)


def test_no_circle_of_imports():
    graph = {module: {imported for imported, _ in imports(path)} for module, path in modules()}
    assert "raftlock._core.core" in graph["raftlock._session"]
    assert list(graphlib.TopologicalSorter(graph).static_order())  # CycleError names the circle


def test_the_state_machine_does_not_communicate():
    """It opens no socket, starts no thread or task, and reads no clock but the one that it is given."""
    core = {module: path for module, path in modules() if module.startswith("raftlock._core")}
    for module, path in core.items():
        for imported, name in imports(path):
            assert imported in ALLOWED_IN_CORE or imported in core, f"{module} imports {imported}"
            assert name != "boottime", module


def test_asyncio_and_sqlite_are_loaded_when_they_are_used():
    show = "print(sorted({'asyncio', 'sqlite3'} & set(sys.modules)))"
    without_traces = "import sys; sys.modules['opentelemetry'] = None"  # some versions import asyncio
    process = script(f"{without_traces}; import raftlock; {show}; from raftlock import *; {show}")
    assert outputs(process) == ("[]\n['asyncio', 'sqlite3']\n", "")


ALL_LAZY = """
import sys
asked = set()
# A filter with this module's globals would keep them from being finalized.
sys.set_lazy_imports_filter(eval("lambda importer, *_: asked.add(importer) or True", {"asked": asked}))
import raftlock
class Service:
    def __del__(self):
        valid = self.held.valid()
        self.held.release()
        self.client.close()
        print(valid)
service = Service()
client = service.client = raftlock.Client(sys.argv[1], ttl=3600, lease_on_exit=True)
print(client.get("imports/lazy").held)
try:
    client.release("imports/lazy", "nobody")
except raftlock.RaftLockError:
    print("refused", len(asked) > 3)
service.held = client.lock("imports/lazy")
"""


def test_all_imports_can_be_lazy(agent, client, monkeypatch):
    monkeypatch.setenv("PYTHON_LAZY_IMPORTS", "all")
    assert outputs(script(ALL_LAZY, agent.socket)) == ("False\nrefused True\nTrue\n", "")
    assert not client.get("imports/lazy").held
