"""A signal handler that interrupts a call and calls the SDK itself does not hang.

It gets an error, except from the calls that test_finalizers.py covers.
"""

import signal
import threading

import pytest
from conftest import Agent, outputs, script
from fake import story

from raftlock._mutex import non_reentrant

STORM = """
import faulthandler, signal, sys, time, raftlock
faulthandler.dump_traceback_later(40, exit=True)
client = raftlock.Client(sys.argv[1])
held = client.lock("storm", timeout=30)
handled = refused = 0
def handler(*_):
    global handled, refused
    handled += 1
    assert held.valid()
    try:
        held.left()
    except RuntimeError:
        refused += 1
    signal.setitimer(signal.ITIMER_REAL, 0.0003)
signal.signal(signal.SIGALRM, handler)
signal.setitimer(signal.ITIMER_REAL, 0.0003)
end = time.monotonic() + 30
while time.monotonic() < end and (handled < 500 or not refused):
    held.valid()
signal.setitimer(signal.ITIMER_REAL, 0)
assert held.valid()
held.release()
client.close()
print(handled >= 500, refused > 0)
"""


def test_a_mutex_is_not_waited_for_by_its_owner():
    mutex = threading.RLock()
    with non_reentrant(mutex), pytest.raises(RuntimeError, match="signal handler"):
        non_reentrant(mutex)
    other = threading.Thread(target=mutex.acquire)
    other.start()
    other.join()
    assert non_reentrant(mutex) is mutex  # if another thread has it, the with statement waits


@pytest.mark.parametrize("call", ["left", "renew", "lock"])
def test_a_signal_handler_in_a_call_is_refused(call):
    with story() as c:
        held = c.lock("a")
        calls = {"left": held.left, "renew": held.renew, "lock": lambda: c.lock("b")}
        mutex = c._sessions.mutex if call == "lock" else c.session.mutex
        refusals = []

        def handler(*_):
            with pytest.raises(RuntimeError, match="signal handler") as refused:
                calls[call]()
            refusals.append(refused)

        before = signal.signal(signal.SIGUSR1, handler)
        try:
            with mutex:
                signal.raise_signal(signal.SIGUSR1)
        finally:
            signal.signal(signal.SIGUSR1, before)
        assert len(refusals) == 1
        assert held.valid()
        held.release()


def test_signals_that_ask_a_handle_stop_nothing(agent):
    process = script(STORM, agent.socket)
    assert outputs(process) == ("True True\n", "")


DEAD_AGENT = """
import signal, socket, raftlock
from raftlock import _rpc
def connect(_):
    ours, agents = socket.socketpair()
    agents.close()
    return ours
_rpc.connect = connect
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
with raftlock.Client() as client:
    for call in (client.get, client.lock):
        try:
            call("a", timeout=0)
        except raftlock.WaitTimeout:
            print("alive")
"""


def test_a_write_to_a_dead_agent_raises_no_sigpipe() -> None:
    assert outputs(script(DEAD_AGENT))[0] == "alive\nalive\n"


INTERRUPTS = """
import gc, signal, sys, raftlock
gc.disable()  # a finalizer would swallow the interrupt
signal.signal(signal.SIGALRM, signal.default_int_handler)
with raftlock.Client(sys.argv[1]) as client, client.lock("interrupts", timeout=30) as held:
    for _ in range(1000):
        try:
            signal.setitimer(signal.ITIMER_REAL, 0.0001)
            while True:
                held.valid()
        except KeyboardInterrupt:
            pass
    print(held.valid())
"""


def test_signals_that_raise_leave_no_mutex_taken(agent: Agent) -> None:
    assert outputs(script(INTERRUPTS, agent.socket)) == ("True\n", "")
