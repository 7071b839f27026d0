"""Turns failed calls without a session, such as reads, into errors of this package.

If the agent refused the call, the gRPC status has a google.rpc.ErrorInfo with the domain
"raftlock", which names the reason.
"""

import base64
from typing import Any

from google.protobuf.message import DecodeError
from google.rpc import error_details_pb2, status_pb2

from raftlock._errors import (
    DeniedError,
    RaftLockError,
    UnavailableError,
    UnnamedError,
    UnsupportedError,
    also,
    error_for_name,
    timed_out,
)
from raftlock._rpc import DEADLINE_EXCEEDED, UNAVAILABLE, UNIMPLEMENTED, RpcError

_DOMAIN = "raftlock"
_ADMIN_SOCKET = (
    "this is the admin socket, or another program's: locks need the agent's --socket, usually raftlock.sock"
)


def _error_info(err: RpcError) -> Any:
    """Return the agent's ErrorInfo, or None if there is none, as for a connection error."""
    status = status_pb2.Status()
    try:
        status.ParseFromString(base64.b64decode(err.details + "=" * (-len(err.details) % 4)))
        for detail in status.details:
            info = error_details_pb2.ErrorInfo()
            if detail.Unpack(info) and info.domain == _DOMAIN:
                return info
    except DecodeError, ValueError:
        pass
    return None


def why_unreachable(err: RpcError) -> str:
    """Return what broke the connection, if trying again may help. Otherwise return ""."""
    if err.status == UNAVAILABLE and _error_info(err) is None:
        return err.text or "unavailable"
    return ""


def wrong_socket(err: RpcError) -> str | None:
    """Explain the error of a gRPC server without the lock service. Return None for any other error."""
    return f"{err.text} ({_ADMIN_SOCKET})" if "unknown service raftlock.v1.RaftLock" in err.text else None


def socket_denied(err: PermissionError, where: str) -> DeniedError:
    """Make the error for a user who may not open the socket. Trying again does not help then."""
    denied = DeniedError(
        f"connect to {where}: {err.strerror};"
        " this process lacks the socket's group, or may not enter its directory,"
        " or a security module refuses it:"
        " see docs/operate.md#permission-denied-on-the-socket"
    )
    denied.__cause__ = err
    return denied


def call_error(err: RpcError, doing: str, path: str, obstacle: str, repeated: bool = False) -> RaftLockError:
    """Make the error for a failed call.

    If the agent gave no reason, it is a WaitTimeout (no connection, or no answer in time), an
    UnsupportedError (the agent does not know the call) or an UnnamedError.
    """
    info = _error_info(err)
    if info is not None:
        applied = "no" if info.metadata.get("applied") == "no" else "unknown"
        drained = info.metadata.get("cause") == "DRAINED"
        text = err.text
        if repeated and "problem" in info.metadata:  # its "applied: no" is true only of the last attempt
            text = "; ".join(filter(None, [info.metadata["problem"], info.metadata.get("advice")]))
        refusal = error_for_name(info.reason, f"{doing}: {text}", applied=applied, drained=drained)
        if info.reason == "CANCELLED" and err.status == DEADLINE_EXCEEDED:
            refusal.text = "timed out"
            return also(UnavailableError, refusal)
        return refusal
    if err.status == DEADLINE_EXCEEDED:  # this attempt has connected, unlike the one that met the obstacle
        return timed_out(f"{doing}: no answer from the agent at {path}")
    if obstacle:
        return timed_out(f"{doing}: no connection to the agent at {path}: {obstacle}")
    if err.status == UNIMPLEMENTED:
        why = wrong_socket(err) or "this host's agent runs an older release"
        return UnsupportedError(f"{doing}: {why}")
    return UnnamedError(f"{doing}: gRPC status {err.status}: {err.text}", applied="unknown")
