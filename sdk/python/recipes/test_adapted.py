"""The manual's recipes with other numbers, and with instances that start late, restart or wait for an agent.

The release check runs this. The scenarios mostly wait, so all of them run at once.
"""

import contextlib
import itertools
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import celery
import huey
import pytest
from test_recipes import CELERY_CONFIG, ROOT, eventually

import raftlock
from raftlock.testing import Agent

APPLICATION = """
import time

def write_report(token):
    with open("../journal", "a") as journal:
        journal.write(f"{time.time()}\\n")

async def plan(token):
    write_report(token)
"""
GEVENT_SERVICE = """
from gevent import monkey; monkey.patch_all()
import raftlock
from myapp import write_report

election = raftlock.Election(raftlock.Client(), "planner")

def lead(term, ended):
    write_report(term.token)
    if not ended.wait(15):  # longer than the TTL
        print("still leading", flush=True)
    ended.wait()

def application(environ, start_response): ...
"""
GUNICORN_HOOK = """
def post_worker_init(worker):
    import threading, service
    threading.Thread(target=service.election.run, args=(service.lead,), daemon=True).start()
"""
# The first step fails, and no logger works.
FAILING_STEP = """
import logging
logging.disable()
working_plan, errors = plan, [OSError("the database is away")]

async def plan(token):
    if errors:
        raise errors.pop()
    await working_plan(token)
"""
SLOW_JOB = """
@raftlock.scheduled("backup", at_least=10, at_most=600)
def backup():
    threading.Event().wait(15)
    print("the backup is done")

schedule.every().minute.at(":00").do(in_thread, backup)
"""
# The store has 20 connections. Shop 0 outlasts the minimum time, and shop 1 fails.
SHOPS = """
import threading, time

connections = threading.Semaphore(20)

def list_shops():
    return range(200)

def write_report(shop, token):
    assert connections.acquire(blocking=False)
    time.sleep(12 if shop == 0 else 0.3)
    connections.release()
    with open("../journal", "a") as journal:
        journal.write(f"{shop}\\n")
    if shop == 1:
        raise OSError("this shop is broken")
"""
CELERY = "-m celery --app service worker --beat --queues report --concurrency 1 --loglevel INFO"


def recipe(test: str, *changes: tuple[str, str]) -> str:
    """Return the block that names this test. Each change is a pattern and its replacement."""
    pages = "docs/schedulers.md", "docs/asyncio.md", "sdk/python/recipes/README.md"
    page = "".join((ROOT / path).read_text() for path in pages)
    code: str = re.findall(rf"<!-- run by: {test} -->\n```python\n(.*?)```", page, re.S)[0]
    for pattern, replacement in changes:
        code, count = re.subn(pattern, replacement, code)
        assert count, f"the recipe has no {pattern}"
    return code


class Site(contextlib.ExitStack):
    """Hosts that share an agent. Each reaches it through a link, which a scenario can remove."""

    def __init__(self, directory: Path, agent: Agent) -> None:
        super().__init__()
        self.directory, self.agent = directory, agent
        self.python, self.application, self.broker = sys.executable, APPLICATION, CELERY_CONFIG
        (directory / "journal").touch()

    def start(self, host: str, service: str, arguments: str = "service.py") -> subprocess.Popen[bytes]:
        home = self.directory / host
        if not home.exists():
            (home / "queue").mkdir(parents=True)
            self.connect(host)
        files = {"service": service, "myapp": self.application, "broker": self.broker, "hook": GUNICORN_HOOK}
        for name, text in files.items():
            (home / f"{name}.py").write_text(text)
        env = {**os.environ, "RAFTLOCK_SOCKET": str(home / "sock"), "CELERY_CONFIG_MODULE": "broker"}
        command = [self.python, *arguments.split()]
        with (home / "log").open("w") as log:
            process = subprocess.Popen(command, cwd=home, env=env, stdout=log, stderr=log, process_group=0)
        self.callback(kill, process)
        return process

    def connect(self, host: str) -> None:
        (self.directory / host / "sock").symlink_to(self.agent.socket)

    def disconnect(self, host: str) -> None:
        (self.directory / host / "sock").unlink()

    def await_log(self, host: str, text: str) -> None:
        eventually(lambda: text in (self.directory / host / "log").read_text())

    def await_runs(self, count: int) -> list[float]:
        """Wait for at least this many runs, and return the times of all."""
        journal = self.directory / "journal"
        eventually(lambda: journal.read_text().count("\n") >= count)
        return [float(line) for line in journal.read_text().split()]


