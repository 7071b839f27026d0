"""The recipe for Celery in an application that has other jobs, on real brokers.

The release check runs this. It needs redis-server, rabbitmq-server and epmd on the PATH, and in
RAFTLOCK_OLDEST_CELERY a Python with the oldest Celery that the manual names.
"""

import os
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from test_adapted import Scenario, Site, kill, recipe, side_by_side
from test_recipes import eventually

CONSUMER_TIMEOUT = 8  # seconds; RabbitMQ's default is 30 minutes
APPLICATION = f"""
import time

def note(what):
    with open("../journal", "a") as journal:
        journal.write(f"{{int(time.time() // 60)}} {{what}}\\n")

def write_report(token):
    note("report")
    time.sleep({2 * CONSUMER_TIMEOUT})
    note("end of report")
"""
# These jobs have no lock, so each instance's beat runs them.
OTHER_JOBS = """
import os, myapp
app.task(name="other")(myapp.note)
app.conf.beat_schedule = {
    job: {"task": "other", "schedule": crontab(), "args": [f"{job} of {os.path.basename(os.getcwd())}"]}
    for job in ("cleanup", "refresh")
}
"""
OTHER_RUNS = ["cleanup of a", "cleanup of b", "refresh of a", "refresh of b"]

RABBITMQ_CONFIG = """
[{{rabbit, [{{tcp_listeners, [{{"127.0.0.1", {port}}}]}}, {{consumer_timeout, {timeout}}},
           {{channel_tick_interval, 1000}}]}}].
"""

# It prints whether a copy from beat runs the job at each of the times in its arguments. Then it calls the
# task by hand.
ON_A_SET_CLOCK = """
import sys
from datetime import datetime

run_report = lambda: "runs"
for at in sys.argv[1:]:
    app.now = lambda: datetime.fromisoformat(at).astimezone(app.timezone)
    print(report(only_if_due=True))
print(report())
"""
# It prints how many hours beat waits after a run at the time in its argument.
BEAT_ON_A_SET_CLOCK = """
import sys
from datetime import datetime

app.now = lambda: datetime.fromisoformat(sys.argv[1]).astimezone(app.timezone)
print(round(SCHEDULE.is_due(app.now()).next / 3600))
"""


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def start_server(site: Site, command: list[str], port: int, **env: str) -> subprocess.Popen[bytes]:
    """Start a server, and wait until it listens."""
    home = site.directory / command[0]
    home.mkdir()
    env = {**os.environ, "HOME": str(home), **env}
    with (home / "log").open("w") as log:
        server = subprocess.Popen(
            command, cwd=home, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0
        )
    site.callback(kill, server)

    def listens() -> bool:
        assert server.poll() is None, f"{command[0]} has exited"
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) == 0

    eventually(listens)
    return server


def start_redis(site: Site) -> subprocess.Popen[bytes]:
    port = free_port()
    site.broker = f"broker_url = 'redis://127.0.0.1:{port}'"
    return start_server(site, ["redis-server", "--bind", "127.0.0.1", "--port", str(port)], port)


def start_rabbitmq(site: Site) -> subprocess.Popen[bytes]:
    epmd = free_port()  # Erlang's name server, which would otherwise start as a daemon
    start_server(site, ["epmd", "-address", "127.0.0.1", "-port", str(epmd)], epmd)
    port = free_port()
    site.broker = f"broker_url = 'amqp://127.0.0.1:{port}'"
    config = site.directory / "advanced.config"
    config.write_text(RABBITMQ_CONFIG.format(port=port, timeout=CONSUMER_TIMEOUT * 1000))
    erlang = "+S 1 +sbwt none -start_epmd false -kernel inet_dist_use_interface {127,0,0,1}"
    return start_server(
        site,
        ["rabbitmq-server"],
        port,
        ERL_EPMD_PORT=str(epmd),
        ERL_EPMD_ADDRESS="127.0.0.1",
        RABBITMQ_NODENAME="broker@localhost",
        RABBITMQ_DIST_PORT=str(free_port()),
        RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=erlang,
        RABBITMQ_CONFIG_FILE=str(site.directory / "none.conf"),
        RABBITMQ_ADVANCED_CONFIG_FILE=str(config),
        RABBITMQ_ENABLED_PLUGINS_FILE=str(site.directory / "plugins"),
        RABBITMQ_MNESIA_BASE=str(site.directory / "data"),
        RABBITMQ_LOGS="-",
        RABBITMQ_LOG_BASE=str(site.directory),
    )


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.time()))


def pause(process: subprocess.Popen[bytes], minute: int, seconds: int) -> None:
    """Pause a process from just before a minute begins until this far into it."""
    sleep_until(60 * minute - 2)
    os.killpg(process.pid, signal.SIGSTOP)
    sleep_until(60 * minute + seconds)
    os.killpg(process.pid, signal.SIGCONT)


