"""Retries calls at the members of a cluster.

A read is repeated until it has a response. A write is repeated only on Synod's paths in `synod.once.v1`, with
the same request key. No other server executes those paths, so an attempt there either did not run or is
recorded. A write takes etcd's path only while no attempt is in doubt, and a doubt on that path ends the call.
"""

import hashlib
import logging
import math
import os
import random
import threading
import time
import weakref
from dataclasses import dataclass
from typing import Self

from google.protobuf.message import Message

from ._data import RequestKey
from ._endpoints import Endpoint
from ._errors import ClosedError, OutcomeUnknownError, RefusedError, SynodError, TimedOutError
from ._failures import AttemptError, Remedy
from ._member import Login, Member, Metadata, Method

log = logging.getLogger("synod_client")

# For this long, a member that was silent is tried only if all others were silent too.
_AVOIDED_SECONDS = 5.0
# For this long, writes to a member that has rejected a request key take etcd's path at once.
_KEYLESS_SECONDS = 5.0
_FIRST_BACKOFF_SECONDS = 0.02
_LAST_BACKOFF_SECONDS = 0.2
_MOST_DOUBLINGS = 5


@dataclass(frozen=True, slots=True)
class Write[Response: Message]:
    """The two paths of a method that writes."""

    once: Method[Response]
    plain: Method[Response]

    @classmethod
    def of(cls, name: str, response: type[Response]) -> Self:
        return cls(Method(f"/synod.once.v1.{name}", response), Method(f"/etcdserverpb.{name}", response))


def seconds_of(timeout: float, name: str = "timeout") -> float:
    if not timeout > 0:
        raise ValueError(f"{name} must be a positive number of seconds, not {timeout}")
    return timeout


class Cluster:
    def __init__(
        self,
        endpoints: list[Endpoint],
        credentials: Login | str | None,
        timeout: float,
        attempt_timeout: float,
    ) -> None:
        self.members = [Member(endpoint, credentials) for endpoint in endpoints]
        self.logs_in = isinstance(credentials, Login)
        self.timeout = timeout
        self.attempt_timeout = attempt_timeout
        self.closed = threading.Event()
        # Calls stay with this member until it fails.
        self.current = self.members[0]
        self._process = os.getpid()
        self._lock = threading.Lock()
        self._set_on_close: weakref.WeakSet[threading.Event] = weakref.WeakSet()

    def set_on_close(self, event: threading.Event) -> None:
        with self._lock:
            self._set_on_close.add(event)
            if self.closed.is_set():
                event.set()

    def close(self) -> None:
        with self._lock:
            self.closed.set()
            for event in self._set_on_close:
                event.set()
        for member in self.members:
            member.close()

    def check_open(self) -> None:
        if self.closed.is_set():
            raise ClosedError("the clerk is closed")
        if self._process != os.getpid():
            raise ClosedError("a clerk does not survive a fork; create one in each process")

    def deadline(self, timeout: float | None) -> float:
        return time.monotonic() + (self.timeout if timeout is None else seconds_of(timeout))

    def leave(self, member: Member) -> None:
        """Moves on to the next member, unless another call has already done so."""
        if self.current is member:
            after = self.members.index(member) + 1
            in_turn = self.members[after:] + self.members[:after]
            forgiven_before = time.monotonic() - _AVOIDED_SECONDS
            self.current = min(in_turn, key=lambda other: max(other.silent_at, forgiven_before))

    def call[Response: Message](
        self, method: Method[Response], request: Message, deadline: float, attempt_timeout: float = math.inf
    ) -> Response:
        """Makes a call that does no harm if it executes twice."""
        payload = request.SerializeToString()
        attempts = Attempts(self, deadline, attempt_timeout)
        while True:
            member = attempts.next()
            try:
                return member.call(method, payload, attempts.credentials(), attempts.seconds())
            except AttemptError as error:
                attempts.recover(error)

    def write[Response: Message](
        self, method: Write[Response], request: Message, deadline: float, own_key: RequestKey | None = None
    ) -> Response:
        """Makes a call that executes at most once."""
        return WriteCall(self, deadline, own_key).send(method, request)


