"""Locks and elections, with etcd's recipe, so that they exclude the clients of etcd too.

Each contender puts the key NAME/LEASE, and the oldest key holds the lock. The server's own method Lock is not
used: its call is silent whether the member waits or hangs, and etcd deletes the key of a call that has failed
even if a retry has acquired the lock with it.
"""

import math
import sys
import threading
import time
from contextlib import suppress
from types import TracebackType
from typing import Self

from ._cluster import Cluster
from ._data import Data, Entry, Prefix, entry_of, key_bytes, to_bytes
from ._errors import CompactedError, LockLostError, RefusedError, SynodError, TimedOutError
from ._lease import Lease, give_up, is_interrupt
from ._methods import RANGE, TXN
from ._proto import rpc_pb2
from ._transaction import Compare, Get, Put, compare_message, missing, range_request, step_message
from ._watch import Watch, Watchdog

# Most locks are released within this time, and then cost no watch.
_UNWATCHED_SECONDS = 0.1
# How often a thread that waits for a key looks at its lease.
_CHECK_SECONDS = 0.5


def line_of(name: Data) -> Prefix:
    return Prefix(key_bytes(name, "the name of a lock") + b"/")


def read_holder(cluster: Cluster, name: Data, deadline: float) -> tuple[Entry | None, int]:
    """Returns the holder, and the revision of the read."""
    request = range_request(line_of(name))
    request.sort_target = rpc_pb2.RangeRequest.CREATE
    request.sort_order = rpc_pb2.RangeRequest.ASCEND
    request.limit = 1
    response = cluster.call(RANGE, request, deadline)
    return entry_of(response.kvs[0]) if response.kvs else None, response.header.revision


def acquire(
    cluster: Cluster, watchdog: Watchdog, name: Data, value: Data, ttl: int, deadline: float, *, waits: bool
) -> Lock | None:
    """Returns None if the lock is taken and the caller does not wait."""
    line = line_of(name)
    value = to_bytes(value, "the value")
    while True:
        lease = Lease(cluster, ttl, deadline)
        lock = None
        try:
            place = _Place(cluster, watchdog, line, lease)
            place.enter(value, deadline)
            if waits:
                place.wait_for_turn(deadline)
            elif place.predecessor(deadline) is not None:
                return None
            # A contender that has lost its place queues again.
            if lease.alive:
                lock = Lock(cluster, place)
                return lock
        finally:
            if lock is None:
                give_up(lease, cluster, is_urgent=True)


class _Place:
    """The key of one contender. Its lease counts as ended as soon as the key is found to be gone."""

    def __init__(self, cluster: Cluster, watchdog: Watchdog, line: Prefix, lease: Lease) -> None:
        self.lease = lease
        self.key = to_bytes(line.prefix, "the name") + f"{lease.id:x}".encode()
        self.create_revision = 0
        self._cluster = cluster
        self._watchdog = watchdog
        self._line = line
        self._read_revision = 0

    def enter(self, value: bytes, deadline: float) -> None:
        """The condition makes this write safe to repeat, also on etcd."""
        request = rpc_pb2.TxnRequest(
            compare=[compare_message(missing(self.key))],
            success=[step_message(Put(self.key, value, lease=self.lease))],
            failure=[step_message(Get(self.key))],
        )
        try:
            response = self._cluster.call(TXN.plain, request, deadline)
        except RefusedError as error:
            if error.reason != "LEASE_NOT_FOUND":
                raise
            self.lease.ended.set()
            return
        found = response.responses[0].response_range.kvs
        self.create_revision = found[0].create_revision if found else response.header.revision

    def predecessor(self, deadline: float) -> bytes | None:
        """Returns None if this place is the first, or is lost."""
        if not self.lease.alive:
            return None
        request = range_request(self._line)
        request.max_create_revision = self.create_revision
        request.sort_target = rpc_pb2.RangeRequest.CREATE
        request.sort_order = rpc_pb2.RangeRequest.DESCEND
        request.keys_only = True
        request.limit = 2
        response = self._cluster.call(RANGE, request, deadline)
        self._read_revision = response.header.revision
        pairs = response.kvs
        if not pairs or (pairs[0].key, pairs[0].create_revision) != (self.key, self.create_revision):
            self.lease.ended.set()
            return None
        return pairs[1].key if len(pairs) > 1 else None

    def wait_for_turn(self, deadline: float) -> None:
        while (blocker := self.predecessor(deadline)) is not None:
            with suppress(TimedOutError):
                self._wait_for_change(blocker, deadline)
            if time.monotonic() >= deadline:
                raise TimedOutError(f"the lock is still taken: the key {blocker!r} is ahead in its line")

    def end_with_key(self) -> None:
        """Reports the deletion of the key at once, because the next contender then has the lock."""
        while not self.lease.ended.wait(_UNWATCHED_SECONDS):
            try:
                self.predecessor(math.inf)
                self._wait_for_change(self.key, math.inf)
            except SynodError:
                # While the key cannot be read, the renewals decide whether the lock is lost.
                self.lease.ended.wait(_CHECK_SECONDS)

    def _wait_for_change(self, key: bytes, deadline: float) -> None:
        """Also returns at the deadline, if the lease ends, and if a change may have been missed."""
        if not self.lease.alive:
            return
        with (
            suppress(CompactedError),
            Watch(self._cluster, self._watchdog, key, deadline, self._read_revision + 1) as watch,
        ):
            while self.lease.alive and (remaining := deadline - time.monotonic()) > 0:
                if watch.poll(min(remaining, _CHECK_SECONDS)):
                    return


