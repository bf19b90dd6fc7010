"""One endpoint: its connection, its login, and single attempts at it."""

import math
import threading
import time
import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Protocol

import grpc
from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import Message

from ._endpoints import Endpoint
from ._errors import ClosedError, RefusedError
from ._failures import AttemptError, Remedy, from_grpc
from ._proto import rpc_pb2

type Metadata = tuple[tuple[str, str], ...]

_CHANNEL_OPTIONS = [
    # Only the clerk knows which writes are safe to repeat.
    ("grpc.enable_retries", 0),
    ("grpc.service_config_disable_resolution", 1),
    # A proxy from the environment would see the credentials that are meant for loopback.
    ("grpc.enable_http_proxy", 0),
    # A channel that replaces a silent one must not share its socket.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.max_receive_message_length", -1),
    # gRPC's optional filters and statistics cost CPU time in each call. Of them, the clerk needs deadlines.
    ("grpc.minimal_stack", 1),
    ("grpc.enable_channelz", 0),
    ("grpc.enable_deadline_checking", 1),
]

# A member without a leader then rejects a call at once, and ends its streams.
_REQUIRE_LEADER: Metadata = (("hasleader", "true"),)

# For this long after a response, a member gets a write without a probe.
_TRUSTED_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Method[Response: Message]:
    path: str
    response: type[Response]


_HEALTH = Method("/grpc.health.v1.Health/Check", Empty)
_AUTHENTICATE = Method("/etcdserverpb.Auth/Authenticate", rpc_pb2.AuthenticateResponse)


@dataclass(frozen=True, slots=True)
class Login:
    user: str
    password: str = field(repr=False)


class WatchCall(Protocol):
    def __next__(self) -> rpc_pb2.WatchResponse: ...
    def cancel(self) -> bool: ...


class _Connection:
    def __init__(self, endpoint: Endpoint) -> None:
        target = f"dns:///{endpoint.address}"
        if endpoint.tls is None:
            self.channel = grpc.insecure_channel(target, _CHANNEL_OPTIONS)
        else:
            self.channel = grpc.secure_channel(target, endpoint.tls, _CHANNEL_OPTIONS)
        self.stubs: dict[str, grpc.UnaryUnaryMultiCallable[bytes, bytes]] = {}
        self.opened_at = time.monotonic()
        self.responded_at = -math.inf


class Member:
    """All times are those of `time.monotonic`."""

    def __init__(self, endpoint: Endpoint, credentials: Login | str | None) -> None:
        self.address = endpoint.address
        self.failed_at = -math.inf
        self.silent_at = -math.inf
        self.rejected_key_at = -math.inf
        self._endpoint = endpoint
        self._login = credentials if isinstance(credentials, Login) else None
        self._login_lock = threading.Lock()
        # None means that the next attempt must log in.
        self._metadata = None if isinstance(credentials, Login) else _with_token(credentials)
        self._lock = threading.Lock()
        self._is_closed = False
        self._connection = _Connection(endpoint)
        # A connection that was replaced lasts until its last call ends. A watch cancels its own stream.
        self._connections = weakref.WeakSet([self._connection])

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            connections = list(self._connections)
        for connection in connections:
            connection.channel.close()

    def call[Response: Message](
        self, method: Method[Response], request: bytes, metadata: Metadata, seconds: float
    ) -> Response:
        connection = self._connection
        try:
            stub = connection.stubs.get(method.path)
            if stub is None:
                stub = connection.stubs[method.path] = connection.channel.unary_unary(method.path)
            response = stub(request, timeout=seconds, metadata=metadata)
        except grpc.RpcError as error:
            raise from_grpc(error) from None
        except ValueError:
            self._check_open()
            raise
        connection.responded_at = time.monotonic()
        return method.response.FromString(response)

    def open_watch(self, requests: Iterator[rpc_pb2.WatchRequest], metadata: Metadata) -> WatchCall:
        try:
            stub = self._connection.channel.stream_stream(
                "/etcdserverpb.Watch/Watch",
                rpc_pb2.WatchRequest.SerializeToString,
                rpc_pb2.WatchResponse.FromString,
            )
            return stub(requests, metadata=metadata)
        except ValueError:
            self._check_open()
            raise

    def probe(self, seconds: float) -> None:
        """Finds out that a member is silent before a write is sent to it, which would then be in doubt."""
        responded_at = self._connection.responded_at
        if responded_at > max(self.failed_at, time.monotonic() - _TRUSTED_SECONDS):
            return
        try:
            self.call(_HEALTH, b"", (), seconds)
        except AttemptError as error:
            # A refusal, for instance by a server without this method, is a response too.
            if error.remedy is Remedy.OTHER_MEMBER:
                raise

    def credentials(self, seconds: float) -> Metadata:
        """Returns the metadata for a call, after a login if that is needed."""
        if (metadata := self._metadata) is not None:
            return metadata
        deadline = time.monotonic() + seconds
        if not self._login_lock.acquire(timeout=seconds):
            raise AttemptError(grpc.StatusCode.DEADLINE_EXCEEDED, "the login has no response")
        try:
            if (metadata := self._metadata) is None:
                metadata = self._metadata = _with_token(self._log_in(deadline - time.monotonic()))
            return metadata
        finally:
            self._login_lock.release()

    def forget(self, rejected: Metadata) -> None:
        """Makes the next attempt log in, unless another thread has already done so."""
        if self._metadata is rejected:
            self._metadata = None

    def reconnect_if_silent_for(self, seconds: float) -> None:
        """A new connection can reach another member behind the same name or load balancer."""
        with self._lock:
            last_sign = max(self._connection.opened_at, self._connection.responded_at)
            if not self._is_closed and time.monotonic() - last_sign >= seconds:
                self._connection = _Connection(self._endpoint)
                self._connections.add(self._connection)

    def _log_in(self, seconds: float) -> str | None:
        assert self._login is not None
        request = rpc_pb2.AuthenticateRequest(name=self._login.user, password=self._login.password)
        try:
            return self.call(_AUTHENTICATE, request.SerializeToString(), _REQUIRE_LEADER, seconds).token
        except AttemptError as error:
            if str(error).endswith("authentication is not enabled"):
                return None
            if "authentication failed" in str(error):
                raise RefusedError(str(error), "INVALID_CREDENTIALS") from None
            raise

    def _check_open(self) -> None:
        if self._is_closed:
            raise ClosedError("the clerk is closed") from None


def _with_token(token: str | None) -> Metadata:
    return _REQUIRE_LEADER if token is None else (*_REQUIRE_LEADER, ("token", token))
