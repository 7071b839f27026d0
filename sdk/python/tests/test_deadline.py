"""The holder deadline: a lock is valid until then, and never again after it."""

import pytest
from fake import HELD, OK, TTL, holders_share, pb, story, want_lost

import raftlock

SECOND = 1_000_000_000
SHARE = holders_share(TTL)


def test_valid_until_v():
    with story() as c:
        c.agent.silent = True
        lock = c.lock("a")
        c.world.run(SHARE / SECOND - 1e-9)
        assert lock.valid()
        assert not lock.lost.is_set()
        c.world.run(1e-9)
        assert lock.lost.is_set()
        want_lost(lock)


def test_left_and_deadline_follow_v():
    with story() as c:
        c.agent.silent = True
        lock = c.lock("a")
        at = (c.world.now + SHARE) / SECOND
        c.world.run(1)
        assert lock.left() == pytest.approx(SHARE / SECOND - 1)
        assert lock.deadline == pytest.approx(at)
        c.world.jump(SHARE)
        assert lock.left() == 0
        assert lock.deadline == pytest.approx(at)


def test_lease_moves_v():
    with story() as c:
        lock = c.lock("a")
        c.world.run(100)
        assert lock.valid()
        assert c.world.now < lock._hold.deadline <= c.world.now + SHARE


def test_v_moves_forward_only():
    with story() as c:
        c.agent.silent = True
        lock = c.lock("a")
        v = lock._hold.deadline
        c.agent.lease(v - SECOND)
        c.world.settle()
        assert (c.core.holds.session_deadline, lock._hold.deadline) == (v, v)


@pytest.mark.parametrize("news", ["lease", "standing"])
def test_v_never_comes_back(news):
    """After a pause, the first message from the agent would renew a lock that has expired."""
    with story() as c:
        lock = c.lock("a")
        c.world.jump(SHARE)
        # The message was already on its way, and is handled before any timer runs.
        if news == "lease":
            c.agent.lease(c.world.now + SECOND)
        else:
            c.agent.v = c.world.now + SECOND
            c.agent.update(2)
        response = c.agent.stream.queue.pop()
        c.agent.delivered(response)
        c.core.receive(response)
        want_lost(lock)
        c.world.run(TTL / SECOND)
        want_lost(lock)
        assert c.agent.holder("a") == 0, "kept in the cluster"
        assert c.lock("a").token == 2


@pytest.mark.parametrize("check", ["valid", "token", "release", "left", "exit", "renew"])
def test_every_check_looks_at_the_clock(check):
    with story() as c:
        lock = c.lock("a")
        c.world.jump(SHARE)  # no timer ran
        if check == "valid":
            assert not lock.valid()
        elif check == "left":
            assert lock.left() == 0
        else:
            with pytest.raises(raftlock.LostError):
                {
                    "token": lambda: lock.token,
                    "release": lock.release,
                    "exit": lambda: lock.__exit__(None, None, None),
                    "renew": lock.renew,
                }[check]()
        want_lost(lock)


def test_only_what_the_stream_spoke_of_moves():
    """Until Reconciled comes, a lock may have been revoked, so its deadline does not change."""
    with story() as c:
        lock = c.lock("a")
        c.agent.silent = True
        v = lock._hold.deadline
        c.world.run((v - c.world.now) / SECOND - 1)
        c.agent.deaf = True  # it answers Resume, but not Reconcile
        c.agent.break_stream()
        c.world.run(0.1)
        c.agent.lease(c.world.now + SHARE)
        c.world.settle()
        assert c.core.holds.session_deadline > v
        assert lock._hold.deadline == v
        assert lock.valid()
        c.world.run(1)
        want_lost(lock)


def test_revoked():
    with story() as c:
        revoked, other = c.lock("a"), c.lock("b")
        c.world.run(1)
        frozen = revoked._hold.deadline
        c.agent.seqs[2].standing.revoked = True
        c.agent.update(2)
        c.world.settle()
        assert revoked.revoked.is_set()
        assert not other.revoked.is_set()
        assert revoked.valid()
        for _ in range(5):
            c.agent.break_stream()  # a Reconciled does not change the deadline either
            c.world.run(1)
        assert revoked._hold.deadline == frozen
        c.world.run((frozen - c.world.now) / SECOND)
        want_lost(revoked)
        assert other.valid()


def test_grant_past_its_deadline():
    with story() as c:
        c.agent.silent = True
        c.agent.stranger_takes("a")
        c.world.after(10, lambda: c.agent.stranger_leaves("a"))
        late = c.ask("a")
        c.world.run(10)
        with pytest.raises(raftlock.LostError) as lost:
            c.core.locking.obtained(late._hold)
        assert lost.value.applied == "unknown"  # it was granted for a while
        c.world.settle()
        assert c.agent.holder("a") == 0


