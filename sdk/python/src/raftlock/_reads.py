"""The values that Client.get, locks and status return."""

from dataclasses import dataclass, field
from datetime import UTC, datetime

from raftlock._clock import SECOND
from raftlock._errors import reason_name
from raftlock._proto import read_pb2
from raftlock._proto import session_pb2 as pb


@dataclass(frozen=True)
class Holder:
    """Who holds a lock."""

    session: str  # session id in hex; empty if the lock was taken by a request without a session
    # With a session, the agent's name for the process, such as "uid:1000@web-1". Without a
    # session, the name that the caller chose.
    owner: str
    agent: str  # the agent to which the session is attached
    token: int
    permit: int | None = None  # the number of the permit; None if the lock has no permits
    # The following fields are set only if people=True was given to get or locks.
    waits_for: str = ""  # another lock that this holder is waiting for, or ""
    waits_for_owner: str = ""  # the owner of the lock named in waits_for
    # The state of the holder's process: "running", "silent" if it does not answer its agent,
    # "unreachable" if the cluster does not hear from that agent, or "gone" if nobody holds the lock
    # any more, and it stays taken for the rest of its minimum time. "" if that is not known.
    process: str = ""
    lease_left: float | None = None  # seconds left of this holder's lease; see LockInfo.lease_left
    # Who took the lock, and on which agent: "uid:1000@web-1", or "http@web-1" over TCP. Unlike an owner
    # name, the caller cannot choose it. Set by get and locks, also without people=True; "" if not known.
    user: str = field(default="", compare=False)
    # The holder's process id, as its agent sees it. None if not known.
    pid: int | None = field(default=None, compare=False)
    # With people=True: the seconds for which the lock has been held with this token, at least. The
    # time before the last election is not counted. 0 in stale reads.
    held_at_least: float = field(default=0.0, compare=False)
    # The first 64 bytes of "command" in the request's metadata, or else of its client's program_name.
    command: str = field(default="", compare=False)


@dataclass(frozen=True)
class Waiter:
    """Somebody who waits for a lock. session, owner, agent, user and command are as in Holder."""

    session: str
    owner: str
    agent: str
    priority: int
    shared: bool  # the waiter requested shared mode
    # Estimated seconds until this waiter gets the lock, from recent hold times. None if unknown.
    expected_wait: float | None = None
    user: str = field(default="", compare=False)
    # The seconds that it has waited at least: the time before the last election is not counted.
    # 0 in stale reads.
    waited: float = field(default=0.0, compare=False)
    # As in Holder. Without a session, it is the value of "pid" in the request's metadata.
    pid: int | None = field(default=None, compare=False)
    command: str = field(default="", compare=False)


@dataclass(frozen=True)
class LockInfo:
    """One lock.

    The cluster does not remember a lock that nobody holds or waits for. For such a lock, all
    fields except the name are empty.
    """

    name: str
    held: bool
    holder: Holder | None
    waiters: int
    revoked: bool  # an administrator has revoked the lock, but it is still held
    metadata: dict[str, str]
    ttl: float  # seconds; the TTL of the holder's session
    # How many seconds the holder's lease lasts if it is not renewed. None in stale reads,
    # because only the leader knows.
    lease_left: float | None
    shared: bool = False  # others can share the lock
    holders: int = 0  # the number of holders, including `holder`
    # The maximum seconds that hold_at_least still keeps the lock taken after its holder has gone.
    kept: float = 0.0
    # All holders, and the waiters in queue order. Client.get returns up to 1000 of each, and Client.locks up
    # to 10. Both are empty unless people=True was given.
    held_by: tuple[Holder, ...] = ()
    queue: tuple[Waiter, ...] = ()


@dataclass(frozen=True)
class Node:
    """One agent of the cluster."""

    name: str
    server_id: str
    address: str
    role: str  # "voter", "standby", "forwarder", "fresh" or "unknown"
    leader: bool
    # Gossip reports the agent as alive. A voter must also be in contact with the leader.
    alive: bool
    zone: str = ""  # the host's failure domain (--zone); empty if the leader does not know it
    version: str = ""  # the agent's RaftLock version; empty if the leader does not know it
    # Why the cluster cannot rely on this live voter if another one fails, as text for display.
    # Empty if it counts, is not alive, or does not vote.
    not_counted: str = field(default="", compare=False)