def kill(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def assert_once_per_period(runs: list[float], period: int) -> None:
    assert len({run // period for run in runs}) == len(runs), runs


def shortest_gap(runs: list[float]) -> float:
    return min(later - earlier for earlier, later in itertools.pairwise(runs))


def apscheduler_waits_for_its_agent(site: Site) -> None:
    service = recipe("test_apscheduler", ("AT_LEAST = 10", "AT_LEAST = 5"))
    site.start("a", service)
    site.await_runs(1)
    site.disconnect("a")
    site.start("b", service)
    site.await_runs(2)
    time.sleep(6)  # past the minimum time
    site.connect("a")
    assert_once_per_period(site.await_runs(3), 20)


def apscheduler_with_an_interval(site: Site) -> None:
    interval = ("report, trigger,", 'report, "interval", seconds=20,')
    service = recipe("test_apscheduler", interval, ("AT_LEAST = 10", "AT_LEAST = 18"))
    for host, offset in ("a", 0), ("b", 10):  # however long the imports take
        wait = f"import time; time.sleep(({offset} - time.time()) % 20)\n"
        site.start(host, service.replace("scheduler.add_job", wait + "scheduler.add_job"))
    assert shortest_gap(site.await_runs(3)) > 15


def apscheduler_in_other_time_zones(site: Site) -> None:
    """The job is due in UTC, and the application's other job in the host's zone."""
    other = "scheduler.add_job(print, 'cron', hour=3)\n"
    show = "print(*(job.trigger.timezone for job in scheduler.get_jobs()), flush=True)\n"
    service = recipe("test_apscheduler", (r"scheduler\.start", other + show + r"\g<0>"))
    site.start("a", "import os; os.environ['TZ'] = 'Asia/Tokyo'\n" + service)
    site.await_runs(1)
    assert "UTC Asia/Tokyo\n" in (site.directory / "a/log").read_text()


def apscheduler_is_paused(site: Site) -> None:
    """The application lets its jobs start however late."""
    defaults = (r"BlockingScheduler\(", r"\g<0>job_defaults={'misfire_grace_time': None}")
    service = recipe("test_apscheduler", defaults)
    paused = site.start("a", service)
    site.await_runs(1)
    time.sleep(1)  # it releases the lock
    paused.send_signal(signal.SIGSTOP)
    site.start("b", service)
    site.await_runs(2)
    time.sleep(12)  # the minimum time passes
    paused.send_signal(signal.SIGCONT)
    assert_once_per_period(site.await_runs(3), 20)


def apscheduler_has_busy_threads(site: Site) -> None:
    """Other jobs take all threads of the default executor."""
    others = (
        "import time\nfor _ in range(10): scheduler.add_job(time.sleep, args=[600], misfire_grace_time=60)\n"
    )
    service = recipe("test_apscheduler", (r"scheduler\.start", others + r"\g<0>"))
    for host in "ab":
        site.start(host, service)
    assert_once_per_period(site.await_runs(2), 20)


def apscheduler_has_many_tenants(site: Site) -> None:
    site.application = SHOPS
    job = (r"(?s)@raftlock.*?\n\n\n", recipe("test_many_tenants") + "\n\n")
    service = recipe("test_apscheduler", job, (r"\*/20", str(int(time.time() + 20) % 60)))
    hosts = [site.start(host, service) for host in "ab"]
    site.await_runs(200)
    for host in hosts:
        host.terminate()
    assert [host.wait(120) for host in hosts] == [0, 0]
    assert sorted(site.await_runs(200)) == list(range(200))
    logs = "".join(log.read_text() for log in site.directory.glob("*/log"))
    assert logs.count("OSError: this shop is broken") == 1


def schedule_has_a_slow_job(site: Site) -> None:
    """Another job is due first, and outlasts the minimum time. SIGTERM waits for it."""
    service = recipe("test_schedule", ("at_least=30", "at_least=10"), ("schedule.every", SLOW_JOB + r"\g<0>"))
    time.sleep(20 if time.time() % 60 > 40 else 0)  # so that both begin in the same minute
    hosts = [site.start(host, service) for host in "ab"]
    site.await_runs(1)
    time.sleep(3)
    for host in hosts:
        host.terminate()
    assert [host.wait(120) for host in hosts] == [0, 0]
    assert len(site.await_runs(1)) == 1
    logs = "".join(log.read_text() for log in site.directory.glob("*/log"))
    assert logs == "the backup is done\n"
    assert not site.agent.client().get("backup").held


def huey_starts_at_different_times(site: Site) -> None:
    """A consumer checks the time when it starts."""
    service = recipe("test_huey", ("RedisHuey", "SqliteHuey"), ('minute="0"', 'minute="*"'))
    for host in "ab":
        site.start(host, service, "-m huey.bin.huey_consumer service.huey --graceful-signal TERM")
        site.await_log(host, " executed in ")
    assert len(site.await_runs(1)) == 1


def celery_starts_at_different_times(site: Site) -> None:
    service = recipe("test_celery", ("seconds=30", "seconds=16"))
    site.start("a", service, CELERY)
    site.await_log("a", "beat: Starting")
    time.sleep(20)
    site.start("b", service, CELERY)
    runs = site.await_runs(2)
    assert_once_per_period(runs, 60)
    assert all(run % 60 < 16 for run in runs), f"the runs are not at full minutes: {runs}"


def celery_is_down_when_a_run_is_due(site: Site) -> None:
    service = recipe("test_celery", ("seconds=30", "seconds=16"))
    first = site.start("a", service, CELERY)
    site.await_log("a", "beat: Starting")
    site.await_log("a", "ready.")
    time.sleep(3)  # beat does not say when it has saved its schedule
    first.terminate()
    first.wait(120)
    before = len(site.await_runs(0))
    site.start("b", service, CELERY)
    site.await_runs(before + 1)
    time.sleep(17)  # the minimum time passes
    site.start("a", service, CELERY)
    assert_once_per_period(site.await_runs(before + 2), 60)


def uvicorn_pauses_longer_than_a_step_may_take(site: Site) -> None:
    service = recipe("test_uvicorn", ("300", "5"), ("PAUSE = 1", "PAUSE = 15"))
    for host in "ab":
        site.start(host, service, "-m uvicorn service:app --uds web.sock")
    assert shortest_gap(site.await_runs(3)) > 14


def uvicorn_survives_a_failed_step(site: Site) -> None:
    site.application += FAILING_STEP
    site.start("a", recipe("test_uvicorn"), "-m uvicorn service:app --uds web.sock")
    site.await_log("a", "the database is away")
    site.await_runs(2)


def gunicorn_preloads_with_gevent(site: Site) -> None:
    flags = "--no-control-socket --preload -k gevent -w 3 -b unix:web.sock -c hook.py"
    site.start("a", GEVENT_SERVICE, f"-m gunicorn {flags} service")
    site.await_log("a", "still leading")
    assert len(site.await_runs(1)) == 1
    site.agent.lose("planner")
    site.await_runs(2)


@pytest.mark.parametrize(
    "decorator",
    [
        celery.Celery().task,
        celery.shared_task,
        huey.MemoryHuey().task(),
        huey.MemoryHuey().periodic_task(huey.crontab()),
    ],
)
def test_a_task_is_refused(decorator: Callable[..., Callable[..., object]]) -> None:
    task = decorator(shortest_gap)
    with pytest.raises(TypeError, match="below the task's decorator"):
        raftlock.scheduled("report", at_least=10, at_most=60)(task)


def test_tasks_with_arguments() -> None:
    app, queue = celery.Celery(), huey.MemoryHuey(immediate=True)
    with Agent() as agent:
        times = {"at_least": 60, "at_most": 60, "socket": agent.socket}

        @app.task(bind=True)
        @raftlock.scheduled("report", **times)
        def report(self: celery.Task) -> str:
            return "done"

        @app.task(bind=True)
        @raftlock.scheduled(lambda self, shop: f"sync/{shop}", **times)
        def sync(self: celery.Task, shop: str) -> str:
            return shop

        @queue.task()
        @raftlock.scheduled(lambda shop: f"count/{shop}", **times)
        def count(shop: str) -> str:
            return shop

        assert [report.apply().get() for _ in range(2)] == ["done", raftlock.SKIPPED]
        assert [sync.apply([shop]).get() for shop in "aba"] == ["a", "b", raftlock.SKIPPED]
        assert [count(shop).get() for shop in "aba"] == ["a", "b", raftlock.SKIPPED]


Scenario = Callable[[Site], None]
SCENARIOS = [
    apscheduler_waits_for_its_agent,
    apscheduler_with_an_interval,
    apscheduler_in_other_time_zones,
    apscheduler_is_paused,
    apscheduler_has_busy_threads,
    celery_starts_at_different_times,
    celery_is_down_when_a_run_is_due,
    uvicorn_pauses_longer_than_a_step_may_take,
    uvicorn_survives_a_failed_step,
    gunicorn_preloads_with_gevent,
]


@contextlib.contextmanager
def side_by_side(
    scenarios: list[Scenario], directories: pytest.TempPathFactory
) -> Iterator[dict[Scenario, Future[None]]]:
    """Run all scenarios at once, each at a site of its own."""

    def run(scenario: Scenario, directory: Path) -> None:
        with Agent() as agent, Site(directory, agent) as site:
            try:
                scenario(site)
            except Exception as err:
                for log in directory.glob("*/log"):
                    err.add_note(f"{log}:\n{log.read_text()}")
                raise

    with ThreadPoolExecutor(len(scenarios)) as pool:
        yield {each: pool.submit(run, each, directories.mktemp("site")) for each in scenarios}


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[Scenario, Future[None]]]:
    scenarios = [
        *SCENARIOS,
        huey_starts_at_different_times,
        schedule_has_a_slow_job,
        apscheduler_has_many_tenants,
    ]
    with side_by_side(scenarios, tmp_path_factory) as futures:
        yield futures


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_adapted(running: dict[Scenario, Future[None]], scenario: Scenario) -> None:
    running[scenario].result()


def test_many_tenants(running: dict[Scenario, Future[None]]) -> None:
    running[apscheduler_has_many_tenants].result()


def test_huey(running: dict[Scenario, Future[None]]) -> None:
    running[huey_starts_at_different_times].result()


def test_schedule(running: dict[Scenario, Future[None]]) -> None:
    running[schedule_has_a_slow_job].result()