class Lock:
    """A lock that this process has acquired, or an election that it has won.

    A `with` block releases the lock at its end, and raises LockLostError if the lock was lost before.
    """

    def __init__(self, cluster: Cluster, place: _Place) -> None:
        self._cluster = cluster
        self._place = place
        self._is_released = False
        self.fence: int = place.create_revision
        """Higher than that of every earlier holder. A resource outside the store must reject lower ones."""
        self.guard: Compare = Compare(place.key, "create_revision", "==", place.create_revision)
        """A condition for transactions, which holds only while this lock is held."""
        self.lease: Lease = place.lease
        """Keys with this lease are deleted when the lock is released."""
        self.lost: threading.Event = place.lease.ended
        """Is set when the lock is released or lost."""
        threading.Thread(target=place.end_with_key, name="synod-lock", daemon=True).start()

    @property
    def held(self) -> bool:
        """Whether the lock is held, as far as this process knows. Only `guard` and `fence` are certain."""
        return self.lease.alive

    def proclaim(self, value: Data, *, timeout: float | None = None) -> None:
        """Replaces the value that `Clerk.holder` returns. Raises LockLostError if the lock is lost."""
        put = step_message(Put(self._place.key, value, lease=self.lease))
        request = rpc_pb2.TxnRequest(compare=[compare_message(self.guard)], success=[put])
        if not self.held or not self._cluster.write(TXN, request, self._cluster.deadline(timeout)).succeeded:
            self.lost.set()
            raise self._loss()

    def release(self) -> None:
        """Releases the lock. Raises LockLostError if it was lost before. A second call does nothing."""
        self._release(None)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._release(error)

    def _release(self, error: BaseException | None) -> None:
        if self._is_released:
            return
        self._is_released = True
        try:
            if error is None and not self._was_held_throughout():
                raise self._loss()
        finally:
            give_up(self.lease, self._cluster, is_urgent=is_interrupt(error or sys.exception()))

    def _was_held_throughout(self) -> bool:
        if not self.held:
            return False
        # The watch of the key may not have reported a recent deletion yet.
        try:
            deadline = self._cluster.deadline(2 * self._cluster.attempt_timeout)
            pairs = self._cluster.call(RANGE, range_request(self._place.key), deadline).kvs
            return bool(pairs) and pairs[0].create_revision == self.fence
        except SynodError:
            # The lease was alive when the work ended.
            return True

    def _loss(self) -> LockLostError:
        return LockLostError(f"the lock with the key {self._place.key!r} was lost; another may have held it")