@dataclass(frozen=True)
class Key:
    """One of the cluster keys with which agents authenticate each other."""

    id: str  # the first 8 hex digits of a hash of the key
    missing: tuple[str, ...]  # names of the agents that lack this key


@dataclass(frozen=True)
class Totals:
    """The locks of the whole cluster, counted."""

    locks: int  # locks that are held or kept
    waits: int  # requests that wait for them
    plain: int  # holders and waiters without a session
    kept: int  # ended holds that keep their lock for the rest of hold_at_least


@dataclass(frozen=True)
class OwnTenant:
    """The tenant to which a sidecar belongs. The numbers are 0 if the leader does not answer."""

    name: str
    prefix: str  # what the sidecar puts before lock names
    prefixes: tuple[str, ...]  # those that the tenant may use
    token_expires: datetime | None  # None if the login token does not expire
    sidecars: int
    sidecars_max: int
    memory_bytes: int
    memory_bytes_max: int
    requests_per_second_max: int
    # By cause, "denied" or the name of a quota, since the last election or change of the tenant.
    refusals: dict[str, int] = field(hash=False)


@dataclass(frozen=True)
class Status:
    """What one agent knows about itself and its cluster."""

    agent: str
    version: str
    server_id: str
    cluster_id: str  # empty while the agent looks for a cluster
    # What the agent is waiting for while it looks for a cluster. After joining, any
    # problem that needs an operator.
    doing: str
    reach: str  # whether requests can be answered: "OK", "NO_LEADER" or "NO_QUORUM"
    leader_id: str
    leader_name: str
    term: int
    quorum_size: int  # how many voters make a majority; 0 if not known
    has_quorum: bool  # the leader recently confirmed contact with a majority of voters
    sessions: int  # sessions attached to this agent
    holds: int  # locks that these sessions hold
    waits: int  # locks that these sessions wait for
    nodes: tuple[Node, ...]
    behind: int = 0  # how many log entries a voter still lacks while it catches up
    # An administrator is draining the agent: it accepts no new sessions and locks.
    draining: bool = False
    # The membership changes that the leader plans, and what blocks them, as sentences for display.
    outlook: tuple[str, ...] = ()
    cluster_version: int = 0  # the cluster's active feature level; 0 if not known
    # The highest cluster version that all voters support. Above cluster_version during an upgrade.
    cluster_version_possible: int = 0
    voters_wanted: int = 0  # the target number of voters; 0 if not known
    # This agent's keys come first, in the order of its key file.
    keys: tuple[Key, ...] = ()
    plaintext: bool = False  # this agent also accepts agents without a key
    certificate_expires: datetime | None = None  # None if this agent has no certificate
    # What the agent waits for before it is ready: after its start, and while it is a voter or
    # standby on a detour. Locks work meanwhile.
    starting: str = ""
    kernel_limits: tuple[str, ...] = ()  # what does not work because the host's kernel is old
    totals: Totals | None = None  # None without a quorum
    tenant: OwnTenant | None = None  # None unless the agent is a tenant's sidecar that has logged in
    # Risks in the cluster's layout or settings, with their cures, as sentences for display.
    warnings: tuple[str, ...] = field(default=(), compare=False)


def holder(m: read_pb2.Holder, mode: int) -> Holder:
    """Convert the agent's message. mode says how the lock is held."""
    process = ""
    if m.process in read_pb2.Process.values() and m.process != read_pb2.PROCESS_UNSPECIFIED:
        process = read_pb2.Process.Name(m.process)[len("PROCESS_") :].lower()
    return Holder(
        session=m.session.hex(),
        owner=m.owner,
        agent=m.agent,
        token=m.token,
        permit=m.permit if mode == pb.MODE_PERMIT else None,
        waits_for=m.waits_for,
        waits_for_owner=m.waits_for_owner,
        process=process,
        lease_left=m.lease_left_nanos / SECOND if m.HasField("lease_left_nanos") else None,
        user=m.user,
        pid=m.pid or None,
        held_at_least=(m.held_nanos or m.held_at_least_nanos) / SECOND,
        command=m.command,
    )


