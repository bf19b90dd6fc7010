"""A gRPC server on loopback whose responses a test determines."""

import socket
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import grpc
from google.protobuf.any_pb2 import Any as Packed
from google.protobuf.message import Message

from synod_client._proto import error_details_pb2, rpc_pb2, status_pb2

HANG_LIMIT = 60

ONCE_PUT = "/synod.once.v1.KV/Put"
ONCE_TXN = "/synod.once.v1.KV/Txn"
PUT = "/etcdserverpb.KV/Put"
RANGE = "/etcdserverpb.KV/Range"
TXN = "/etcdserverpb.KV/Txn"
WATCH = "/etcdserverpb.Watch/Watch"
LOGIN = "/etcdserverpb.Auth/Authenticate"
GRANT = "/etcdserverpb.Lease/LeaseGrant"
RENEW = "/etcdserverpb.Lease/LeaseKeepAlive"
REVOKE = "/etcdserverpb.Lease/LeaseRevoke"


@dataclass(frozen=True)
class Fail:
    code: grpc.StatusCode
    text: str = "scripted"
    reason: str = ""
    retry_after_ms: int | None = None


@dataclass(frozen=True)
class Hang:
    """Responds to nothing until the client cancels the call."""


@dataclass(frozen=True)
class Idle:
    """Rejects each further watch on the stream, as a healthy member does."""


type Action = Message | Fail | Hang | Idle


@dataclass(frozen=True)
class Call:
    path: str
    metadata: dict[str, str | bytes]
    requests: list[bytes]


class Server(grpc.GenericRpcHandler):
    """Each call of a method takes the next turn of its script, and the last turn repeats.

    A turn is an action or a list of them. A method without a script is unimplemented.
    """

    def __init__(self, scripts: dict[str, list[Action | list[Action]]]) -> None:
        self.scripts = scripts
        self.calls: list[Call] = []
        self._turns: defaultdict[str, int] = defaultdict(int)
        self._lock = threading.Lock()
        self._server = grpc.server(ThreadPoolExecutor(32), [self])
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

    def stop(self) -> None:
        self._server.stop(None).wait()

    def received(self, path: str) -> list[Call]:
        return [call for call in self.calls if call.path == path]

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler[Any, Any]:
        path = handler_call_details.method
        return grpc.stream_stream_rpc_method_handler(lambda *arguments: self._serve(path, *arguments))

    def _serve(self, path: str, requests: Iterator[bytes], context: grpc.ServicerContext) -> Iterator[bytes]:
        call = Call(path, dict(context.invocation_metadata()), [next(requests, b"")])
        with self._lock:
            self.calls.append(call)
            script = self.scripts.get(path, [Fail(grpc.StatusCode.UNIMPLEMENTED)])
            turn = script[min(self._turns[path], len(script) - 1)]
            self._turns[path] += 1
        for action in turn if isinstance(turn, list) else [turn]:
            match action:
                case Fail():
                    context.set_trailing_metadata(_trailers(action))
                    context.abort(action.code, action.text)
                case Hang():
                    ended = threading.Event()
                    if context.add_callback(ended.set):
                        ended.wait(HANG_LIMIT)
                case Idle():
                    for request in requests:
                        call.requests.append(request)
                        yield rpc_pb2.WatchResponse(created=True, canceled=True).SerializeToString()
                case _:
                    yield action.SerializeToString()


def _trailers(fail: Fail) -> tuple[tuple[str, str | bytes], ...]:
    trailers: list[tuple[str, str | bytes]] = []
    if fail.reason:
        info = error_details_pb2.ErrorInfo(domain="synod", reason=fail.reason)
        detail = Packed(type_url="type.googleapis.com/google.rpc.ErrorInfo", value=info.SerializeToString())
        trailers.append(("grpc-status-details-bin", status_pb2.Status(details=[detail]).SerializeToString()))
    if fail.retry_after_ms is not None:
        trailers.append(("synod-retry-after-ms", str(fail.retry_after_ms)))
    return tuple(trailers)


class Frozen:
    """Like a stopped process: the kernel accepts connections, and nothing is ever sent on them."""

    def __init__(self) -> None:
        self._socket = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._socket.getsockname()[1]}"

    def stop(self) -> None:
        self._socket.close()


def until(condition: Callable[[], object]) -> None:
    pause = threading.Event()
    for _ in range(HANG_LIMIT * 100):
        if condition():
            return
        pause.wait(0.01)
    raise AssertionError("the condition never held")
