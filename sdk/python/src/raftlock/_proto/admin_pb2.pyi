from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AskReleaseRequest(_message.Message):
    __slots__ = ["lock", "why"]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    lock: str
    why: str
    def __init__(self, lock: _Optional[str] = ..., why: _Optional[str] = ...) -> None: ...

class AskReleaseResponse(_message.Message):
    __slots__ = ["held"]
    HELD_FIELD_NUMBER: _ClassVar[int]
    held: bool
    def __init__(self, held: bool = ...) -> None: ...

class DisownRequest(_message.Message):
    __slots__ = ["look", "now"]
    LOOK_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    look: bool
    now: bool
    def __init__(self, look: bool = ..., now: bool = ...) -> None: ...

class DisownResponse(_message.Message):
    __slots__ = ["cluster_id", "lease_left_nanos"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_LEFT_NANOS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    lease_left_nanos: int
    def __init__(self, cluster_id: _Optional[str] = ..., lease_left_nanos: _Optional[int] = ...) -> None: ...

class DrainRequest(_message.Message):
    __slots__ = ["cancel", "poll", "revoke"]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    POLL_FIELD_NUMBER: _ClassVar[int]
    REVOKE_FIELD_NUMBER: _ClassVar[int]
    cancel: bool
    poll: bool
    revoke: bool
    def __init__(self, cancel: bool = ..., revoke: bool = ..., poll: bool = ...) -> None: ...

class DrainResponse(_message.Message):
    __slots__ = ["cancelled", "held", "holds", "leads", "outlook", "ready", "votes", "waits", "waits_for_turn"]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    LEADS_FIELD_NUMBER: _ClassVar[int]
    OUTLOOK_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    VOTES_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_TURN_FIELD_NUMBER: _ClassVar[int]
    cancelled: bool
    held: _containers.RepeatedCompositeFieldContainer[LocalHold]
    holds: int
    leads: bool
    outlook: _containers.RepeatedScalarFieldContainer[str]
    ready: bool
    votes: bool
    waits: int
    waits_for_turn: bool
    def __init__(self, ready: bool = ..., holds: _Optional[int] = ..., waits: _Optional[int] = ..., held: _Optional[_Iterable[_Union[LocalHold, _Mapping]]] = ..., votes: bool = ..., leads: bool = ..., outlook: _Optional[_Iterable[str]] = ..., waits_for_turn: bool = ..., cancelled: bool = ...) -> None: ...

class FindHoldsRequest(_message.Message):
    __slots__ = ["after", "kept", "owner", "pattern", "plain", "user"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    PLAIN_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    after: str
    kept: bool
    owner: str
    pattern: str
    plain: bool
    user: str
    def __init__(self, pattern: _Optional[str] = ..., owner: _Optional[str] = ..., user: _Optional[str] = ..., plain: bool = ..., kept: bool = ..., after: _Optional[str] = ...) -> None: ...

class FindHoldsResponse(_message.Message):
    __slots__ = ["holds", "next"]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    holds: _containers.RepeatedCompositeFieldContainer[MatchingHold]
    next: str
    def __init__(self, holds: _Optional[_Iterable[_Union[MatchingHold, _Mapping]]] = ..., next: _Optional[str] = ...) -> None: ...

class FinishUpgradeRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class FinishUpgradeResponse(_message.Message):
    __slots__ = ["outlook", "version", "version_possible"]
    OUTLOOK_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    VERSION_POSSIBLE_FIELD_NUMBER: _ClassVar[int]
    outlook: _containers.RepeatedScalarFieldContainer[str]
    version: int
    version_possible: int
    def __init__(self, version: _Optional[int] = ..., version_possible: _Optional[int] = ..., outlook: _Optional[_Iterable[str]] = ...) -> None: ...

class FollowRequest(_message.Message):
    __slots__ = ["cluster_id"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    def __init__(self, cluster_id: _Optional[str] = ...) -> None: ...

class FollowResponse(_message.Message):
    __slots__ = ["cluster_id"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    def __init__(self, cluster_id: _Optional[str] = ...) -> None: ...

class ForceReleaseHoldsRequest(_message.Message):
    __slots__ = ["filters", "holds", "now", "tenant", "why"]
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    filters: FindHoldsRequest
    holds: _containers.RepeatedCompositeFieldContainer[MatchingHold]
    now: bool
    tenant: str
    why: str
    def __init__(self, holds: _Optional[_Iterable[_Union[MatchingHold, _Mapping]]] = ..., now: bool = ..., why: _Optional[str] = ..., filters: _Optional[_Union[FindHoldsRequest, _Mapping]] = ..., tenant: _Optional[str] = ...) -> None: ...

class ForceReleaseHoldsResponse(_message.Message):
    __slots__ = ["holds"]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    holds: _containers.RepeatedCompositeFieldContainer[MatchingHold]
    def __init__(self, holds: _Optional[_Iterable[_Union[MatchingHold, _Mapping]]] = ...) -> None: ...

class ForceReleaseRequest(_message.Message):
    __slots__ = ["holder", "lock", "now", "one", "token", "why"]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    ONE_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    holder: bytes
    lock: str
    now: bool
    one: bool
    token: int
    why: str
    def __init__(self, lock: _Optional[str] = ..., token: _Optional[int] = ..., now: bool = ..., why: _Optional[str] = ..., holder: _Optional[bytes] = ..., one: bool = ...) -> None: ...

class ForceReleaseResponse(_message.Message):
    __slots__ = ["held", "holders", "lease_left_nanos", "plain", "token", "unused"]
    HELD_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    LEASE_LEFT_NANOS_FIELD_NUMBER: _ClassVar[int]
    PLAIN_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    UNUSED_FIELD_NUMBER: _ClassVar[int]
    held: bool
    holders: int
    lease_left_nanos: int
    plain: bool
    token: int
    unused: bool
    def __init__(self, held: bool = ..., token: _Optional[int] = ..., holders: _Optional[int] = ..., unused: bool = ..., plain: bool = ..., lease_left_nanos: _Optional[int] = ...) -> None: ...

class ForgetFounderRequest(_message.Message):
    __slots__ = ["cluster_id"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    def __init__(self, cluster_id: _Optional[str] = ...) -> None: ...

class ForgetFounderResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class InitRequest(_message.Message):
    __slots__ = ["look"]
    LOOK_FIELD_NUMBER: _ClassVar[int]
    look: bool
    def __init__(self, look: bool = ...) -> None: ...

class InitResponse(_message.Message):
    __slots__ = ["cluster_id", "expect", "voters", "waits_for"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    EXPECT_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    expect: int
    voters: _containers.RepeatedScalarFieldContainer[str]
    waits_for: str
    def __init__(self, voters: _Optional[_Iterable[str]] = ..., expect: _Optional[int] = ..., waits_for: _Optional[str] = ..., cluster_id: _Optional[str] = ...) -> None: ...

class ListTenantSidecarsRequest(_message.Message):
    __slots__ = ["tenant"]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class ListTenantSidecarsResponse(_message.Message):
    __slots__ = ["sidecars"]
    SIDECARS_FIELD_NUMBER: _ClassVar[int]
    sidecars: _containers.RepeatedCompositeFieldContainer[TenantSidecar]
    def __init__(self, sidecars: _Optional[_Iterable[_Union[TenantSidecar, _Mapping]]] = ...) -> None: ...

class LocalHold(_message.Message):
    __slots__ = ["lock", "owner", "pid", "revoked", "token"]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    REVOKED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    lock: str
    owner: str
    pid: int
    revoked: bool
    token: int
    def __init__(self, lock: _Optional[str] = ..., token: _Optional[int] = ..., owner: _Optional[str] = ..., pid: _Optional[int] = ..., revoked: bool = ...) -> None: ...

class LongLease(_message.Message):
    __slots__ = ["agent", "lock", "owner", "ttl_nanos"]
    AGENT_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    TTL_NANOS_FIELD_NUMBER: _ClassVar[int]
    agent: str
    lock: str
    owner: str
    ttl_nanos: int
    def __init__(self, lock: _Optional[str] = ..., owner: _Optional[str] = ..., agent: _Optional[str] = ..., ttl_nanos: _Optional[int] = ...) -> None: ...

class MatchingHold(_message.Message):
    __slots__ = ["kept", "lock", "owner", "plain", "sharer", "token", "user"]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PLAIN_FIELD_NUMBER: _ClassVar[int]
    SHARER_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    kept: bool
    lock: str
    owner: str
    plain: bool
    sharer: bytes
    token: int
    user: str
    def __init__(self, lock: _Optional[str] = ..., owner: _Optional[str] = ..., user: _Optional[str] = ..., token: _Optional[int] = ..., plain: bool = ..., kept: bool = ..., sharer: _Optional[bytes] = ...) -> None: ...

class MayRequest(_message.Message):
    __slots__ = ["groups", "http", "lock", "pod", "uid", "unit", "verb"]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    HTTP_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    POD_FIELD_NUMBER: _ClassVar[int]
    UID_FIELD_NUMBER: _ClassVar[int]
    UNIT_FIELD_NUMBER: _ClassVar[int]
    VERB_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedScalarFieldContainer[int]
    http: bool
    lock: str
    pod: str
    uid: int
    unit: str
    verb: str
    def __init__(self, verb: _Optional[str] = ..., lock: _Optional[str] = ..., http: bool = ..., uid: _Optional[int] = ..., groups: _Optional[_Iterable[int]] = ..., unit: _Optional[str] = ..., pod: _Optional[str] = ...) -> None: ...

class MayResponse(_message.Message):
    __slots__ = ["allowed", "text"]
    ALLOWED_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    allowed: bool
    text: str
    def __init__(self, allowed: bool = ..., text: _Optional[str] = ...) -> None: ...

class RecoverRequest(_message.Message):
    __slots__ = ["above", "empty", "look", "now"]
    ABOVE_FIELD_NUMBER: _ClassVar[int]
    EMPTY_FIELD_NUMBER: _ClassVar[int]
    LOOK_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    above: int
    empty: bool
    look: bool
    now: bool
    def __init__(self, look: bool = ..., now: bool = ..., empty: bool = ..., above: _Optional[int] = ...) -> None: ...

class RecoverResponse(_message.Message):
    __slots__ = ["belongs_to", "cluster_id", "followers", "leader", "lease_left_nanos", "left_behind", "locks_held", "long_leases", "missing", "more_long_leases", "refusal", "survivors", "tokens_above", "voters"]
    class LeftBehindEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    BELONGS_TO_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FOLLOWERS_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEASE_LEFT_NANOS_FIELD_NUMBER: _ClassVar[int]
    LEFT_BEHIND_FIELD_NUMBER: _ClassVar[int]
    LOCKS_HELD_FIELD_NUMBER: _ClassVar[int]
    LONG_LEASES_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    MORE_LONG_LEASES_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_FIELD_NUMBER: _ClassVar[int]
    SURVIVORS_FIELD_NUMBER: _ClassVar[int]
    TOKENS_ABOVE_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    belongs_to: str
    cluster_id: str
    followers: _containers.RepeatedScalarFieldContainer[str]
    leader: bool
    lease_left_nanos: int
    left_behind: _containers.ScalarMap[str, str]
    locks_held: int
    long_leases: _containers.RepeatedCompositeFieldContainer[LongLease]
    missing: _containers.RepeatedScalarFieldContainer[str]
    more_long_leases: int
    refusal: str
    survivors: _containers.RepeatedCompositeFieldContainer[Survivor]
    tokens_above: int
    voters: int
    def __init__(self, refusal: _Optional[str] = ..., survivors: _Optional[_Iterable[_Union[Survivor, _Mapping]]] = ..., missing: _Optional[_Iterable[str]] = ..., voters: _Optional[int] = ..., lease_left_nanos: _Optional[int] = ..., cluster_id: _Optional[str] = ..., followers: _Optional[_Iterable[str]] = ..., left_behind: _Optional[_Mapping[str, str]] = ..., belongs_to: _Optional[str] = ..., leader: bool = ..., locks_held: _Optional[int] = ..., tokens_above: _Optional[int] = ..., long_leases: _Optional[_Iterable[_Union[LongLease, _Mapping]]] = ..., more_long_leases: _Optional[int] = ...) -> None: ...

class RemoveServerRequest(_message.Message):
    __slots__ = ["name"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class RemoveServerResponse(_message.Message):
    __slots__ = ["outlook", "removed", "server_id"]
    OUTLOOK_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    SERVER_ID_FIELD_NUMBER: _ClassVar[int]
    outlook: _containers.RepeatedScalarFieldContainer[str]
    removed: bool
    server_id: str
    def __init__(self, server_id: _Optional[str] = ..., removed: bool = ..., outlook: _Optional[_Iterable[str]] = ...) -> None: ...

class RestoreSnapshotRequest(_message.Message):
    __slots__ = ["above", "look", "now", "part"]
    ABOVE_FIELD_NUMBER: _ClassVar[int]
    LOOK_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    PART_FIELD_NUMBER: _ClassVar[int]
    above: int
    look: bool
    now: bool
    part: bytes
    def __init__(self, look: bool = ..., now: bool = ..., part: _Optional[bytes] = ..., above: _Optional[int] = ...) -> None: ...

class SaveSnapshotRequest(_message.Message):
    __slots__ = ["stale"]
    STALE_FIELD_NUMBER: _ClassVar[int]
    stale: bool
    def __init__(self, stale: bool = ...) -> None: ...

class SaveSnapshotResponse(_message.Message):
    __slots__ = ["part", "size"]
    PART_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    part: bytes
    size: int
    def __init__(self, size: _Optional[int] = ..., part: _Optional[bytes] = ...) -> None: ...

class SetVotersRequest(_message.Message):
    __slots__ = ["voters"]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    voters: int
    def __init__(self, voters: _Optional[int] = ...) -> None: ...

class SetVotersResponse(_message.Message):
    __slots__ = ["outlook"]
    OUTLOOK_FIELD_NUMBER: _ClassVar[int]
    outlook: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, outlook: _Optional[_Iterable[str]] = ...) -> None: ...

class Survivor(_message.Message):
    __slots__ = ["here", "index", "name", "recommended", "term", "voter"]
    HERE_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RECOMMENDED_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    here: bool
    index: int
    name: str
    recommended: bool
    term: int
    voter: bool
    def __init__(self, name: _Optional[str] = ..., voter: bool = ..., term: _Optional[int] = ..., index: _Optional[int] = ..., here: bool = ..., recommended: bool = ...) -> None: ...

class TenantSidecar(_message.Message):
    __slots__ = ["credential", "name", "pins", "token_expires_unix_seconds", "token_in_file"]
    CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PINS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_EXPIRES_UNIX_SECONDS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_IN_FILE_FIELD_NUMBER: _ClassVar[int]
    credential: str
    name: str
    pins: _containers.RepeatedScalarFieldContainer[str]
    token_expires_unix_seconds: int
    token_in_file: str
    def __init__(self, name: _Optional[str] = ..., credential: _Optional[str] = ..., token_expires_unix_seconds: _Optional[int] = ..., token_in_file: _Optional[str] = ..., pins: _Optional[_Iterable[str]] = ...) -> None: ...

class TransferLeaderRequest(_message.Message):
    __slots__ = ["name"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class TransferLeaderResponse(_message.Message):
    __slots__ = ["preferred", "slow", "to"]
    FROM_FIELD_NUMBER: _ClassVar[int]
    PREFERRED_FIELD_NUMBER: _ClassVar[int]
    SLOW_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    preferred: str
    slow: bool
    to: str
    def __init__(self, to: _Optional[str] = ..., slow: bool = ..., preferred: _Optional[str] = ..., **kwargs) -> None: ...
