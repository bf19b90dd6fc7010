import json
import uuid

import grpc

retry_policy = {
    "maxAttempts": 5,
    "initialBackoff": "0.1s",
    "maxBackoff": "1s",
    "backoffMultiplier": 2,
    "retryableStatusCodes": ["UNAVAILABLE"],
}
service_config = {"methodConfig": [{"name": [{}], "retryPolicy": retry_policy}]}


class RequestIds(grpc.UnaryUnaryClientInterceptor):
    """Gives each call a request id, so that the store recognizes duplicates and a write executes once."""

    def intercept_unary_unary(self, continuation, details, request):
        metadata = [*(details.metadata or []), ("synod-request-id", str(uuid.uuid4()))]
        return continuation(details._replace(metadata=metadata), request)


def repeating_channel(target):
    """Returns a channel on which gRPC retries calls."""
    options = [("grpc.service_config", json.dumps(service_config))]
    return grpc.intercept_channel(grpc.insecure_channel(target, options), RequestIds())
