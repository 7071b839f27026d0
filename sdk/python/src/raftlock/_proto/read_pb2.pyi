from raftlock._proto import session_pb2 as _session_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
PROCESS_GONE: Process
PROCESS_RUNNING: Process
PROCESS_SILENT: Process
PROCESS_UNREACHABLE: Process
PROCESS_UNSPECIFIED: Process

class Change(_message.Message):
    __slots__ = ["holder", "lock", "mode", "position", "reason", "unix_nanos", "what"]
    class What(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = []
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    UNIX_NANOS_FIELD_NUMBER: _ClassVar[int]
    WHAT_ASKED: Change.What
    WHAT_CONVERTED: Change.What
    WHAT_DESCRIBED: Change.What
    WHAT_FIELD_NUMBER: _ClassVar[int]
    WHAT_FREED: Change.What
    WHAT_KEPT: Change.What
    WHAT_REVOKED: Change.What
    WHAT_TAKEN: Change.What
    WHAT_UNSPECIFIED: Change.What
    holder: Holder
    lock: str
    mode: _session_pb2.Mode
    position: Position
    reason: _session_pb2.Reason
    unix_nanos: int
    what: Change.What
    def __init__(self, what: _Optional[_Union[Change.What, str]] = ..., lock: _Optional[str] = ..., holder: _Optional[_Union[Holder, _Mapping]] = ..., mode: _Optional[_Union[_session_pb2.Mode, str]] = ..., reason: _Optional[_Union[_session_pb2.Reason, str]] = ..., position: _Optional[_Union[Position, _Mapping]] = ..., unix_nanos: _Optional[int] = ...) -> None: ...

class CheckTokenRequest(_message.Message):
    __slots__ = ["lock", "token"]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    lock: str
    token: int
    def __init__(self, lock: _Optional[str] = ..., token: _Optional[int] = ...) -> None: ...

class CheckTokenResponse(_message.Message):
    __slots__ = ["good"]
    GOOD_FIELD_NUMBER: _ClassVar[int]
    good: bool
    def __init__(self, good: bool = ...) -> None: ...

class Finding(_message.Message):
    __slots__ = ["code", "cure", "manual", "severity", "text", "values"]
    class Severity(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = []
    class ValuesEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CODE_FIELD_NUMBER: _ClassVar[int]
    CURE_FIELD_NUMBER: _ClassVar[int]
    MANUAL_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FAULT: Finding.Severity
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_OUTLOOK: Finding.Severity
    SEVERITY_PROBLEM: Finding.Severity
    SEVERITY_STARTING: Finding.Severity
    SEVERITY_UNSPECIFIED: Finding.Severity
    SEVERITY_WARNING: Finding.Severity
    TEXT_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    code: str
    cure: str
    manual: str
    severity: Finding.Severity
    text: str
    values: _containers.ScalarMap[str, str]
    def __init__(self, code: _Optional[str] = ..., severity: _Optional[_Union[Finding.Severity, str]] = ..., text: _Optional[str] = ..., cure: _Optional[str] = ..., manual: _Optional[str] = ..., values: _Optional[_Mapping[str, str]] = ...) -> None: ...

class GetRequest(_message.Message):
    __slots__ = ["brief", "lock", "people", "stale"]
    BRIEF_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    PEOPLE_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    brief: bool
    lock: str
    people: bool
    stale: bool
    def __init__(self, lock: _Optional[str] = ..., stale: bool = ..., people: bool = ..., brief: bool = ...) -> None: ...

class GetResponse(_message.Message):
    __slots__ = ["index", "lock", "stale"]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    index: int
    lock: LockInfo
    stale: bool
    def __init__(self, lock: _Optional[_Union[LockInfo, _Mapping]] = ..., stale: bool = ..., index: _Optional[int] = ...) -> None: ...

class GetResult(_message.Message):
    __slots__ = ["response", "status"]
    RESPONSE_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    response: GetResponse
    status: bytes
    def __init__(self, response: _Optional[_Union[GetResponse, _Mapping]] = ..., status: _Optional[bytes] = ...) -> None: ...

class GetSeveralRequest(_message.Message):
    __slots__ = ["locks", "stale"]
    LOCKS_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    locks: _containers.RepeatedScalarFieldContainer[str]
    stale: bool
    def __init__(self, locks: _Optional[_Iterable[str]] = ..., stale: bool = ...) -> None: ...

class GetSeveralResponse(_message.Message):
    __slots__ = ["results"]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[GetResult]
    def __init__(self, results: _Optional[_Iterable[_Union[GetResult, _Mapping]]] = ...) -> None: ...

class Holder(_message.Message):
    __slots__ = ["agent", "command", "held_at_least_nanos", "held_nanos", "lease_left_nanos", "owner", "permit", "permits", "pid", "process", "session", "token", "user", "waits_for", "waits_for_owner"]
    AGENT_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    HELD_AT_LEAST_NANOS_FIELD_NUMBER: _ClassVar[int]
    HELD_NANOS_FIELD_NUMBER: _ClassVar[int]
    LEASE_LEFT_NANOS_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PERMITS_FIELD_NUMBER: _ClassVar[int]
    PERMIT_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    PROCESS_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_OWNER_FIELD_NUMBER: _ClassVar[int]
    agent: str
    command: str
    held_at_least_nanos: int
    held_nanos: int
    lease_left_nanos: int
    owner: str
    permit: int
    permits: int
    pid: int
    process: Process
    session: bytes
    token: int
    user: str
    waits_for: str
    waits_for_owner: str
    def __init__(self, session: _Optional[bytes] = ..., owner: _Optional[str] = ..., agent: _Optional[str] = ..., token: _Optional[int] = ..., permit: _Optional[int] = ..., waits_for: _Optional[str] = ..., waits_for_owner: _Optional[str] = ..., process: _Optional[_Union[Process, str]] = ..., lease_left_nanos: _Optional[int] = ..., held_nanos: _Optional[int] = ..., user: _Optional[str] = ..., held_at_least_nanos: _Optional[int] = ..., pid: _Optional[int] = ..., permits: _Optional[int] = ..., command: _Optional[str] = ...) -> None: ...

class Key(_message.Message):
    __slots__ = ["id", "missing"]
    ID_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    id: str
    missing: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., missing: _Optional[_Iterable[str]] = ...) -> None: ...

class ListRequest(_message.Message):
    __slots__ = ["after", "contested", "expiring_nanos", "held", "limit", "metadata", "owner", "pattern", "people", "prefix", "stale"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    AFTER_FIELD_NUMBER: _ClassVar[int]
    CONTESTED_FIELD_NUMBER: _ClassVar[int]
    EXPIRING_NANOS_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    PEOPLE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    after: str
    contested: bool
    expiring_nanos: int
    held: bool
    limit: int
    metadata: _containers.ScalarMap[str, str]
    owner: str
    pattern: str
    people: bool
    prefix: str
    stale: bool
    def __init__(self, prefix: _Optional[str] = ..., pattern: _Optional[str] = ..., owner: _Optional[str] = ..., contested: bool = ..., metadata: _Optional[_Mapping[str, str]] = ..., after: _Optional[str] = ..., limit: _Optional[int] = ..., stale: bool = ..., expiring_nanos: _Optional[int] = ..., held: bool = ..., people: bool = ...) -> None: ...

class ListResponse(_message.Message):
    __slots__ = ["index", "locks", "next", "stale"]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    LOCKS_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    index: int
    locks: _containers.RepeatedCompositeFieldContainer[LockInfo]
    next: str
    stale: bool
    def __init__(self, locks: _Optional[_Iterable[_Union[LockInfo, _Mapping]]] = ..., next: _Optional[str] = ..., stale: bool = ..., index: _Optional[int] = ...) -> None: ...

class LockInfo(_message.Message):
    __slots__ = ["held", "held_by", "holder", "holders", "kept_nanos", "lease_left_nanos", "metadata", "mode", "name", "queue", "revoked", "ttl_nanos", "waiters"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HELD_BY_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    KEPT_NANOS_FIELD_NUMBER: _ClassVar[int]
    LEASE_LEFT_NANOS_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    REVOKED_FIELD_NUMBER: _ClassVar[int]
    TTL_NANOS_FIELD_NUMBER: _ClassVar[int]
    WAITERS_FIELD_NUMBER: _ClassVar[int]
    held: bool
    held_by: _containers.RepeatedCompositeFieldContainer[Holder]
    holder: Holder
    holders: int
    kept_nanos: int
    lease_left_nanos: int
    metadata: _containers.ScalarMap[str, str]
    mode: _session_pb2.Mode
    name: str
    queue: _containers.RepeatedCompositeFieldContainer[Waiter]
    revoked: bool
    ttl_nanos: int
    waiters: int
    def __init__(self, name: _Optional[str] = ..., held: bool = ..., holder: _Optional[_Union[Holder, _Mapping]] = ..., waiters: _Optional[int] = ..., revoked: bool = ..., metadata: _Optional[_Mapping[str, str]] = ..., ttl_nanos: _Optional[int] = ..., lease_left_nanos: _Optional[int] = ..., mode: _Optional[_Union[_session_pb2.Mode, str]] = ..., holders: _Optional[int] = ..., kept_nanos: _Optional[int] = ..., held_by: _Optional[_Iterable[_Union[Holder, _Mapping]]] = ..., queue: _Optional[_Iterable[_Union[Waiter, _Mapping]]] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ["address", "alive", "cpu_delay_nanos", "disk_delay_nanos", "leader", "machine", "name", "not_counted", "prefer_leader", "role", "server_id", "slow", "state_max_bytes", "version", "zone"]
    class Role(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = []
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ALIVE_FIELD_NUMBER: _ClassVar[int]
    CPU_DELAY_NANOS_FIELD_NUMBER: _ClassVar[int]
    DISK_DELAY_NANOS_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    MACHINE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NOT_COUNTED_FIELD_NUMBER: _ClassVar[int]
    PREFER_LEADER_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    ROLE_FORWARDER: Node.Role
    ROLE_FRESH: Node.Role
    ROLE_STANDBY: Node.Role
    ROLE_TENANT: Node.Role
    ROLE_UNSPECIFIED: Node.Role
    ROLE_VOTER: Node.Role
    SERVER_ID_FIELD_NUMBER: _ClassVar[int]
    SLOW_FIELD_NUMBER: _ClassVar[int]
    STATE_MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    address: str
    alive: bool
    cpu_delay_nanos: int
    disk_delay_nanos: int
    leader: bool
    machine: str
    name: str
    not_counted: str
    prefer_leader: bool
    role: Node.Role
    server_id: str
    slow: bool
    state_max_bytes: int
    version: str
    zone: str
    def __init__(self, name: _Optional[str] = ..., server_id: _Optional[str] = ..., address: _Optional[str] = ..., role: _Optional[_Union[Node.Role, str]] = ..., leader: bool = ..., alive: bool = ..., zone: _Optional[str] = ..., version: _Optional[str] = ..., disk_delay_nanos: _Optional[int] = ..., cpu_delay_nanos: _Optional[int] = ..., slow: bool = ..., state_max_bytes: _Optional[int] = ..., prefer_leader: bool = ..., not_counted: _Optional[str] = ..., machine: _Optional[str] = ...) -> None: ...

class OwnTenant(_message.Message):
    __slots__ = ["memory_bytes", "memory_bytes_max", "name", "prefix", "prefixes", "refusals", "requests_per_second_max", "sidecars", "sidecars_max", "token_expires_unix_seconds"]
    class RefusalsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PREFIXES_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_PER_SECOND_MAX_FIELD_NUMBER: _ClassVar[int]
    SIDECARS_FIELD_NUMBER: _ClassVar[int]
    SIDECARS_MAX_FIELD_NUMBER: _ClassVar[int]
    TOKEN_EXPIRES_UNIX_SECONDS_FIELD_NUMBER: _ClassVar[int]
    memory_bytes: int
    memory_bytes_max: int
    name: str
    prefix: str
    prefixes: _containers.RepeatedScalarFieldContainer[str]
    refusals: _containers.ScalarMap[str, int]
    requests_per_second_max: int
    sidecars: int
    sidecars_max: int
    token_expires_unix_seconds: int
    def __init__(self, name: _Optional[str] = ..., prefix: _Optional[str] = ..., prefixes: _Optional[_Iterable[str]] = ..., token_expires_unix_seconds: _Optional[int] = ..., sidecars: _Optional[int] = ..., sidecars_max: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., memory_bytes_max: _Optional[int] = ..., requests_per_second_max: _Optional[int] = ..., refusals: _Optional[_Mapping[str, int]] = ...) -> None: ...

class Position(_message.Message):
    __slots__ = ["index", "number"]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    index: int
    number: int
    def __init__(self, index: _Optional[int] = ..., number: _Optional[int] = ...) -> None: ...

class StatusRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class StatusResponse(_message.Message):
    __slots__ = ["agent", "backlog", "behind", "certificate_expires_unix_nanos", "cluster_id", "cluster_version", "cluster_version_possible", "critical_machines", "doing", "draining", "findings", "has_quorum", "holds", "kernel_limits", "keys", "leader_id", "leader_name", "nodes", "outlook", "own_tenant", "plaintext", "quorum_size", "reach", "replaced", "server_id", "sessions", "starting", "state_bytes", "state_max_bytes", "tenants", "tenants_fault", "term", "totals", "version", "voters_wanted", "waits", "warnings"]
    AGENT_FIELD_NUMBER: _ClassVar[int]
    BACKLOG_FIELD_NUMBER: _ClassVar[int]
    BEHIND_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_EXPIRES_UNIX_NANOS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_VERSION_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_VERSION_POSSIBLE_FIELD_NUMBER: _ClassVar[int]
    CRITICAL_MACHINES_FIELD_NUMBER: _ClassVar[int]
    DOING_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    HAS_QUORUM_FIELD_NUMBER: _ClassVar[int]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    KERNEL_LIMITS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_NAME_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    OUTLOOK_FIELD_NUMBER: _ClassVar[int]
    OWN_TENANT_FIELD_NUMBER: _ClassVar[int]
    PLAINTEXT_FIELD_NUMBER: _ClassVar[int]
    QUORUM_SIZE_FIELD_NUMBER: _ClassVar[int]
    REACH_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    SERVER_ID_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    STARTING_FIELD_NUMBER: _ClassVar[int]
    STATE_BYTES_FIELD_NUMBER: _ClassVar[int]
    STATE_MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    TENANTS_FAULT_FIELD_NUMBER: _ClassVar[int]
    TENANTS_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    TOTALS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    VOTERS_WANTED_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    agent: str
    backlog: int
    behind: int
    certificate_expires_unix_nanos: int
    cluster_id: str
    cluster_version: int
    cluster_version_possible: int
    critical_machines: _containers.RepeatedScalarFieldContainer[str]
    doing: str
    draining: bool
    findings: _containers.RepeatedCompositeFieldContainer[Finding]
    has_quorum: bool
    holds: int
    kernel_limits: _containers.RepeatedScalarFieldContainer[str]
    keys: _containers.RepeatedCompositeFieldContainer[Key]
    leader_id: str
    leader_name: str
    nodes: _containers.RepeatedCompositeFieldContainer[Node]
    outlook: _containers.RepeatedScalarFieldContainer[str]
    own_tenant: OwnTenant
    plaintext: bool
    quorum_size: int
    reach: _session_pb2.Reason
    replaced: bool
    server_id: str
    sessions: int
    starting: str
    state_bytes: int
    state_max_bytes: int
    tenants: _containers.RepeatedCompositeFieldContainer[Tenant]
    tenants_fault: str
    term: int
    totals: Totals
    version: str
    voters_wanted: int
    waits: int
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, agent: _Optional[str] = ..., version: _Optional[str] = ..., server_id: _Optional[str] = ..., cluster_id: _Optional[str] = ..., doing: _Optional[str] = ..., reach: _Optional[_Union[_session_pb2.Reason, str]] = ..., leader_id: _Optional[str] = ..., leader_name: _Optional[str] = ..., term: _Optional[int] = ..., quorum_size: _Optional[int] = ..., has_quorum: bool = ..., sessions: _Optional[int] = ..., holds: _Optional[int] = ..., waits: _Optional[int] = ..., nodes: _Optional[_Iterable[_Union[Node, _Mapping]]] = ..., behind: _Optional[int] = ..., outlook: _Optional[_Iterable[str]] = ..., cluster_version: _Optional[int] = ..., cluster_version_possible: _Optional[int] = ..., voters_wanted: _Optional[int] = ..., draining: bool = ..., keys: _Optional[_Iterable[_Union[Key, _Mapping]]] = ..., plaintext: bool = ..., certificate_expires_unix_nanos: _Optional[int] = ..., starting: _Optional[str] = ..., kernel_limits: _Optional[_Iterable[str]] = ..., totals: _Optional[_Union[Totals, _Mapping]] = ..., state_bytes: _Optional[int] = ..., state_max_bytes: _Optional[int] = ..., own_tenant: _Optional[_Union[OwnTenant, _Mapping]] = ..., tenants: _Optional[_Iterable[_Union[Tenant, _Mapping]]] = ..., tenants_fault: _Optional[str] = ..., critical_machines: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ..., backlog: _Optional[int] = ..., replaced: bool = ..., findings: _Optional[_Iterable[_Union[Finding, _Mapping]]] = ...) -> None: ...

class Tenant(_message.Message):
    __slots__ = ["memory_bytes", "memory_bytes_max", "name", "refusals", "requests", "requests_per_second_max", "sidecars", "sidecars_max"]
    class RefusalsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_PER_SECOND_MAX_FIELD_NUMBER: _ClassVar[int]
    SIDECARS_FIELD_NUMBER: _ClassVar[int]
    SIDECARS_MAX_FIELD_NUMBER: _ClassVar[int]
    memory_bytes: int
    memory_bytes_max: int
    name: str
    refusals: _containers.ScalarMap[str, int]
    requests: int
    requests_per_second_max: int
    sidecars: int
    sidecars_max: int
    def __init__(self, name: _Optional[str] = ..., sidecars: _Optional[int] = ..., sidecars_max: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., memory_bytes_max: _Optional[int] = ..., requests_per_second_max: _Optional[int] = ..., requests: _Optional[int] = ..., refusals: _Optional[_Mapping[str, int]] = ...) -> None: ...

class Totals(_message.Message):
    __slots__ = ["kept", "locks", "plain", "waits"]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    LOCKS_FIELD_NUMBER: _ClassVar[int]
    PLAIN_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    kept: int
    locks: int
    plain: int
    waits: int
    def __init__(self, locks: _Optional[int] = ..., waits: _Optional[int] = ..., plain: _Optional[int] = ..., kept: _Optional[int] = ...) -> None: ...

class Waiter(_message.Message):
    __slots__ = ["agent", "command", "expected_wait_nanos", "mode", "owner", "pid", "priority", "session", "under_holder", "user", "waited_nanos"]
    AGENT_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_WAIT_NANOS_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    UNDER_HOLDER_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    WAITED_NANOS_FIELD_NUMBER: _ClassVar[int]
    agent: str
    command: str
    expected_wait_nanos: int
    mode: _session_pb2.Mode
    owner: str
    pid: int
    priority: int
    session: bytes
    under_holder: bool
    user: str
    waited_nanos: int
    def __init__(self, session: _Optional[bytes] = ..., owner: _Optional[str] = ..., agent: _Optional[str] = ..., priority: _Optional[int] = ..., mode: _Optional[_Union[_session_pb2.Mode, str]] = ..., expected_wait_nanos: _Optional[int] = ..., user: _Optional[str] = ..., waited_nanos: _Optional[int] = ..., pid: _Optional[int] = ..., command: _Optional[str] = ..., under_holder: bool = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ["after", "history", "pattern", "prefix"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    after: Position
    history: bool
    pattern: str
    prefix: str
    def __init__(self, prefix: _Optional[str] = ..., pattern: _Optional[str] = ..., after: _Optional[_Union[Position, _Mapping]] = ..., history: bool = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ["changes", "missed", "position", "since_unix_nanos"]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    MISSED_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_NANOS_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    missed: bool
    position: Position
    since_unix_nanos: int
    def __init__(self, changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ..., position: _Optional[_Union[Position, _Mapping]] = ..., missed: bool = ..., since_unix_nanos: _Optional[int] = ...) -> None: ...

class Process(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