def _waiter(m: read_pb2.Waiter) -> Waiter:
    return Waiter(
        session=m.session.hex(),
        owner=m.owner,
        agent=m.agent,
        priority=m.priority,
        shared=m.mode == pb.MODE_SHARED,
        expected_wait=m.expected_wait_nanos / SECOND or None,
        user=m.user,
        waited=m.waited_nanos / SECOND,
        pid=m.pid or None,
        command=m.command,
    )


def lock_info(m: read_pb2.LockInfo) -> LockInfo:
    """Convert the agent's message."""
    left = m.lease_left_nanos / SECOND if m.HasField("lease_left_nanos") else None
    return LockInfo(
        name=m.name,
        held=m.held,
        holder=holder(m.holder, m.mode) if m.held else None,
        waiters=m.waiters,
        revoked=m.revoked,
        metadata=dict(m.metadata),
        ttl=m.ttl_nanos / SECOND,
        lease_left=left,
        shared=m.mode == pb.MODE_SHARED,
        holders=m.holders,
        kept=m.kept_nanos / SECOND,
        held_by=tuple(holder(h, m.mode) for h in m.held_by),
        queue=tuple(_waiter(w) for w in m.queue),
    )


def status(m: read_pb2.StatusResponse) -> Status:
    """Convert the agent's message."""
    expires = m.certificate_expires_unix_nanos
    return Status(
        agent=m.agent,
        version=m.version,
        server_id=m.server_id,
        cluster_id=m.cluster_id,
        doing=m.doing,
        reach=reason_name(m.reach),
        leader_id=m.leader_id,
        leader_name=m.leader_name,
        term=m.term,
        quorum_size=m.quorum_size,
        has_quorum=m.has_quorum,
        sessions=m.sessions,
        holds=m.holds,
        waits=m.waits,
        nodes=tuple(_node(n) for n in m.nodes),
        behind=m.behind,
        starting=m.starting,
        kernel_limits=tuple(m.kernel_limits),
        draining=m.draining,
        outlook=tuple(m.outlook),
        cluster_version=m.cluster_version,
        cluster_version_possible=m.cluster_version_possible,
        voters_wanted=m.voters_wanted,
        keys=tuple(Key(k.id, tuple(k.missing)) for k in m.keys),
        plaintext=m.plaintext,
        certificate_expires=datetime.fromtimestamp(expires / 1_000_000_000, UTC) if expires else None,
        totals=_totals(m.totals) if m.HasField("totals") else None,
        tenant=_own_tenant(m.own_tenant) if m.HasField("own_tenant") else None,
        warnings=tuple(m.warnings),
    )


def _own_tenant(m: read_pb2.OwnTenant) -> OwnTenant:
    expires = m.token_expires_unix_seconds
    return OwnTenant(
        name=m.name,
        prefix=m.prefix,
        prefixes=tuple(m.prefixes),
        token_expires=datetime.fromtimestamp(expires, UTC) if expires else None,
        sidecars=m.sidecars,
        sidecars_max=m.sidecars_max,
        memory_bytes=m.memory_bytes,
        memory_bytes_max=m.memory_bytes_max,
        requests_per_second_max=m.requests_per_second_max,
        refusals=dict(m.refusals),
    )


def _totals(m: read_pb2.Totals) -> Totals:
    return Totals(locks=m.locks, waits=m.waits, plain=m.plain, kept=m.kept)


def _node(n: read_pb2.Node) -> Node:
    role = "unknown"
    if n.role in read_pb2.Node.Role.values() and n.role != read_pb2.Node.ROLE_UNSPECIFIED:
        role = read_pb2.Node.Role.Name(n.role)[len("ROLE_") :].lower()
    return Node(n.name, n.server_id, n.address, role, n.leader, n.alive, n.zone, n.version, n.not_counted)