class Attempts:
    """The attempts of one call: where each goes, how long it may take, and the pauses between them."""

    def __init__(self, cluster: Cluster, deadline: float, attempt_timeout: float = math.inf) -> None:
        self.cluster = cluster
        self.problems: dict[str, str] = {}
        self._deadline = deadline
        self._attempt_timeout = min(attempt_timeout, cluster.attempt_timeout)
        self._member = cluster.current
        self._credentials: Metadata = ()
        self._failures = 0
        self._silences = 0

    def next(self) -> Member:
        self.cluster.check_open()
        if time.monotonic() >= self._deadline:
            raise self.timed_out()
        self._member = self.cluster.current
        return self._member

    def timed_out(self) -> TimedOutError:
        problems = [f"{address}: {text}" for address, text in self.problems.copy().items()]
        return TimedOutError("; ".join(["the call timed out", *problems]))

    def seconds(self, factor: int = 1) -> float:
        """The timeout of an attempt doubles when all members were too slow, so that a slow transfer ends."""
        doublings = min(self._silences // len(self.cluster.members), _MOST_DOUBLINGS)
        return max(
            0.0, min(self._attempt_timeout * factor * 2.0**doublings, self._deadline - time.monotonic())
        )

    def credentials(self) -> Metadata:
        self._credentials = self._member.credentials(self.seconds())
        return self._credentials

    def reset(self) -> None:
        self._failures = self._silences = 0

    def recover(self, error: AttemptError) -> None:
        """Prepares the next attempt, or raises if that would fail too."""
        log.debug("an attempt at %s has failed: %s", self._member.address, error)
        self.problems[self._member.address] = str(error)
        match error.remedy:
            case Remedy.OTHER_MEMBER:
                self.leave_member(is_silent=error.is_silence)
            case Remedy.WAIT:
                self._pause(error.wait_seconds * random.uniform(1, 1.5))
            case Remedy.LOG_IN if self.cluster.logs_in:
                self._member.forget(self._credentials)
                self._back_off()
            case Remedy.LOG_IN:
                advice = "pass user and password, or a valid token"
                raise RefusedError(f"{error}; {advice}", "INVALID_CREDENTIALS") from None
            case Remedy.NONE:
                raise error.refusal() from None

    def leave_member(self, *, is_silent: bool = False) -> None:
        member = self._member
        member.failed_at = time.monotonic()
        if is_silent:
            self._silences += 1
            member.silent_at = member.failed_at
            member.reconnect_if_silent_for(self.cluster.attempt_timeout)
        self.cluster.leave(member)
        self._back_off()

    def _back_off(self) -> None:
        """Pauses after as many failures as there are members."""
        self._failures += 1
        rounds, rest = divmod(self._failures, len(self.cluster.members))
        if rest == 0:
            longest = _FIRST_BACKOFF_SECONDS * 2.0 ** min(rounds - 1, _MOST_DOUBLINGS)
            self._pause(min(longest, _LAST_BACKOFF_SECONDS) * random.uniform(0.5, 1))

    def _pause(self, seconds: float) -> None:
        self.cluster.closed.wait(min(seconds, self._deadline - time.monotonic()))


class WriteCall:
    """One write. It can take several requests, of which only the last changes anything."""

    def __init__(self, cluster: Cluster, deadline: float, own_key: RequestKey | None) -> None:
        if own_key is not None and not isinstance(own_key, RequestKey):
            raise TypeError("request_key must be a RequestKey, such as RequestKey.new()")
        self._attempts = Attempts(cluster, deadline)
        self._has_own_key = own_key is not None
        self._key = own_key or RequestKey.new()
        # None after a request may have executed on etcd's path, where no key protects a repetition.
        self._repeatable_with: RequestKey | None = self._key
        self._is_in_doubt = False
        self._was_plain = False
        self._key_rejections = 0

    def advance(self) -> None:
        """Follows a request that has executed without a change.

        The next key derives from the last, so a repeated call finds the recorded result of each request.
        """
        self._key = RequestKey(hashlib.sha256(self._key.id.encode()).hexdigest()[:32], self._key.start_ms)
        self._is_in_doubt = False
        if self._was_plain:
            self._repeatable_with = None

    def send[Response: Message](self, method: Write[Response], request: Message) -> Response:
        payload = request.SerializeToString()
        try:
            while True:
                response = self._attempt(self._attempts.next(), method, payload)
                if response is not None:
                    return response
        except SynodError as error:
            if not self._is_in_doubt:
                raise
            message = f"the write may or may not have executed: {error}"
            raise OutcomeUnknownError(message, self._repeatable_with) from error
        except KeyboardInterrupt as interrupt:
            interrupt.add_note("The write may or may not have executed.")
            raise

    def _attempt[Response: Message](
        self, member: Member, method: Write[Response], payload: bytes
    ) -> Response | None:
        attempts = self._attempts
        try:
            credentials = attempts.credentials()
            member.probe(attempts.seconds())
        except AttemptError as error:
            attempts.recover(error)
            return None
        self._was_plain = (
            not self._needs_key() and time.monotonic() - member.rejected_key_at < _KEYLESS_SECONDS
        )
        if self._was_plain:
            return self._send_plain(member, method.plain, payload, credentials)
        return self._send_once(member, method.once, payload, credentials)

    def _needs_key(self) -> bool:
        return self._is_in_doubt or self._has_own_key

    def _send_once[Response: Message](
        self, member: Member, method: Method[Response], payload: bytes, credentials: Metadata
    ) -> Response | None:
        key = (("synod-request-id", self._key.id), ("synod-request-start", str(self._key.start_ms)))
        try:
            return member.call(method, payload, credentials + key, self._attempts.seconds())
        except AttemptError as error:
            if error.rejects_key:
                self._on_rejected_key(member, error)
            else:
                self._is_in_doubt |= error.is_in_doubt
                self._attempts.recover(error)
        return None

    def _on_rejected_key(self, member: Member, error: AttemptError) -> None:
        if not self._needs_key():
            member.rejected_key_at = time.monotonic()
            return
        if error.reason == "REQUEST_EXPIRED":
            # With the caller's key, an earlier process may have executed the write.
            self._is_in_doubt = True
            raise error.refusal() from None
        self._key_rejections += 1
        if self._key_rejections >= len(self._attempts.cluster.members):
            problem = "no member accepts the request key, which needs an upgraded Synod and a correct clock"
            raise RefusedError(f"{problem} ({error})", error.reason) from None
        self._attempts.leave_member()

    def _send_plain[Response: Message](
        self, member: Member, method: Method[Response], payload: bytes, credentials: Metadata
    ) -> Response | None:
        try:
            # This attempt can be the last, so it gets more time.
            return member.call(method, payload, credentials, self._attempts.seconds(2))
        except AttemptError as error:
            if not error.is_in_doubt:
                self._attempts.recover(error)
                return None
            self._is_in_doubt = True
            self._repeatable_with = None
            if error.remedy is Remedy.OTHER_MEMBER:
                self._attempts.recover(error)
            problem = f"{member.address} could execute it twice, so it is not sent again"
            raise SynodError(f"{problem} ({error})") from error
