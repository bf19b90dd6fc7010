"""What a failed attempt means: whether it may have executed, and whether another attempt can succeed."""

import enum
import re

import grpc

from ._errors import CompactedError, RefusedError
from ._proto import error_details_pb2, status_pb2


class Remedy(enum.Enum):
    NONE = enum.auto()
    OTHER_MEMBER = enum.auto()
    WAIT = enum.auto()
    LOG_IN = enum.auto()


# etcd has no reasons, and its own clients compare these texts. The last is from gRPC, which has sent nothing.
_REASONS_OF_TEXTS = [
    (r"etcdserver: (no leader|not capable|rpc not supported for learner)$", "NOT_PROPOSED"),
    (r"raft proposal dropped$", "NOT_PROPOSED"),
    (r"etcdserver: too many requests$", "QUEUE_FULL"),
    (r"etcdserver: key not found$", "KEY_NOT_FOUND"),
    (r"requested lease not found$", "LEASE_NOT_FOUND"),
    (r"required revision has been compacted$", "REVISION_COMPACTED"),
    (r"required revision is a future revision$", "REVISION_IN_FUTURE"),
    (r"request is too large$|^grpc: received message larger", "REQUEST_TOO_LARGE"),
    (r"etcdserver: permission denied$", "ACCESS_DENIED"),
    (r"^failed to connect to all addresses|^errors resolving ", "NOT_PROPOSED"),
]
_ENDED_TOKEN = r"etcdserver: (invalid auth token|user name is empty|revision of auth store is old)$"
_DEFAULT_WAIT_SECONDS = 0.1

_REFUSED_BY_MEMBER = {"NOT_PROPOSED", "RIGHTS_CHANGED", "DISK_FULL", "WRONG_CLUSTER"}
_REFUSING_CODES = {
    grpc.StatusCode.ALREADY_EXISTS,
    grpc.StatusCode.FAILED_PRECONDITION,
    grpc.StatusCode.INVALID_ARGUMENT,
    grpc.StatusCode.NOT_FOUND,
    grpc.StatusCode.OUT_OF_RANGE,
    grpc.StatusCode.PERMISSION_DENIED,
    grpc.StatusCode.UNAUTHENTICATED,
    grpc.StatusCode.UNIMPLEMENTED,
}


class AttemptError(Exception):
    """One failed attempt. It never reaches the caller, except as a cause."""

    def __init__(
        self, code: grpc.StatusCode, text: str, reason: str = "", wait_seconds: float | None = None
    ) -> None:
        super().__init__(text)
        self.code = code
        self.reason = reason or _reason_of(text) or code.name
        self.wait_seconds = _DEFAULT_WAIT_SECONDS if wait_seconds is None else wait_seconds
        self.remedy, self.is_in_doubt = _judge(code, text, self.reason, wait_seconds is not None)

    @property
    def is_silence(self) -> bool:
        return self.code is grpc.StatusCode.DEADLINE_EXCEEDED

    @property
    def rejects_key(self) -> bool:
        """Whether the server cannot promise that this write runs once, and has therefore not run it."""
        is_unknown_path = self.code is grpc.StatusCode.UNIMPLEMENTED
        return is_unknown_path or self.reason in ("START_IN_FUTURE", "REQUEST_EXPIRED")

    def refusal(self) -> RefusedError:
        kind = CompactedError if self.reason == "REVISION_COMPACTED" else RefusedError
        return kind(str(self), self.reason)


def _reason_of(text: str) -> str:
    return next((reason for pattern, reason in _REASONS_OF_TEXTS if re.search(pattern, text)), "")


def _judge(code: grpc.StatusCode, text: str, reason: str, names_wait: bool) -> tuple[Remedy, bool]:
    """Returns the remedy, and whether the attempt may have executed."""
    if re.search(_ENDED_TOKEN, text):
        return Remedy.LOG_IN, False
    if reason == "RESPONSE_LOST":
        return Remedy.NONE, True
    if reason in _REFUSED_BY_MEMBER or (code, reason) == (grpc.StatusCode.UNAVAILABLE, "NOT_AVAILABLE"):
        return Remedy.OTHER_MEMBER, False
    if code is grpc.StatusCode.RESOURCE_EXHAUSTED:
        if names_wait or reason == "QUEUE_FULL":
            return Remedy.WAIT, reason != "QUEUE_FULL"
        # etcd, whose error has no reason, can apply the write that exceeds its quota.
        return Remedy.NONE, reason == code.name
    if code in _REFUSING_CODES:
        return Remedy.NONE, False
    return Remedy.OTHER_MEMBER, True


def from_grpc(error: grpc.RpcError) -> AttemptError:
    reason = ""
    wait_seconds = None
    for trailer in error.trailing_metadata() or ():
        if trailer.key == "grpc-status-details-bin" and isinstance(trailer.value, bytes):
            reason = _reason_in(trailer.value)
        elif trailer.key == "synod-retry-after-ms":
            wait_seconds = float(trailer.value) / 1000
    return AttemptError(error.code(), error.details() or error.code().name, reason, wait_seconds)


def _reason_in(status: bytes) -> str:
    for detail in status_pb2.Status.FromString(status).details:
        if detail.type_url.endswith("/google.rpc.ErrorInfo"):
            info = error_details_pb2.ErrorInfo.FromString(detail.value)
            if info.domain == "synod":
                return info.reason
    return ""
