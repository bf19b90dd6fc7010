"""The unary methods of the etcd API that the clerk calls."""

from ._cluster import Write
from ._member import Method
from ._proto import rpc_pb2

RANGE = Method("/etcdserverpb.KV/Range", rpc_pb2.RangeResponse)
PUT = Write.of("KV/Put", rpc_pb2.PutResponse)
DELETE = Write.of("KV/DeleteRange", rpc_pb2.DeleteRangeResponse)
TXN = Write.of("KV/Txn", rpc_pb2.TxnResponse)
COMPACT = Write.of("KV/Compact", rpc_pb2.CompactionResponse)
GRANT = Write.of("Lease/LeaseGrant", rpc_pb2.LeaseGrantResponse)
REVOKE = Method("/etcdserverpb.Lease/LeaseRevoke", rpc_pb2.LeaseRevokeResponse)
# On the wire, a stream with one request and one response is a unary call.
RENEW = Method("/etcdserverpb.Lease/LeaseKeepAlive", rpc_pb2.LeaseKeepAliveResponse)
