"""What an agent and a leader may do to the deadlines of one session (DESIGN.md, section 5).

The model takes the worst case for the client: every renewal counts from now. Commands are applied at
once, except changes of the TTL and conversions, which wait until the test decides their outcome.
"""

from collections import deque
from dataclasses import dataclass

from fake import GONE, HELD, OK, WAITING, pb

from raftlock._core.ttls import NEVER, holders_share


@dataclass
class Grant:
    """A lock that the cluster has granted to the session."""

    token: int
    mode: int = pb.MODE_EXCLUSIVE
    revoked_until: int = NEVER  # the leader's deadline for it, if it is revoked


class Leader:
    def __init__(self, clock, ttl):
        self.clock, self.ttl = clock, ttl
        self.deadline = self.tokens = 0
        self.grants, self.waits = {}, set()
        self.changes = set()  # the sequence numbers of the applied changes of the TTL

    def fresh_deadline(self):
        return self.clock() + self.ttl * 101 // 100

    def hear(self):
        self.deadline = max(self.deadline, self.fresh_deadline())

    def next_token(self):
        self.tokens += 1
        return self.tokens

    def takes_at(self, seq):
        """The earliest moment at which this leader, or one that is elected now, may take the lock."""
        if seq not in self.grants:
            return 0
        return min(self.deadline, self.fresh_deadline(), self.grants[seq].revoked_until)


@dataclass
class Entry:
    """A lock that the application knows of."""

    listed: bool = False  # it is from before the agent's restart
    frozen: int = NEVER  # its deadline, if the agent knows that it is revoked


