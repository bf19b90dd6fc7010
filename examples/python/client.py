"""Writes and reads a key, and fails over between replicas: client.py ENDPOINT..."""

import sys
import time
import uuid

import grpc
from synod.kv.v1 import kv_pb2, kv_pb2_grpc

ATTEMPTS = 30
LOST = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)


def call(replicas, method, request):
    """Tries the replicas in turn. All attempts have the same request id, so a write runs once."""
    metadata = [("synod-request-id", str(uuid.uuid4()))]
    for attempt in range(ATTEMPTS):
        send = getattr(replicas[attempt % len(replicas)], method)
        try:
            return send(request, metadata=metadata, timeout=2)
        except grpc.RpcError as error:
            if error.code() not in LOST or attempt == ATTEMPTS - 1:
                raise
        time.sleep(0.1)


def main(endpoints):
    if not endpoints:
        sys.exit("usage: client.py ENDPOINT...")
    replicas = [kv_pb2_grpc.KVServiceStub(grpc.insecure_channel(endpoint)) for endpoint in endpoints]
    call(replicas, "Put", kv_pb2.PutRequest(key="greeting", value="hello"))
    call(replicas, "Append", kv_pb2.AppendRequest(key="greeting", value=", world"))
    print(call(replicas, "Get", kv_pb2.GetRequest(key="greeting")).value)


if __name__ == "__main__":
    main(sys.argv[1:])
