"""Pickling and copying have the same result before and after an object was used."""

import copy
import multiprocessing
import pickle
from concurrent.futures import ProcessPoolExecutor

import pytest

import raftlock

CLONES = [copy.deepcopy, lambda it: pickle.loads(pickle.dumps(it))]


@pytest.mark.parametrize("clone", CLONES)
def test_a_copied_client_is_a_new_one(agent, clone):
    client = raftlock.Client(agent.socket, ttl=7)
    for use in (lambda: None, lambda: client.lock("copies/own"), client.close):
        use()
        assert copy.copy(client) is client
        with clone(client) as other, other.lock("copies/other", timeout=30):
            assert other.get("copies/other").ttl == 7
    assert clone(raftlock.AsyncClient(agent.socket))._client.status()


@pytest.mark.parametrize("clone", CLONES)
def test_a_handle_refuses(client, clone):
    with client.lock_all(["copies/a"]) as several, client.lock("copies/b") as held:
        for it in (held, several, raftlock.AsyncLock(held)):
            with pytest.raises(TypeError, match=r"lock 'copies/.': .* send its token"):
                clone(it)
        assert copy.copy(held) is held


@pytest.mark.parametrize("clone", CLONES)
def test_a_copied_election_is_another_candidate(client, clone):
    election = raftlock.Election(client, "copies/e")
    with election.campaign("me"):
        other = clone(election)
        assert (other.term, other.leader().value) == (None, "me")
        other.stop()


def test_a_copied_plain_lock_sees_the_release(client):
    copied = copy.deepcopy(client.acquire("copies/plain", "me"))
    client.release("copies/plain", token=copied.token)
    assert not copied.valid()


@pytest.mark.parametrize("start", ["fork", "forkserver", "spawn"])
def test_a_pool_gets_a_client_of_its_own(client, start):
    context = multiprocessing.get_context(start)
    with client.lock("copies/pool") as held, ProcessPoolExecutor(1, context) as pool:
        with pytest.raises(raftlock.HeldError):
            pool.submit(client.try_lock, "copies/pool", reentrant=True).result(60)
        with pytest.raises(TypeError, match="send its token"):
            pool.submit(print, held).result(60)
        assert held.valid()