class Agent:
    """One run of the agent. A restart makes a new one."""

    def __init__(self, leader):
        self.leader, self.clock = leader, leader.clock
        self.out = deque()  # responses on their way to the client
        self.entries = {}
        self.ttl = self.in_force = 0  # the TTL for deadlines, and the one that the cluster named last
        self.deadline = self.earlier = 0  # earlier: the deadline that the resume after a restart named
        self.attaching = self.change = self.conversion = None  # requests that the cluster has not answered
        self.confirmed = False

    def releases_at(self, seq):
        """The moment at which the agent releases the lock, unless it is renewed."""
        if not self.ttl:
            return NEVER
        entry = self.entries.get(seq, Entry(listed=True))
        return max(min(self.deadline, entry.frozen), self.earlier if entry.listed else 0)

    def say(self, **response):
        self.out.append(pb.SessionResponse(**response))

    def standing(self, seq):
        if seq not in self.entries:
            waits = seq in self.leader.waits or seq in self.leader.grants
            return pb.Standing(seq=seq, state=WAITING if waits else GONE, reason=pb.REASON_LOST)
        entry, grant = self.entries[seq], self.leader.grants[seq]
        revoked = entry.frozen != NEVER
        deadline = 0 if revoked and entry.listed else min(self.deadline, entry.frozen)
        return pb.Standing(
            seq=seq, state=HELD, token=grant.token, mode=grant.mode, revoked=revoked, deadline_nanos=deadline
        )

    def update(self, seq):
        self.say(update=pb.Update(standing=self.standing(seq)))

    def drop(self, seq):
        self.entries.pop(seq, None)
        self.leader.grants.pop(seq, None)
        self.leader.waits.discard(seq)
        self.update(seq)

    def expire(self):
        for seq in [seq for seq in self.entries if self.releases_at(seq) <= self.clock()]:
            self.drop(seq)

    def renew(self):
        self.leader.hear()
        self.deadline = max(self.deadline, self.clock() + holders_share(self.ttl))
        self.say(lease=pb.Lease(deadline_nanos=self.deadline, clock_nanos=self.clock()))
        self.report()

    def report(self):
        """Tell the application of revocations, and of the grants that have enough time left."""
        for seq, grant in self.leader.grants.items():
            entry, revoked = self.entries.get(seq), grant.revoked_until != NEVER
            if entry and revoked and entry.frozen == NEVER:
                entry.frozen = self.deadline
                self.update(seq)
            elif not entry and not revoked and self.confirmed and self.deadline - self.clock() > self.ttl / 6:
                self.entries[seq] = Entry()
                self.update(seq)

    def note_ttl(self, ttl):
        self.in_force = ttl
        if not self.change:
            self.ttl = ttl

    # The cluster's answers.

    def attached(self):
        request, self.attaching = self.attaching, None
        self.note_ttl(self.leader.ttl)
        self.leader.hear()
        if isinstance(request, pb.Open):
            self.deadline, self.confirmed = self.clock() + holders_share(self.ttl), True
        answer = pb.Attached(seq=request.seq, reason=OK, long_lists=True, clock_nanos=self.clock())
        answer.ttl_nanos, answer.deadline_nanos = self.ttl, self.deadline
        self.say(attached=answer)

    def changed(self, applied, known):
        request, self.change = self.change, None
        if applied:
            self.leader.ttl = request.ttl_nanos
            self.leader.changes.add(request.seq)
            self.leader.hear()
        if not known:
            self.in_force = min(self.in_force, self.ttl)
            self.say(answer=pb.Answer(seq=request.seq, reason=pb.REASON_USED_UP, unknown=True))
        elif applied:
            self.note_ttl(self.leader.ttl)
            self.say(answer=pb.Answer(seq=request.seq, reason=OK, ttl_nanos=self.ttl))
        else:
            self.note_ttl(self.in_force)
            self.say(answer=pb.Answer(seq=request.seq, reason=pb.REASON_QUEUE_FULL))

    def converted(self):
        request, self.conversion = self.conversion, None
        answer = pb.Converted(hold=request.hold, number=request.number, reason=pb.REASON_NOT_HELD)
        if request.hold in self.entries:
            grant = self.leader.grants[request.hold]
            answer.reason = OK if grant.revoked_until == NEVER else pb.REASON_REVOKED
            if answer.reason == OK and grant.mode != request.mode:
                grant.mode, grant.token = request.mode, self.leader.next_token()
            answer.standing.CopyFrom(self.standing(request.hold))
        self.say(converted=answer)

    # The client's requests.

    def receive(self, message):
        kind = message.WhichOneof("request")
        getattr(self, f"on_{kind}")(getattr(message, kind))

    def on_beat(self, _):
        pass  # the agent may always renew

    def on_open(self, request):
        self.attaching = request

    def on_resume(self, request):
        if not self.ttl:
            self.ttl, self.earlier = request.ttl_nanos, request.deadline_nanos
            self.deadline = min(self.earlier, self.clock() + self.ttl)
        self.attaching, self.confirmed = request, False

    def on_reconcile(self, request):
        leader, named = self.leader, {belief.seq: belief for belief in request.named}
        known = leader.waits | leader.grants.keys()
        for seq in sorted(known - named.keys()):
            if seq < request.next:
                self.drop(seq)
        for seq, belief in named.items():
            if belief.token and seq in leader.grants:
                self.entries.setdefault(seq, Entry(listed=True))
            if seq in leader.changes:
                self.say(answer=pb.Answer(seq=seq, reason=OK, ttl_nanos=leader.ttl))
        self.expire()
        self.report()
        self.confirmed = True
        self.renew()
        self.say(reconciled=pb.Reconciled(standings=[self.standing(seq) for seq in named if seq in known]))

    def on_acquire(self, request):
        if request.seq not in self.leader.grants:
            self.leader.waits.add(request.seq)
        self.say(answer=pb.Answer(seq=request.seq, reason=OK, standing=self.standing(request.seq)))

    def on_cancel(self, request):
        self.drop(request.target)

    def on_release(self, request):
        self.drop(request.hold)
        if request.seq:
            self.say(answer=pb.Answer(seq=request.seq, reason=OK))

    def on_convert(self, request):
        self.conversion = request

    def on_set_ttl(self, request):
        if request.seq in self.leader.changes:
            return
        self.change, limit = request, self.clock() + holders_share(request.ttl_nanos)
        self.earlier = min(self.earlier, limit)
        if request.ttl_nanos < self.ttl:
            self.ttl, self.deadline = request.ttl_nanos, min(self.deadline, limit)
            for entry in self.entries.values():
                if entry.frozen != NEVER:
                    entry.frozen = min(entry.frozen, limit)