def test_grant_that_went_unheard():
    """A lock that was granted and lost before the caller knew may have kept others out for a while."""
    with story() as c:
        c.agent.stranger_takes("a")
        waits = c.ask("a")
        c.agent.leave(waits._hold.seq, pb.REASON_LOST)
        c.agent.update(waits._hold.seq)
        c.world.settle()
        assert waits._hold.err.applied == "unknown"


def test_smaller_ttl_counts_first():
    with story() as c:
        lock = c.lock("a")
        c.agent.silent = c.agent.deaf = True
        call, _ = c.core.change_ttl(SECOND)
        c.world.settle()
        want = c.world.now + holders_share(SECOND)
        assert (lock._hold.deadline, c.core.holds.session_deadline) == (want, want)
        # A lease with the larger TTL was still on its way.
        c.agent.lease(c.world.now + SHARE)
        c.world.settle()
        assert lock._hold.deadline == want
        # The client trusts a later one only as far as the smaller TTL allows.
        c.world.run(0.1)
        c.agent.lease(c.world.now + SHARE)
        c.world.settle()
        assert lock._hold.deadline == c.world.now + holders_share(SECOND)
        c.agent.silent = c.agent.deaf = False
        c.agent.break_stream()
        assert c.world.wait(call.done, 10)
        assert call.err is None
        assert c.core.ttls.current == SECOND
        c.world.run(60)
        assert lock.valid()


def test_grant_while_a_smaller_ttl_is_requested_again():
    """The agent uses the smaller TTL before it answers. A lock that is granted then is not lost."""
    with story() as c:
        c.agent.stranger_takes("a")
        lock = c.ask("a")
        c.agent.silent = c.agent.deaf = True
        c.core.change_ttl(SECOND)
        c.world.settle()

        def attach_only(request):  # and reconcile, but do not answer SetTTL
            c.agent.deaf = not request.HasField("resume")

        c.agent.on_request = attach_only
        c.agent.break_stream()
        c.world.run(0.1)
        c.agent.v = c.world.now + holders_share(SECOND)
        c.agent.stranger_leaves("a")
        c.world.settle()
        assert lock.valid()
        c.agent.on_request = None


def test_a_refused_ttl_changes_nothing():
    """A client has a session for each TTL, and must find the right one later."""
    with story() as c:
        lock = c.lock("a")
        c.agent.refuse["ttl"] = pb.Answer(reason=pb.REASON_QUEUE_FULL)
        with pytest.raises(raftlock.QueueFullError):
            lock.renew(ttl=60)
        assert c._session_for(TTL) is lock._session


def test_resume_covers_a_grant_after_a_smaller_ttl():
    """A restarted agent releases a lock at the deadline that the resume names."""
    with story() as c:
        c.agent.silent = c.agent.deaf = True
        call, _ = c.core.change_ttl(4 * SECOND)
        c.world.run(3)  # heartbeats are answered, but the commit is slow
        c.agent.ttl, c.agent.v, c.agent.deaf = 4 * SECOND, 0, False
        c.agent.lease(c.world.now + holders_share(4 * SECOND))
        c.agent.say(answer=pb.Answer(seq=call.seq, reason=OK))
        c.world.settle()
        deadline = c.lock("a", ttl=4)._hold.deadline
        c.agent.break_stream()
        c.world.run(0.1)
        assert [m.resume.deadline_nanos for m in c.agent.log if m.HasField("resume")] == [deadline]


def test_smaller_ttl_is_refused_after_a_resume():
    """The answer to the resume names the requested TTL, which the agent then drops."""
    with story() as c:
        lock = c.lock("a")
        c.agent.silent = c.agent.deaf = True
        call, _ = c.core.change_ttl(SECOND)
        c.world.settle()

        def attach(a):
            a.ttl_nanos, a.deadline_nanos = SECOND, c.world.now + holders_share(SECOND)

        c.agent.attach, c.agent.deaf = attach, False
        c.agent.refuse["ttl"] = pb.Answer(reason=pb.REASON_QUEUE_FULL)
        c.agent.break_stream()
        assert c.world.wait(call.done, 0.5)
        assert isinstance(call.err, raftlock.QueueFullError)
        c.agent.deaf = True
        c.core.change_ttl(SECOND)
        c.agent.lease(c.world.now + SHARE)  # it was already on its way
        c.world.settle()
        assert 0 < lock.left() <= 1


def test_set_ttl_of_unknown_outcome():
    with story() as c:
        lock = c.lock("a")
        c.agent.silent = True
        c.agent.refuse["ttl"] = pb.Answer(reason=pb.REASON_NO_QUORUM, unknown=True)
        with pytest.raises(raftlock.NoQuorumError) as err:
            lock.renew(ttl=1)
        assert err.value.applied == "unknown"
        want = c.world.now + holders_share(SECOND)
        c.agent.lease(c.world.now + SHARE)
        c.world.settle()
        assert lock._hold.deadline == want, "the smaller may be in force"
        c.agent.silent = False
        lock.renew(ttl=10)