def beside_other_jobs(site: Site, broker: subprocess.Popen[bytes]) -> None:
    """One beat hangs when the first run is due, and the broker when the second is."""
    site.application = APPLICATION
    service = recipe("test_celery", (r"app = celery.*\n", r"\g<0>" + OTHER_JOBS))
    command = "-m celery --app service worker --concurrency 2 --loglevel INFO"
    queues = "celery", "report"
    workers = [
        site.start(queue, service, f"{command} --hostname {queue} --queues {queue}") for queue in queues
    ]
    for queue in queues:
        site.await_log(queue, " ready.")
    beats = [site.start(host, service, "-m celery --app service beat --loglevel INFO") for host in "ab"]
    for host in "ab":
        site.await_log(host, "beat: Starting")
    first = int(time.time() + 10) // 60 + 1
    pause(beats[0], first, 40)  # longer than the minimum time
    pause(broker, first + 1, 14)  # longer than the margin
    sleep_until(60 * (first + 2) + 40)

    journal = [line.split(" ", 1) for line in (site.directory / "journal").read_text().splitlines()]
    runs = [Counter(what for minute, what in journal if int(minute) == first + n) for n in range(3)]
    others, with_job = Counter(OTHER_RUNS), Counter([*OTHER_RUNS, "report", "end of report"])
    assert runs[:2] == [with_job, others]
    # Beat sends one task late again: the one whose sending has hung. That can be the job.
    assert runs[2] in (with_job, others)
    assert [worker.poll() for worker in workers] == [None, None]


def redis(site: Site) -> None:
    beside_other_jobs(site, start_redis(site))


def rabbitmq(site: Site) -> None:
    beside_other_jobs(site, start_rabbitmq(site))


def redis_with_the_oldest_celery(site: Site) -> None:
    site.python = os.environ["RAFTLOCK_OLDEST_CELERY"]
    redis(site)


SCENARIOS = [redis, rabbitmq, redis_with_the_oldest_celery]


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[Scenario, Future[None]]]:
    with side_by_side(SCENARIOS, tmp_path_factory) as futures:
        yield futures


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_beside_other_jobs(running: dict[Scenario, Future[None]], scenario: Scenario) -> None:
    running[scenario].result()


@pytest.mark.parametrize("oldest", [False, True])
@pytest.mark.parametrize(
    ("zone", "schedule", "due"),
    [
        ("UTC", "hour=0, minute=0", "2027-01-01T00:00Z"),
        ("UTC", "minute='*/20'", "2027-01-01T10:40Z"),
        ("Asia/Tokyo", "hour=3, minute=0, day_of_week='mon'", "2027-01-03T18:00Z"),
        ("Europe/Berlin", "hour=6, minute=30, day_of_month=1", "2027-07-01T04:30Z"),
    ],
)
def test_only_a_copy_that_is_due_runs(
    tmp_path: Path, oldest: bool, zone: str, schedule: str, due: str
) -> None:
    """The margin is 150 s. A copy is early if the worker's clock is behind."""
    service = recipe(
        "test_celery",
        ('minute="\\*"', schedule),
        ("seconds=30", "minutes=10"),
        (r"Celery\(\)", f"Celery(); app.conf.timezone = {zone!r}"),
    )
    (tmp_path / "myapp.py").write_text(APPLICATION)
    times = [str(datetime.fromisoformat(due) + timedelta(seconds=s)) for s in (-151, -149, 0, 149, 151)]
    python = os.environ["RAFTLOCK_OLDEST_CELERY"] if oldest else sys.executable
    out = subprocess.check_output([python, "-c", service + ON_A_SET_CLOCK, *times], cwd=tmp_path, text=True)
    assert out.splitlines() == ["too late", "runs", "runs", "runs", "too late", "runs"]


@pytest.mark.parametrize(
    ("oldest", "zone", "last", "hours"),
    [
        (False, "Europe/Berlin", "2027-03-27T05:30:01Z", 23),
        (True, "UTC", "2027-03-27T06:30:01Z", 24),
        (True, "Europe/Berlin", "2027-03-27T05:30:01Z", 24),  # an hour late, so the manual asks for UTC
    ],
)
def test_beat_when_clocks_go_forward(tmp_path: Path, oldest: bool, zone: str, last: str, hours: int) -> None:
    service = recipe(
        "test_celery",
        ('minute="\\*"', "hour=6, minute=30"),
        (r"Celery\(\)", f"Celery(); app.conf.timezone = {zone!r}"),
    )
    (tmp_path / "myapp.py").write_text(APPLICATION)
    python = os.environ["RAFTLOCK_OLDEST_CELERY"] if oldest else sys.executable
    command = [python, "-c", service + BEAT_ON_A_SET_CLOCK, last]
    assert subprocess.check_output(command, cwd=tmp_path, text=True).strip() == str(hours)
