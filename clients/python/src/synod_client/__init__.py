"""A client for Synod and etcd that retries without executing a write twice."""

from ._clerk import Clerk, Listing
from ._data import ALL_KEYS, Entry, Event, Keys, Prefix, RequestKey, Span
from ._endpoints import Tls
from ._errors import (
    ClosedError,
    ClusterChangedError,
    CompactedError,
    LeaseLostError,
    LockLostError,
    OutcomeUnknownError,
    RefusedError,
    SynodError,
    TimedOutError,
)
from ._lease import Lease
from ._lock import Lock
from ._transaction import Compare, Delete, Get, Put, Step, TransactionResult, exists, missing, unchanged
from ._watch import Watch

__all__ = [
    "ALL_KEYS",
    "Clerk",
    "ClosedError",
    "ClusterChangedError",
    "CompactedError",
    "Compare",
    "Delete",
    "Entry",
    "Event",
    "Get",
    "Keys",
    "Lease",
    "LeaseLostError",
    "Listing",
    "Lock",
    "LockLostError",
    "OutcomeUnknownError",
    "Prefix",
    "Put",
    "RefusedError",
    "RequestKey",
    "Span",
    "Step",
    "SynodError",
    "TimedOutError",
    "Tls",
    "TransactionResult",
    "Watch",
    "exists",
    "missing",
    "unchanged",
]
