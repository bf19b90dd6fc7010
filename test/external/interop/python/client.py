"""Calls a Synod cluster with Python's default gRPC channel and a retry policy: client.py DESCRIPTORS ENDPOINTS KEY PAUSE_MS

Ends at the first failed call, prints the error, and exits with code 1.
"""

import json
import sys
import time

import grpc
from google.protobuf import descriptor_pb2, message_factory

descriptors, endpoints, key, pause_ms = sys.argv[1:]
with open(descriptors, "rb") as file:
    messages = message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(file.read()).file)

retry_policy = {
    "maxAttempts": 5,
    "initialBackoff": "0.2s",
    "maxBackoff": "2s",
    "backoffMultiplier": 2,
    "retryableStatusCodes": ["UNAVAILABLE"],
}
service_config = {"methodConfig": [{"name": [{}], "retryPolicy": retry_policy}]}
channel = grpc.insecure_channel(f"ipv4:{endpoints}", [("grpc.service_config", json.dumps(service_config))])


def call(method, **fields):
    send = channel.unary_unary(
        f"/synod.kv.v1.KVService/{method}",
        messages[f"synod.kv.v1.{method}Request"].SerializeToString,
        messages[f"synod.kv.v1.{method}Response"].FromString,
    )
    request = messages[f"synod.kv.v1.{method}Request"](**fields)
    try:
        return send(request, timeout=120)
    except grpc.RpcError as error:
        # A retry policy repeats no call whose reply has begun. A replica can be killed between the reply and its status.
        # Nor does it repeat a put whose outcome is unknown; that is safe here, because each key has one value.
        if not error.initial_metadata() and not error.details().startswith("outcome unknown"):
            raise
        return send(request, timeout=120)


for i in range(100):
    try:
        call("Put", key=f"{key}-{i}", value=str(i))
        value = call("Get", key=f"{key}-{i}").value
    except grpc.RpcError as error:
        sys.exit(f"key {i}: {error.code()}: {error.details()}")
    if value != str(i):
        sys.exit(f"Get {key}-{i}: {value!r}")
    time.sleep(int(pause_ms) / 1000)
