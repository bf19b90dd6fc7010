"""The public methods of the client."""

import math
from collections.abc import Iterable, Iterator
from contextlib import suppress
from types import TracebackType
from typing import Self

from . import _methods as methods
from ._cluster import Cluster, WriteCall, seconds_of
from ._data import Data, Entry, Keys, RequestKey, entry_of, key_bytes, positive
from ._endpoints import Tls, parse_endpoints
from ._errors import ClosedError, CompactedError
from ._lease import Lease, lease_id, revoke
from ._lock import Lock, acquire, line_of, read_holder
from ._member import Login
from ._proto import rpc_pb2
from ._put import put_keeping_lease
from ._transaction import (
    Compare,
    Step,
    TransactionResult,
    compare_message,
    delete_request,
    existing_keys,
    put_request,
    range_request,
    result_of,
    step_message,
)
from ._watch import Watch, Watchdog

_FIRST_PAGE_KEYS = 64
_MOST_PAGE_KEYS = 10_000
_PAGE_BYTES = 4 * 1024 * 1024


class Listing:
    """The entries of a range in key order, all at `revision`. Each iteration fetches the later pages anew."""

    def __init__(
        self, cluster: Cluster, request: rpc_pb2.RangeRequest, limit: int | None, timeout: float | None
    ) -> None:
        self._cluster = cluster
        self._request = request
        self._limit = math.inf if limit is None else positive(limit, "limit")
        self._timeout = timeout
        request.limit = int(min(_FIRST_PAGE_KEYS, self._limit))
        self._first = cluster.call(methods.RANGE, request, cluster.deadline(timeout))
        self.revision: int = request.revision or self._first.header.revision
        """A watch of the same keys from the next revision misses no change."""

    def __iter__(self) -> Iterator[Entry]:
        request = rpc_pb2.RangeRequest()
        request.CopyFrom(self._request)
        request.revision = self.revision
        page = self._first
        wanted = self._limit
        while True:
            yield from map(entry_of, page.kvs)
            wanted -= len(page.kvs)
            if not page.more or wanted <= 0:
                return
            fitting = max(1, _PAGE_BYTES * len(page.kvs) // page.ByteSize())
            request.limit = int(min(fitting, 8 * len(page.kvs), _MOST_PAGE_KEYS, wanted))
            request.key = page.kvs[-1].key + b"\0"
            page = self._cluster.call(methods.RANGE, request, self._cluster.deadline(self._timeout))


class Clerk:
    """A client of one cluster of Synod or etcd. Threads can share it. It connects on the first call.

    `endpoints` are addresses such as "127.0.0.1:7101", in a list or separated by commas. `timeout` limits a
    call with all of its retries, and `attempt_timeout` the wait for one member. All times are in seconds.
    """

    def __init__(
        self,
        endpoints: str | Iterable[str],
        *,
        tls: Tls | None = None,
        user: str | None = None,
        password: str | None = None,
        token: str | None = None,
        timeout: float = 60,
        attempt_timeout: float = 2,
    ) -> None:
        credentials = _credentials(user, password, token)
        if seconds_of(attempt_timeout, "attempt_timeout") > 3600:
            raise ValueError("attempt_timeout must be at most 3600 seconds")
        parsed = parse_endpoints(endpoints, tls, has_secret=credentials is not None)
        self._cluster = Cluster(parsed, credentials, seconds_of(timeout), attempt_timeout)
        self._watchdog = Watchdog()

    def close(self) -> None:
        """Ends all calls and watches. Leases and locks count as lost, and expire in the store."""
        self._cluster.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def get(self, key: Data, *, revision: int | None = None, timeout: float | None = None) -> Entry | None:
        """Returns the entry, or None if the key does not exist."""
        request = rpc_pb2.RangeRequest(key=key_bytes(key), revision=_revision(revision))
        pairs = self._cluster.call(methods.RANGE, request, self._cluster.deadline(timeout)).kvs
        return entry_of(pairs[0]) if pairs else None

    def range(
        self,
        keys: Keys,
        *,
        revision: int | None = None,
        limit: int | None = None,
        keys_only: bool = False,
        timeout: float | None = None,
    ) -> Listing:
        """Reads the first page at once, and the others during iteration. `timeout` is for each page."""
        request = range_request(keys)
        request.revision = _revision(revision)
        request.keys_only = keys_only
        return Listing(self._cluster, request, limit, timeout)

    def count(self, keys: Keys, *, timeout: float | None = None) -> int:
        """Returns the number of keys."""
        request = range_request(keys)
        request.count_only = True
        return self._cluster.call(methods.RANGE, request, self._cluster.deadline(timeout)).count

    def put(
        self,
        key: Data,
        value: Data,
        *,
        lease: Lease | int | None = None,
        keep_lease: bool | None = None,
        request_key: RequestKey | None = None,
        timeout: float | None = None,
    ) -> int:
        """Sets the value, and returns the revision. The key keeps its lease, unless `lease` is given.

        `keep_lease=False` makes the key permanent. `keep_lease=True` requires the key to exist.
        """
        request = put_request(key, value, lease, bool(keep_lease))
        call = WriteCall(self._cluster, self._cluster.deadline(timeout), request_key)
        if lease is None and keep_lease is None:
            return put_keeping_lease(call, request)
        return call.send(methods.PUT, request).header.revision

    def delete(
        self, keys: Keys, *, request_key: RequestKey | None = None, timeout: float | None = None
    ) -> int:
        """Returns the number of deleted keys. Rejects an empty prefix; only ALL_KEYS deletes all keys."""
        deadline = self._cluster.deadline(timeout)
        return self._cluster.write(methods.DELETE, delete_request(keys), deadline, request_key).deleted

    def transaction(
        self,
        *,
        when: Iterable[Compare] = (),
        then: Iterable[Step] = (),
        otherwise: Iterable[Step] = (),
        request_key: RequestKey | None = None,
        timeout: float | None = None,
    ) -> TransactionResult:
        """Runs the steps of `then` if all conditions hold, and else those of `otherwise`, atomically."""
        conditions = [compare_message(condition) for condition in when]
        existing = existing_keys(conditions)
        request = rpc_pb2.TxnRequest(
            compare=conditions,
            success=[step_message(step, existing) for step in then],
            failure=[step_message(step) for step in otherwise],
        )
        deadline = self._cluster.deadline(timeout)
        steps = [*request.success, *request.failure]
        if not all(step.HasField("request_range") for step in steps):
            return result_of(self._cluster.write(methods.TXN, request, deadline, request_key))
        if steps or not request.compare:
            return result_of(self._cluster.call(methods.TXN.plain, request, deadline))
        # Without any step, etcd would evaluate the conditions on the state of a member that may lag.
        request.failure.add(request_range=rpc_pb2.RangeRequest(key=request.compare[0].key, count_only=True))
        response = self._cluster.call(methods.TXN.plain, request, deadline)
        return TransactionResult(response.succeeded, response.header.revision, [])

    def compact(self, revision: int, *, timeout: float | None = None) -> None:
        """Discards the history of all keys before the revision."""
        request = rpc_pb2.CompactionRequest(revision=positive(revision, "revision"))
        self._cluster.write(methods.COMPACT, request, self._cluster.deadline(timeout))

    def watch(
        self,
        keys: Keys,
        *,
        from_revision: int | None = None,
        previous: bool = False,
        timeout: float | None = None,
    ) -> Watch:
        """Returns when the watch has started, which `timeout` limits. By default, it has all later changes.

        The iteration raises CompactedError if the store no longer has changes that the watch needs.
        """
        deadline = self._cluster.deadline(timeout)
        return Watch(self._cluster, self._watchdog, keys, deadline, from_revision, previous)

    def lease(self, ttl: int, *, timeout: float | None = None) -> Lease:
        """Returns a lease that renews itself."""
        return Lease(self._cluster, ttl, self._cluster.deadline(timeout))

    def grant(self, ttl: int, *, request_key: RequestKey | None = None, timeout: float | None = None) -> int:
        """Returns the id of a lease that is not renewed, for keys that expire after `ttl` seconds."""
        request = rpc_pb2.LeaseGrantRequest(TTL=positive(ttl, "ttl"))
        return self._cluster.write(methods.GRANT, request, self._cluster.deadline(timeout), request_key).ID

    def revoke(self, lease: Lease | int, *, timeout: float | None = None) -> None:
        """Ends a lease, and deletes its keys. Does nothing if the lease has ended already."""
        if isinstance(lease, Lease):
            lease.revoke(timeout=timeout)
        else:
            revoke(self._cluster, lease_id(lease), self._cluster.deadline(timeout))

    def lock(self, name: Data, *, ttl: int = 10, timeout: float | None = None) -> Lock:
        """Waits for the lock, by default without a timeout. If the process dies, it is free after `ttl`."""
        return self.elect(name, b"", ttl=ttl, timeout=timeout)

    def try_lock(self, name: Data, *, ttl: int = 10, timeout: float | None = None) -> Lock | None:
        """Returns None if another contender holds the lock, or has requested it before."""
        deadline = self._cluster.deadline(timeout)
        return acquire(self._cluster, self._watchdog, name, b"", ttl, deadline, waits=False)

    def elect(self, name: Data, value: Data, *, ttl: int = 10, timeout: float | None = None) -> Lock:
        """Like `lock`, with a value that names the leader."""
        deadline = self._cluster.deadline(math.inf if timeout is None else timeout)
        lock = acquire(self._cluster, self._watchdog, name, value, ttl, deadline, waits=True)
        assert lock is not None
        return lock

    def holder(self, name: Data, *, timeout: float | None = None) -> Entry | None:
        """Returns the entry of the holder of a lock, or of the leader of an election."""
        return read_holder(self._cluster, name, self._cluster.deadline(timeout))[0]

    def observe(self, name: Data) -> Iterator[Entry | None]:
        """Yields the result of `holder`, and again when it has changed, until the clerk is closed."""
        self._cluster.check_open()
        last: list[Entry | None] = []
        with suppress(ClosedError):
            while True:
                holder, revision = read_holder(self._cluster, name, math.inf)
                if last != [holder]:
                    last = [holder]
                    yield holder
                with (
                    suppress(CompactedError),
                    self.watch(line_of(name), from_revision=revision + 1, timeout=math.inf) as watch,
                ):
                    watch.poll()


def _revision(revision: int | None) -> int:
    return 0 if revision is None else positive(revision, "revision")


def _credentials(user: str | None, password: str | None, token: str | None) -> Login | str | None:
    if user is None and password is None:
        if token is not None and not (token and token.isascii() and token.isprintable() and " " not in token):
            raise ValueError("the token must be printable ASCII, without spaces or a line break")
        return token
    if not user or password is None or token is not None:
        raise ValueError("pass both user and password, or only a token")
    return Login(user, password)
