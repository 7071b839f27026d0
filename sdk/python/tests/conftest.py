"""A real agent, which all tests share that need one, and scripts that run as separate processes."""

import itertools
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

import raftlock

BOOTTIME = getattr(time, "CLOCK_BOOTTIME", 7)  # some builds of Python lack the name
ROOT = Path(__file__).resolve().parents[3]
os.environ.setdefault("RAFTLOCK_SIDECAR", str(ROOT / "bin" / "raftlock-sidecar"))

# Tests with random cases use these seeds, which are the same each time.
# `make release-check STEPS=search` looks for unknown bugs: it sets RAFTLOCK_SEED to a new number,
# and the seeds begin there.
FIRST_SEED = int(os.environ.get("RAFTLOCK_SEED") or 0)
SEEDS = range(FIRST_SEED, FIRST_SEED + 20)


class Agent:
    """An agent that is a cluster by itself."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.socket = str(directory / "raftlock.sock")
        self.log = directory.parent / f"{directory.name}.log"
        self.address = own_address()
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        binary = Path(os.environ["RAFTLOCK_SIDECAR"])
        assert binary.exists(), f"{binary} is missing: make build"
        flags = ["--dev", "--dev-dir", self.directory, "--bind", self.address]
        flags += ["--gossip-port", "7946", "--peer-port", "7950"]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen([binary, *flags], stdout=log, stderr=log)
        try:
            with raftlock.Client(self.socket) as client, client.lock("ready", timeout=60):
                pass
        except raftlock.RaftLockError as err:
            raise AssertionError(self.log.read_text()) from err

    def stop(self, sig: int = signal.SIGTERM) -> None:
        if self.process is not None:
            self.process.send_signal(sig)
            self.process.wait(30)
            self.process = None


AGENTS = itertools.count()


def own_address() -> str:
    """Return a loopback address that no other process uses.

    A free port of 127.0.0.1 could be taken by another process before the agent starts, or restarts.
    """
    pid = os.getpid()
    return f"127.{240 + next(AGENTS) % 10}.{pid >> 8 & 255}.{pid & 255}"


@pytest.fixture(scope="session")
def agent(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Agent]:
    it = Agent(tmp_path_factory.mktemp("agent"))
    it.start()
    yield it
    it.stop()


@pytest.fixture
def own_agent(tmp_path: Path) -> Iterator[Agent]:
    """An agent that the test may stop."""
    it = Agent(tmp_path / "agent")
    it.directory.mkdir()
    it.start()
    yield it
    it.stop(signal.SIGKILL)


@pytest.fixture
def client(agent: Agent) -> Iterator[raftlock.Client]:
    with raftlock.Client(agent.socket) as it:
        yield it


@pytest.fixture
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Widen the SDK's limits of one second for an answer of the agent, which a busy host can miss."""
    for limit in ("_lock.ONE_TRY", "_client.ONE_TRY", "_aio.ONE_TRY", "_redis_base._UNDO_TIMEOUT"):
        monkeypatch.setattr(f"raftlock.{limit}", 30.0)


# Python warns of every fork in a process with threads, which the tests do on purpose.
WARNINGS = ["-W", "error::ResourceWarning", "-W", "ignore:This process:DeprecationWarning"]


def script(text: str, *args: str, **kwargs: object) -> subprocess.Popen[str]:
    """Start a Python process that runs text."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    return subprocess.Popen(
        [sys.executable, "-X", "faulthandler", *WARNINGS, "-c", text, *args],
        **{**pipes, **kwargs},
    )


def outputs(process: subprocess.Popen[str], seconds: float = 60.0) -> tuple[str, str]:
    """Wait for the end of a script. If it does not end, fail with the stacks of its threads."""
    try:
        return process.communicate(timeout=seconds)
    except subprocess.TimeoutExpired:
        process.send_signal(signal.SIGABRT)
        _, err = process.communicate(timeout=10)
        raise AssertionError(f"it did not end in {seconds} s:\n{err}") from None


def eventually(true: object, seconds: float = 30.0) -> None:
    """Wait until a condition is true that depends on another process or thread."""
    end = time.monotonic() + seconds
    while not true():  # type: ignore[operator]
        assert time.monotonic() < end, "the condition did not become true"
        time.sleep(0.01)