def test_smaller_ttl_counts_for_the_next_lock():
    """The TTL becomes smaller while no lock has the leases of the stream. The next lock must not get them."""
    with story() as c:
        c.lock("a").release()
        c.world.run(2)
        c.core.change_ttl(SECOND)
        assert c.core.holds._renewals.deadline <= c.world.now + holders_share(SECOND)


def test_larger_ttl_counts_later():
    with story() as c:
        lock = c.lock("a")
        v = c.core.holds.session_deadline
        lock.renew(ttl=60)
        assert c.core.holds.session_deadline == v
        c.world.run(60)
        assert lock.left() > 50


def test_set_ttl_takes_turns():
    with story() as c:
        lock = c.lock("a")
        c.agent.deaf = True
        call, is_ours = c.core.change_ttl(TTL)
        assert is_ours
        assert c.core.change_ttl(TTL) == (call, False)
        with pytest.raises(raftlock.WaitTimeout) as err:
            lock.renew(timeout=1)
        assert err.value.applied == "no", "it waited for the other's turn"
        c.agent.deaf = False
        c.agent.break_stream()
        lock.renew()


@pytest.mark.parametrize("off", [1, -1, -1800 * SECOND])
def test_clocks_that_cannot_be_compared(off):
    with story() as c:
        pass
    client = type(c)()

    def attach(a):
        a.clock_nanos += off

    client.agent.attach = attach
    with pytest.raises(raftlock.ClockError):
        client.lock("a")
    client.world.settle()
    assert client.agent.ended, "the session was left open"


def test_resume_finds_another_clock():
    with story() as c:
        lock = c.lock("a")

        def attach(a):
            a.clock_nanos += 1

        c.agent.attach = attach
        c.agent.break_stream()
        c.world.run(1)
        assert isinstance(c.core.err, raftlock.SessionEndedError)
        assert isinstance(c.core.err.__cause__, raftlock.ClockError)
        want_lost(lock)
        c.agent.end(OK)


def test_lease_of_another_clock_is_ignored():
    with story() as c:
        v = c.core.holds.session_deadline
        c.agent.say(lease=pb.Lease(deadline_nanos=v + 3600 * SECOND, clock_nanos=c.world.now + 1))
        c.world.settle()
        assert c.core.holds.session_deadline == v


def test_agent_says_lost():
    with story() as c:
        lock = c.lock("a")
        c.agent.leave(2, pb.REASON_LOST)
        c.agent.update(2)
        c.world.settle()
        want_lost(lock)
        assert "lost" not in c.agent.sent(), "given back though it is gone"


def test_lost_is_given_back_before_the_lock_is_taken_anew():
    with story() as c:
        lock = c.lock("a")
        c.world.jump(SHARE)
        # The call that takes the lock again is the one that notices the loss.
        anew = c.lock("a")
        want_lost(lock)
        assert anew.token == 2
        assert c.agent.sent()[-2:] == ["lost", "acquire"]


def test_lost_is_given_back_over_streams():
    with story() as c:
        c.lock("a")
        c.agent.deaf = True
        c.world.jump(SHARE)
        c.world.run(10)
        for _ in range(2):
            c.agent.break_stream()
            c.world.run(2)
        assert not any(m.reconcile.named for m in c.agent.log), "still named"
        c.agent.deaf = False
        c.agent.break_stream()
        c.world.run(2)
        assert c.agent.holder("a") == 0
        assert not c.core.requests.give_backs


def test_lost_while_reconciling():
    """The lock expires after the Reconcile that names it, and before the answer."""
    with story() as c:
        lock = c.lock("a")
        c.agent.silent = True

        def on_request(m):
            if m.HasField("reconcile"):
                c.agent.on_request = None
                c.world.jump(SHARE)

        c.agent.on_request = on_request
        c.agent.break_stream()
        c.world.run(1)
        want_lost(lock)
        assert c.agent.holder("a") == 0
        assert not c.core.requests.give_backs


def test_another_token_is_another_hold():
    with story() as c:
        lock = c.lock("a")
        c.agent.seqs[2].standing.token += 1
        assert c.agent.seqs[2].standing.state == HELD
        c.agent.update(2)
        c.world.settle()
        want_lost(lock)


def test_a_close_after_a_pause_reports_the_loss():
    """The agent's deadline may be later, so it would record an ordinary close."""
    with story() as c:
        c.lock("a")
        c.world.jump(SHARE)
        c.core.close()
        c.world.settle()
        assert c.agent.sent()[-2:] == ["lost", "end"]
        assert [m.release.cause for m in c.agent.log if m.release.lost] == [pb.HOLD_END_NOT_RENEWED]
