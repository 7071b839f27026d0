"""The code for macOS runs here, in a Python that lacks what only Linux has."""

import os

from conftest import Agent, outputs, script

ON_A_MAC = """
import asyncio, ctypes, os, sys, time
time.CLOCK_MONOTONIC_RAW = vars(time).pop("CLOCK_BOOTTIME", 7)  # the clock of this agent
del ctypes.CDLL
for name in dir(os):
    if name.startswith(("eventfd", "EFD_", "pidfd")):
        delattr(os, name)
sys.platform = "darwin"
import raftlock

def descriptors():
    return len(os.listdir("/proc/self/fd"))

raftlock.Client().status()
before = descriptors()
with raftlock.Client(ttl=3600) as client:  # so that no heartbeat wakes the sender
    for _ in range(3):
        with client.lock("mac", timeout=30) as held:
            assert client.check_token("mac", held.token)
assert asyncio.run(raftlock.AsyncClient().acquire("mac/plain", "me")).valid()
assert descriptors() == before
"""


def test_macos(agent, tmp_path):
    (tmp_path / ".local/state").mkdir(parents=True)
    (tmp_path / ".local/state/raftlock-dev").symlink_to(agent.directory)
    env = {**os.environ, "HOME": str(tmp_path), "RAFTLOCK_SOCKET": "", "XDG_STATE_HOME": ""}
    process = script(ON_A_MAC, env=env)
    assert (outputs(process)[1], process.returncode) == ("", 0)


WITHOUT_THE_NAME = "import asyncio, os, sys, time; vars(time).pop('CLOCK_BOOTTIME', 0)\n"


def test_a_python_for_linux_that_lacks_the_name_of_the_clock(agent: Agent) -> None:
    text = """
import raftlock
with raftlock.Client(sys.argv[1]) as client, client.lock("clock", timeout=30) as held:
    print(held.valid())
"""
    assert outputs(script(WITHOUT_THE_NAME + text, agent.socket)) == ("True\n", "")


def test_windows_is_told_what_to_use():
    process = script(WITHOUT_THE_NAME + "del os.register_at_fork; sys.platform = 'win32'; import raftlock")
    assert "ImportError: raftlock needs Linux or macOS" in outputs(process)[1]
