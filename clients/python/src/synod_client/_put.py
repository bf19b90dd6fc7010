"""A put that keeps the lease of its key.

etcd's Put either removes the lease, or keeps it and requires the key to exist. One transaction with both
forms would carry the value twice. The first form therefore runs only if the key has no lease, which is the
usual case and takes one request.
"""

from . import _methods as methods
from ._cluster import WriteCall
from ._errors import RefusedError
from ._proto import rpc_pb2


def put_keeping_lease(call: WriteCall, plain: rpc_pb2.PutRequest) -> int:
    """Returns the revision. The deadline of the call ends the loop."""
    has_no_lease = rpc_pb2.Compare(key=plain.key, target=rpc_pb2.Compare.LEASE, lease=0)
    unleased = rpc_pb2.TxnRequest(compare=[has_no_lease], success=[rpc_pb2.RequestOp(request_put=plain)])
    may_read = True
    while may_read:
        try:
            response = call.send(methods.TXN, unleased)
            if response.succeeded:
                return response.header.revision
            call.advance()
        except RefusedError as error:
            if error.reason != "ACCESS_DENIED":
                raise
            may_read = False
        try:
            keeping = rpc_pb2.PutRequest(key=plain.key, value=plain.value, ignore_lease=True)
            return call.send(methods.PUT, keeping).header.revision
        except RefusedError as error:
            if error.reason != "KEY_NOT_FOUND":
                raise
            call.advance()
    # A user who may not read the key cannot compare its lease. The key was missing a moment ago.
    return call.send(methods.PUT, plain).header.revision
