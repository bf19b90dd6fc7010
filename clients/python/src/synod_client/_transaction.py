"""The conditions, steps and results of transactions."""

from collections.abc import Container, Iterable
from dataclasses import KW_ONLY, dataclass
from typing import Literal

from ._data import Data, Entry, Keys, bounds, entry_of, key_bytes, to_bytes
from ._lease import Lease, lease_id
from ._proto import rpc_pb2

_OPERATORS = {
    "==": rpc_pb2.Compare.EQUAL,
    "!=": rpc_pb2.Compare.NOT_EQUAL,
    "<": rpc_pb2.Compare.LESS,
    ">": rpc_pb2.Compare.GREATER,
}


@dataclass(frozen=True, slots=True)
class Compare:
    """Compares a field of an entry. For a missing key, numbers are 0, and no comparison of values holds."""

    key: Data
    field: Literal["value", "revision", "create_revision", "version"]
    operator: Literal["==", "!=", "<", ">"]
    operand: Data | int


def exists(key: Data) -> Compare:
    """Holds if the key exists."""
    return Compare(key, "version", ">", 0)


def missing(key: Data) -> Compare:
    """Holds if the key does not exist."""
    return Compare(key, "version", "==", 0)


def unchanged(entry: Entry) -> Compare:
    """Holds if the key was neither written nor deleted since the entry was read."""
    return Compare(entry.key, "revision", "==", entry.revision)


@dataclass(frozen=True, slots=True)
class Put:
    """A step that sets a value. Its result is None.

    In `then`, a key keeps its lease if a condition requires the key to exist. Otherwise this is etcd's Put,
    which removes the lease. `lease` and `keep_lease` override both, as in `Clerk.put`.
    """

    key: Data
    value: Data
    _: KW_ONLY
    lease: Lease | int | None = None
    keep_lease: bool | None = None


@dataclass(frozen=True, slots=True)
class Delete:
    """A step whose result is the number of deleted keys."""

    keys: Keys


@dataclass(frozen=True, slots=True)
class Get:
    """A step whose result is a list of entries."""

    keys: Keys


type Step = Put | Delete | Get
type StepResult = list[Entry] | int | None


@dataclass(frozen=True, slots=True)
class TransactionResult:
    """True if all conditions held."""

    succeeded: bool
    revision: int
    results: list[StepResult]
    """One for each step of the branch that ran."""

    def __bool__(self) -> bool:
        return self.succeeded


def put_request(key: Data, value: Data, lease: Lease | int | None, keep_lease: bool) -> rpc_pb2.PutRequest:
    return rpc_pb2.PutRequest(
        key=key_bytes(key),
        value=to_bytes(value, "the value"),
        lease=0 if lease is None else lease_id(lease),
        ignore_lease=keep_lease,
    )


def delete_request(keys: Keys) -> rpc_pb2.DeleteRangeRequest:
    key, end = bounds(keys, deletes=True)
    return rpc_pb2.DeleteRangeRequest(key=key, range_end=end)


def range_request(keys: Keys) -> rpc_pb2.RangeRequest:
    key, end = bounds(keys)
    return rpc_pb2.RangeRequest(key=key, range_end=end)


def compare_message(condition: Compare) -> rpc_pb2.Compare:
    if not isinstance(condition, Compare):
        raise TypeError(f"a condition must be a Compare, not {type(condition).__name__}")
    if condition.operator not in _OPERATORS:
        raise ValueError(f"the operator must be one of {', '.join(_OPERATORS)}, not {condition.operator!r}")
    message = rpc_pb2.Compare(key=key_bytes(condition.key), result=_OPERATORS[condition.operator])
    match condition.field, condition.operand:
        case "value", str() | bytes() as value:
            message.target, message.value = rpc_pb2.Compare.VALUE, to_bytes(value, "the operand")
        case "revision", int() as number:
            message.target, message.mod_revision = rpc_pb2.Compare.MOD, number
        case "create_revision", int() as number:
            message.target, message.create_revision = rpc_pb2.Compare.CREATE, number
        case "version", int() as number:
            message.target, message.version = rpc_pb2.Compare.VERSION, number
        case field, operand:
            choices = "'value' with str or bytes, or 'revision', 'create_revision' or 'version' with int"
            raise TypeError(f"compare {choices}, not {field!r} with {type(operand).__name__}")
    return message


def _requires_key(condition: rpc_pb2.Compare) -> bool:
    if condition.target == rpc_pb2.Compare.VALUE:
        return True
    # At most one of them is set, and all are 0 for a missing key.
    number = condition.mod_revision or condition.create_revision or condition.version
    match condition.result:
        case rpc_pb2.Compare.EQUAL:
            return number > 0
        case rpc_pb2.Compare.GREATER:
            return number >= 0
        case rpc_pb2.Compare.NOT_EQUAL:
            return number == 0
    return False


def existing_keys(conditions: Iterable[rpc_pb2.Compare]) -> set[bytes]:
    """Returns the keys that exist if the conditions hold."""
    return {condition.key for condition in conditions if _requires_key(condition)}


def step_message(step: Step, existing: Container[bytes] = ()) -> rpc_pb2.RequestOp:
    match step:
        case Put():
            request = put_request(step.key, step.value, step.lease, bool(step.keep_lease))
            if step.lease is None and step.keep_lease is None:
                request.ignore_lease = request.key in existing
            return rpc_pb2.RequestOp(request_put=request)
        case Delete():
            return rpc_pb2.RequestOp(request_delete_range=delete_request(step.keys))
        case Get():
            return rpc_pb2.RequestOp(request_range=range_request(step.keys))
    raise TypeError(f"a step must be a Put, a Delete or a Get, not {type(step).__name__}")


def result_of(response: rpc_pb2.TxnResponse) -> TransactionResult:
    results = [_step_result(step) for step in response.responses]
    return TransactionResult(response.succeeded, response.header.revision, results)


def _step_result(step: rpc_pb2.ResponseOp) -> StepResult:
    if step.HasField("response_range"):
        return [entry_of(pair) for pair in step.response_range.kvs]
    return step.response_delete_range.deleted if step.HasField("response_delete_range") else None
