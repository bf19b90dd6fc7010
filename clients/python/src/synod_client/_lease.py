"""Leases that renew themselves."""

import threading
import time
from types import TracebackType
from typing import Self

from ._cluster import Cluster, log
from ._data import positive
from ._errors import LeaseLostError, RefusedError, SynodError
from ._methods import GRANT, RENEW, REVOKE
from ._proto import rpc_pb2

_REFUSED_RENEWAL_PAUSE_SECONDS = 0.5


class Lease:
    """A time to live that keys share. A thread renews it until it is revoked or lost, or the clerk is closed.

    A `with` block revokes the lease at its end, and raises LeaseLostError if the lease was lost before.
    """

    def __init__(self, cluster: Cluster, ttl: int, deadline: float) -> None:
        self._cluster = cluster
        self.ended = threading.Event()
        """Is set when the lease has ended, or may have ended because it could not be renewed in time."""
        self._is_revoked = False
        request = rpc_pb2.LeaseGrantRequest(TTL=positive(ttl, "ttl"))
        # A second grant only leaves a lease without keys, which expires. One that was delayed is of no use.
        while True:
            # The lease lasts for at least its TTL after this time, which precedes the request.
            self._renewed_at = time.monotonic()
            granted = cluster.call(GRANT.plain, request, deadline)
            if time.monotonic() - self._renewed_at < granted.TTL / 2:
                break
        self.id: int = granted.ID
        self.ttl: int = granted.TTL
        """The granted number of seconds, which can exceed the requested one."""
        cluster.set_on_close(self.ended)
        threading.Thread(target=self._keep_alive, name="synod-lease", daemon=True).start()

    @property
    def remaining(self) -> float:
        """The seconds for which the lease lasts without a renewal. Reads the clock, so it sees a pause."""
        seconds = self._renewed_at + self.ttl - time.monotonic()
        if seconds <= 0:
            self.ended.set()
        return 0.0 if self.ended.is_set() else seconds

    @property
    def alive(self) -> bool:
        """Whether the lease has neither ended nor run out of time."""
        return self.remaining > 0

    def revoke(self, *, timeout: float | None = None) -> None:
        """Ends the lease, and deletes its keys."""
        deadline = self._cluster.deadline(timeout)
        self._is_revoked = True
        self.ended.set()
        revoke(self._cluster, self.id, deadline)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        was_lost = not self.alive and not self._is_revoked
        give_up(self, self._cluster, is_urgent=is_interrupt(error))
        if was_lost and error is None:
            raise LeaseLostError(f"the lease {self.id:x} was lost before the end of its block")

    def _seconds_to_renewal(self) -> float:
        return min(self._renewed_at + self.ttl / 3 - time.monotonic(), threading.TIMEOUT_MAX)

    def _renew(self, deadline: float) -> None:
        sent_at = time.monotonic()
        # Even a short lease must have the time to try a second member.
        response = self._cluster.call(
            RENEW, rpc_pb2.LeaseKeepAliveRequest(ID=self.id), deadline, self.ttl / 4
        )
        if response.TTL > 0:
            self._renewed_at = sent_at
        else:
            self.ended.set()

    def _keep_alive(self) -> None:
        try:
            while not self.ended.wait(self._seconds_to_renewal()) and self.alive:
                try:
                    self._renew(self._renewed_at + self.ttl)
                except RefusedError as error:
                    log.warning("the renewal of the lease %x was refused: %s", self.id, error)
                    self.ended.wait(min(_REFUSED_RENEWAL_PAUSE_SECONDS, self.remaining))
        except SynodError as error:
            if not self.ended.is_set():
                log.warning("the lease %x is lost: %s", self.id, error)
        finally:
            self.ended.set()


def lease_id(lease: Lease | int) -> int:
    if isinstance(lease, Lease):
        return lease.id
    if not isinstance(lease, int) or isinstance(lease, bool):
        raise TypeError(f"lease must be a Lease or its id, not {type(lease).__name__}")
    if lease == 0:
        raise ValueError("0 is not the id of a lease")
    return lease


def revoke(cluster: Cluster, lease: int, deadline: float) -> None:
    try:
        cluster.call(REVOKE, rpc_pb2.LeaseRevokeRequest(ID=lease), deadline)
    except RefusedError as error:
        if error.reason != "LEASE_NOT_FOUND":
            raise


def is_interrupt(error: BaseException | None) -> bool:
    return error is not None and not isinstance(error, Exception)


def give_up(lease: Lease, cluster: Cluster, *, is_urgent: bool) -> None:
    """Tries to revoke a lease until it expires anyway, or for only two attempts if that is urgent."""
    patience = 0.0 if is_urgent else min(lease.remaining, cluster.timeout)
    try:
        lease.revoke(timeout=max(patience, 2 * cluster.attempt_timeout))
    except SynodError as error:
        log.warning("the lease %x is left to expire: %s", lease.id, error)
