from raftlock._proto import session_pb2 as _session_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AcquireRequest(_message.Message):
    __slots__ = ["lock", "metadata", "owner", "priority", "request_id", "ttl_nanos", "wait_nanos"]
    class MetadataEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    LOCK_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    TTL_NANOS_FIELD_NUMBER: _ClassVar[int]
    WAIT_NANOS_FIELD_NUMBER: _ClassVar[int]
    lock: str
    metadata: _containers.ScalarMap[str, str]
    owner: str
    priority: int
    request_id: str
    ttl_nanos: int
    wait_nanos: int
    def __init__(self, lock: _Optional[str] = ..., owner: _Optional[str] = ..., ttl_nanos: _Optional[int] = ..., wait_nanos: _Optional[int] = ..., priority: _Optional[int] = ..., metadata: _Optional[_Mapping[str, str]] = ..., request_id: _Optional[str] = ...) -> None: ...

class AcquireResponse(_message.Message):
    __slots__ = ["lock"]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    lock: PlainLock
    def __init__(self, lock: _Optional[_Union[PlainLock, _Mapping]] = ...) -> None: ...

class PlainLock(_message.Message):
    __slots__ = ["deadline_nanos", "expires_unix_nanos", "lock", "mode", "owner", "permit", "token", "ttl_nanos"]
    DEADLINE_NANOS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_UNIX_NANOS_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PERMIT_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TTL_NANOS_FIELD_NUMBER: _ClassVar[int]
    deadline_nanos: int
    expires_unix_nanos: int
    lock: str
    mode: _session_pb2.Mode
    owner: str
    permit: int
    token: int
    ttl_nanos: int
    def __init__(self, lock: _Optional[str] = ..., owner: _Optional[str] = ..., token: _Optional[int] = ..., ttl_nanos: _Optional[int] = ..., deadline_nanos: _Optional[int] = ..., expires_unix_nanos: _Optional[int] = ..., mode: _Optional[_Union[_session_pb2.Mode, str]] = ..., permit: _Optional[int] = ...) -> None: ...

class ReleaseRequest(_message.Message):
    __slots__ = ["exited", "lock", "owner", "token"]
    EXITED_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    exited: bool
    lock: str
    owner: str
    token: int
    def __init__(self, lock: _Optional[str] = ..., owner: _Optional[str] = ..., token: _Optional[int] = ..., exited: bool = ...) -> None: ...

class ReleaseResponse(_message.Message):
    __slots__ = ["lock"]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    lock: PlainLock
    def __init__(self, lock: _Optional[_Union[PlainLock, _Mapping]] = ...) -> None: ...

class RenewRequest(_message.Message):
    __slots__ = ["lock", "owner", "token", "ttl_nanos"]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TTL_NANOS_FIELD_NUMBER: _ClassVar[int]
    lock: str
    owner: str
    token: int
    ttl_nanos: int
    def __init__(self, lock: _Optional[str] = ..., owner: _Optional[str] = ..., ttl_nanos: _Optional[int] = ..., token: _Optional[int] = ...) -> None: ...

class RenewResponse(_message.Message):
    __slots__ = ["lock"]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    lock: PlainLock
    def __init__(self, lock: _Optional[_Union[PlainLock, _Mapping]] = ...) -> None: ...

class TakeRequest(_message.Message):
    __slots__ = ["acquire", "terms"]
    ACQUIRE_FIELD_NUMBER: _ClassVar[int]
    TERMS_FIELD_NUMBER: _ClassVar[int]
    acquire: AcquireRequest
    terms: _session_pb2.Terms
    def __init__(self, acquire: _Optional[_Union[AcquireRequest, _Mapping]] = ..., terms: _Optional[_Union[_session_pb2.Terms, _Mapping]] = ...) -> None: ...
