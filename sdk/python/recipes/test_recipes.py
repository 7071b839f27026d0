"""The manual's recipes in their real frameworks, through an outage, a revocation and a shutdown.

The release check runs this. Each recipe runs on two hosts, which are processes that share an agent.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from raftlock.testing import Agent

ROOT = Path(__file__).resolve().parents[3]
OUTAGE = 15
PERIOD = 12  # seconds in which the other host tries to run the job

# The application's own code. It goes on until the test ends it, or until it is cancelled.
APPLICATION = """
import asyncio, os, time

def note(what, token):
    with open("../journal", "a") as journal:
        journal.write(f"{what} {os.path.basename(os.getcwd())} {token}\\n")

def write_report(token):
    note("begin", token)
    while not os.path.exists(f"../finish-{token}"):
        time.sleep(0.1)
    note("end", token)

async def plan(token):
    note("begin", token)
    try:
        await asyncio.Event().wait()
    finally:
        await asyncio.sleep(0.1)
        note("end", token)
"""
# Each host has a broker of its own, in its directory.
CELERY_CONFIG = """
broker_url = "filesystem://"
broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue"}
"""


def eventually(true):
    end = time.monotonic() + 240
    while not true():
        assert time.monotonic() < end, "the condition did not become true"
        time.sleep(0.1)


class Hosts:
    def __init__(self, directory, agent, recipe):
        self.directory, self.agent, self.recipe = directory, agent, recipe
        self.processes = {}

    def start(self, *command):
        env = {**os.environ, "RAFTLOCK_SOCKET": self.agent.socket, "CELERY_CONFIG_MODULE": "celeryconfig"}
        for host in "ab":
            home = self.directory / host
            (home / "queue").mkdir(parents=True)
            for name, text in (
                ("service", self.recipe),
                ("myapp", APPLICATION),
                ("celeryconfig", CELERY_CONFIG),
            ):
                (home / f"{name}.py").write_text(text)
            with (home / "log").open("w") as log:
                self.processes[host] = subprocess.Popen(
                    [sys.executable, *command], cwd=home, env=env, stdout=log, stderr=log, process_group=0
                )

    def journal(self):
        """Return the journal's lines, and check that each run has ended before the next began."""
        lines = [line.split() for line in (self.directory / "journal").read_text().splitlines()]
        assert [what for what, _, _ in lines] == (["begin", "end"] * len(lines))[: len(lines)], lines
        return lines

    def run_number(self, n):
        """Wait until this run has begun, and return its host and token."""
        eventually(lambda: len(self.journal()) >= 2 * n - 1)
        return self.journal()[2 * n - 2][1:]

    def finish(self, token):
        time.sleep(PERIOD)
        assert self.journal()[-1][::2] == ["begin", token], "the job did not keep its lock"
        (self.directory / f"finish-{token}").touch()

    def expect_warning(self, host, pattern):
        eventually(lambda: re.search(pattern, (self.directory / host / "log").read_text()))

    def outage(self):
        self.agent.disconnect()
        time.sleep(OUTAGE)
        self.agent.reconnect()

    def revoke(self, lock, host):
        assert self.agent.client().force_release(lock)
        self.expect_warning(host, f"'{lock}' was revoked")


@pytest.fixture
def hosts(request, tmp_path):
    page = (ROOT / "docs/schedulers.md").read_text() + (ROOT / "docs/asyncio.md").read_text()
    [recipe] = re.findall(rf"<!-- run by: {request.node.name} -->\n```python\n(.*?)```", page, re.S)
    (tmp_path / "journal").touch()
    (tmp_path / "policy.yaml").write_text("rules:\n- who: anyone\n  may: [take, read, force-release]\n")
    with Agent("--policy-file", str(tmp_path / "policy.yaml")) as agent:
        it = Hosts(tmp_path, agent, recipe)
        yield it
        for host, process in it.processes.items():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            print((tmp_path / host / "log").read_text())


def check_scheduled_job(hosts):
    host, token = hosts.run_number(1)
    hosts.outage()
    time.sleep(PERIOD)
    hosts.revoke("report", host)
    hosts.finish(token)
    host, token = hosts.run_number(2)
    hosts.processes[host].terminate()
    hosts.finish(token)
    assert hosts.processes[host].wait(120) == 0
    assert hosts.run_number(3)[0] != host


def test_apscheduler(hosts):
    hosts.recipe = hosts.recipe.replace("*/20", "*/10").replace("AT_LEAST = 10", "AT_LEAST = 5")  # for PERIOD
    hosts.start("service.py")
    check_scheduled_job(hosts)


def test_celery(hosts):
    # This story needs many tries, and a crontab has only one a minute. test_adapted.py runs the crontab.
    hosts.recipe = hosts.recipe.replace('crontab(minute="*")', "10").replace("seconds=30", "seconds=9")
    hosts.recipe = hosts.recipe.replace(', "kwargs": {"only_if_due": True}', "")
    hosts.start("-m", "celery", "--app", "service", "worker", "--beat", "--queues", "report")
    check_scheduled_job(hosts)


def test_uvicorn(hosts):
    hosts.start("-m", "uvicorn", "service:app", "--uds", "web.sock")
    host, _ = hosts.run_number(1)
    for each in hosts.processes:
        hosts.expect_warning(each, "Uvicorn running")
    hosts.outage()
    hosts.expect_warning(host, "'planner' lost")
    hosts.expect_warning("b" if host == "a" else "a", "still waiting for lock 'planner'")
    host, _ = hosts.run_number(2)
    hosts.revoke("planner", host)
    host, _ = hosts.run_number(3)
    hosts.processes[host].terminate()
    hosts.processes[host].wait(120)
    assert hosts.run_number(4)[0] != host
