"""Every field of the API's reads reaches the caller, or is listed here with a reason."""

from collections.abc import Callable, Iterator
from typing import Any

from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor

from raftlock import _reads, _watch
from raftlock._proto import read_pb2

FOR_OPERATORS = "it is for operators, who have raftlock status and the metrics"
FOR_HISTORY = "it is for the history, which this client does not read"
NOT_CONVERTED = {
    "GetResponse.stale": "the caller knows whether it has allowed a stale read",
    "GetResponse.index": "no call takes an index",
    "ListResponse.stale": "the caller knows whether it has allowed a stale read",
    "ListResponse.index": "no call takes an index",
    "ListResponse.next": "locks reads all pages",
    "WatchResponse.position": 'follow turns it into the change "current"',
    "WatchResponse.missed": 'follow turns it into the change "missed"',
    "WatchResponse.since_unix_nanos": FOR_HISTORY,
    "Change.unix_nanos": FOR_HISTORY,
    "Holder.permits": "it is for operators, who have raftlock get",
    "Waiter.under_holder": "it is for operators, who have raftlock get",
    "StatusResponse.state_bytes": FOR_OPERATORS,
    "StatusResponse.state_max_bytes": FOR_OPERATORS,
    "StatusResponse.tenants": FOR_OPERATORS,
    "StatusResponse.tenants_fault": FOR_OPERATORS,
    "StatusResponse.findings": FOR_OPERATORS,
    "StatusResponse.replaced": FOR_OPERATORS,
    "StatusResponse.critical_machines": FOR_OPERATORS,
    "StatusResponse.backlog": FOR_OPERATORS,
    "Node.disk_delay_nanos": FOR_OPERATORS,
    "Node.cpu_delay_nanos": FOR_OPERATORS,
    "Node.slow": FOR_OPERATORS,
    "Node.state_max_bytes": FOR_OPERATORS,
    "Node.prefer_leader": FOR_OPERATORS,
    "Node.machine": FOR_OPERATORS,
}

# For each response, what the caller gets of it.
READS: dict[Any, Callable[[Any], object]] = {
    read_pb2.GetResponse: lambda m: _reads.lock_info(m.lock),
    read_pb2.ListResponse: lambda m: [_reads.lock_info(lock) for lock in m.locks],
    read_pb2.StatusResponse: _reads.status,
    read_pb2.CheckTokenResponse: lambda m: m.good,
    read_pb2.WatchResponse: lambda m: [_watch._change(change) for change in m.changes],
}
# Without these values, other fields of the message have no meaning.
NEEDED = {"LockInfo": {"held": True, "mode": "MODE_PERMIT"}, "Change": {"mode": "MODE_PERMIT"}}


def samples(field: Any) -> list[Any]:
    """Return different values for a field, as JSON."""
    if field.enum_type:
        return list(field.enum_type.values_by_name)
    if field.message_type:
        parts = field.message_type.fields
        if is_map(field):
            return [{}, {samples(parts[0])[1]: samples(parts[1])[1]}]
        return [{}, *(setting(part, samples(part)[-1]) for part in parts)]
    if field.cpp_type == FieldDescriptor.CPPTYPE_BOOL:
        return [False, True]
    return ["", "text"] if field.cpp_type == FieldDescriptor.CPPTYPE_STRING else [0, 7]


def is_map(field: Any) -> bool:
    return bool(field.message_type and field.message_type.GetOptions().map_entry)


def setting(field: Any, value: Any) -> dict[str, Any]:
    """Return a message, as JSON, in which the field has this value."""
    if hasattr(field, "is_repeated"):
        repeated = field.is_repeated
    else:  # an old protobuf
        repeated = field.label == FieldDescriptor.LABEL_REPEATED
    value = [value] if repeated and not is_map(field) else value
    return {**NEEDED.get(field.containing_type.name, {}), field.name: value}


def result(response: Any, path: list[Any], value: Any) -> str:
    """Return what the caller sees if the last field of the path has this value."""
    for field in reversed(path):
        value = setting(field, value)
    return repr(READS[response](json_format.ParseDict(value, response())))


def dropped(response: Any, message: Any, path: list[Any]) -> Iterator[str]:
    """Yield the fields, in this message and below it, whose value makes no difference to the caller."""
    for field in message.fields:
        if len({result(response, [*path, field], value) for value in samples(field)}) == 1:
            yield f"{message.name}.{field.name}"
        elif field.message_type and not is_map(field):
            yield from dropped(response, field.message_type, [*path, field])


def test_every_field_is_converted_or_listed() -> None:
    found = {name for response in READS for name in dropped(response, response.DESCRIPTOR, [])}
    new, stale = found - NOT_CONVERTED.keys(), NOT_CONVERTED.keys() - found
    assert not new, f"convert {new} in _reads.py or _watch.py, or give a reason in NOT_CONVERTED"
    assert not stale, f"remove {stale} from NOT_CONVERTED"


def test_warnings_and_not_counted_are_outside_equality() -> None:
    plain = _reads.status(read_pb2.StatusResponse(nodes=[{}]))
    status = _reads.status(read_pb2.StatusResponse(nodes=[{"not_counted": "behind"}], warnings=["one zone"]))
    assert (status.nodes[0].not_counted, status.warnings) == ("behind", ("one zone",))
    assert status in {plain}
