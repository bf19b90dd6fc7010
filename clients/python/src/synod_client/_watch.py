"""Watches that resume at another member, without a gap or a duplicate.

Each watch has a stream and a thread that reads it. A response has only whole revisions, so the next stream
starts after the last revision that was received. A read from a stream has no timeout, so one further thread,
the watchdog, probes idle streams and cancels silent ones.
"""

import math
import queue
import threading
import time
import weakref
from collections import deque
from types import TracebackType
from typing import Self

import grpc

from ._cluster import Attempts, Cluster
from ._data import Event, Keys, bounds, event_of, positive
from ._errors import ClosedError, ClusterChangedError, CompactedError
from ._failures import AttemptError, from_grpc
from ._member import Member, Metadata
from ._methods import RANGE
from ._proto import rpc_pb2

_TICK_SECONDS = 0.2

# A proxy responds to pings for a frozen member, and etcd can ignore a request for progress. Every store
# rejects this watch at once, on the same stream.
_PROBE = rpc_pb2.WatchRequest(
    create_request=rpc_pb2.WatchCreateRequest(key=b"b", range_end=b"a", start_revision=-1)
)


class _Stream:
    def __init__(self, member: Member, metadata: Metadata, request: rpc_pb2.WatchRequest) -> None:
        self._requests: queue.SimpleQueue[rpc_pb2.WatchRequest | None] = queue.SimpleQueue()
        self._requests.put(request)
        self._call = member.open_watch(iter(self._requests.get, None), metadata)
        # When the current read needs a probe, and when it has failed. Both are infinite between reads.
        self._limits = (math.inf, math.inf)
        self._probed_at = -math.inf
        self._is_silent = False

    def receive(self, idle_seconds: float, response_seconds: float) -> rpc_pb2.WatchResponse:
        probe_at = time.monotonic() + idle_seconds
        self._limits = (probe_at, probe_at + response_seconds)
        try:
            return next(self._call)
        except StopIteration:
            raise AttemptError(grpc.StatusCode.UNAVAILABLE, "the member has ended the watch") from None
        except grpc.RpcError as error:
            if self._is_silent:
                raise AttemptError(grpc.StatusCode.DEADLINE_EXCEEDED, "the watch has no response") from None
            raise from_grpc(error) from None
        finally:
            self._limits = (math.inf, math.inf)

    def check(self) -> None:
        probe_at, silent_at = self._limits
        now = time.monotonic()
        if self._probed_at < probe_at <= now:
            self._probed_at = now
            self._requests.put(_PROBE)
        elif now >= silent_at:
            self._is_silent = True
            self.close()

    def close(self) -> None:
        self._call.cancel()
        self._requests.put(None)


class _Feed:
    """Hands the events of a watch from its thread to its consumer, one response at a time."""

    def __init__(self, cluster: Cluster, request: rpc_pb2.WatchCreateRequest) -> None:
        self.attempts = Attempts(cluster, math.inf)
        self.changed = threading.Condition()
        self.events: deque[Event] = deque()
        self.error: Exception | None = None
        self.has_started = False
        self.is_connected = False
        self.is_closed = False
        self._cluster = cluster
        # Its start revision is always the first one that has not been received.
        self._request = request
        self._stream: _Stream | None = None
        self._cluster_id = 0
        self._highest_revision = 0

    def close(self) -> None:
        """The garbage collector can call this in any thread, so the stream is left to the watchdog."""
        with self.changed:
            self.is_closed = True
            self.changed.notify_all()

    def check(self) -> None:
        if self._cluster.closed.is_set():
            self.close()
        if (stream := self._stream) is None:
            return
        if self.is_closed:
            stream.close()
        else:
            stream.check()

    def run(self) -> None:
        try:
            while not self.is_closed:
                member = self.attempts.next()
                try:
                    self._follow(member)
                except AttemptError as error:
                    if not self.is_closed:
                        self.attempts.recover(error)
        except Exception as error:  # noqa: BLE001 - the consumer raises it.
            with self.changed:
                self.error = error
                self.changed.notify_all()

    def _follow(self, member: Member) -> None:
        request = rpc_pb2.WatchRequest(create_request=self._request)
        stream = self._stream = _Stream(member, self.attempts.credentials(), request)
        try:
            self._begin(stream.receive(0, self.attempts.seconds()))
            while not self.is_closed:
                response = stream.receive(self._cluster.attempt_timeout / 2, self.attempts.seconds())
                self.attempts.reset()
                # Only the response to a probe has `created` now.
                if not response.created:
                    self._take(response)
        finally:
            self.is_connected = False
            self._stream = None
            stream.close()

    def _begin(self, created: rpc_pb2.WatchResponse) -> None:
        _check_not_cancelled(created)
        header = created.header
        if self.has_started and not self._is_same_history(header):
            problem = "the cluster has changed since the watch began, for instance by a restore"
            raise ClusterChangedError(f"{problem}; read the keys again", "WRONG_CLUSTER")
        self._cluster_id = header.cluster_id
        if self._request.start_revision == 0:
            self._advance(header.revision)
        elif not self.has_started:
            self._highest_revision = min(header.revision, self._request.start_revision - 1)
        with self.changed:
            self.has_started = self.is_connected = True
            self.changed.notify_all()

    def _is_same_history(self, header: rpc_pb2.ResponseHeader) -> bool:
        if header.cluster_id != self._cluster_id:
            return False
        if header.revision >= self._highest_revision:
            return True
        # A member that lags looks like a restored etcd, except to a linearizable read.
        read = rpc_pb2.RangeRequest(key=self._request.key, range_end=self._request.range_end, count_only=True)
        return self._cluster.call(RANGE, read, math.inf).header.revision >= self._highest_revision

    def _take(self, response: rpc_pb2.WatchResponse) -> None:
        _check_not_cancelled(response)
        if not response.events:
            self._advance(response.header.revision)
            return
        events = [event_of(event) for event in response.events]
        self._advance(events[-1].revision)
        with self.changed:
            # While the consumer is behind, gRPC's flow control holds the member back.
            self.changed.wait_for(lambda: not self.events or self.is_closed)
            self.events.extend(events)
            self.changed.notify_all()

    def _advance(self, revision: int) -> None:
        self._highest_revision = max(self._highest_revision, revision)
        self._request.start_revision = max(self._request.start_revision, revision + 1)


def _check_not_cancelled(response: rpc_pb2.WatchResponse) -> None:
    if response.compact_revision:
        problem = f"the changes before revision {response.compact_revision} are compacted"
        raise CompactedError(f"{problem}; read the keys again", "REVISION_COMPACTED")
    if response.canceled:
        raise AttemptError(grpc.StatusCode.FAILED_PRECONDITION, response.cancel_reason or "watch cancelled")


class Watchdog:
    """Runs the watches of a clerk. Its thread exists only while there are any."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._feeds: dict[_Feed, threading.Thread] = {}

    def start(self, feed: _Feed) -> None:
        thread = threading.Thread(target=feed.run, name="synod-watch", daemon=True)
        thread.start()
        with self._lock:
            if not self._feeds:
                threading.Thread(target=self._run, name="synod-watchdog", daemon=True).start()
            self._feeds[feed] = thread

    def _run(self) -> None:
        while True:
            time.sleep(_TICK_SECONDS)
            with self._lock:
                self._feeds = {feed: thread for feed, thread in self._feeds.items() if thread.is_alive()}
                feeds = list(self._feeds)
            if not feeds:
                return
            for feed in feeds:
                feed.check()


class Watch:
    """An iterator of events, each once and in order. It ends when it or its clerk is closed."""

    def __init__(
        self,
        cluster: Cluster,
        watchdog: Watchdog,
        keys: Keys,
        deadline: float,
        from_revision: int | None = None,
        previous: bool = False,
    ) -> None:
        key, end = bounds(keys)
        start = 0 if from_revision is None else positive(from_revision, "from_revision")
        # Without reports of progress, an idle watch would resume at a revision that is long compacted.
        request = rpc_pb2.WatchCreateRequest(
            key=key, range_end=end, start_revision=start, prev_kv=previous, progress_notify=True
        )
        self._cluster = cluster
        feed = self._feed = _Feed(cluster, request)
        weakref.finalize(self, feed.close).atexit = False
        try:
            watchdog.start(feed)
            with feed.changed:
                feed.changed.wait_for(
                    lambda: feed.has_started or feed.error or feed.is_closed, _wait_limit(deadline)
                )
            if not feed.has_started:
                cluster.check_open()
                raise feed.error or feed.attempts.timed_out()
        except BaseException:
            feed.close()
            raise

    @property
    def connected(self) -> bool:
        """False while the watch looks for a member, which it does without a time limit."""
        return self._feed.is_connected

    def poll(self, timeout: float | None = None) -> list[Event]:
        """Returns the next events, which end with a whole revision, or none after `timeout` seconds."""
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        feed = self._feed
        with feed.changed:
            self._wait(deadline)
            events = list(feed.events)
            feed.events.clear()
            feed.changed.notify_all()
        return events

    def close(self) -> None:
        """Ends the watch. Any thread may call this."""
        self._feed.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        feed = self._feed
        with feed.changed:
            try:
                self._wait(math.inf)
            except ClosedError:
                if feed.is_closed or self._cluster.closed.is_set():
                    raise StopIteration from None
                raise
            event = feed.events.popleft()
            if not feed.events:
                feed.changed.notify_all()
        return event

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def _wait(self, deadline: float) -> None:
        """Raises the error of the watch only after all events before it were taken."""
        feed = self._feed
        self._cluster.check_open()
        feed.changed.wait_for(lambda: feed.events or feed.error or feed.is_closed, _wait_limit(deadline))
        if feed.is_closed:
            raise ClosedError("the watch is closed")
        if feed.error and not feed.events:
            raise feed.error


def _wait_limit(deadline: float) -> float | None:
    seconds = deadline - time.monotonic()
    return seconds if seconds < threading.TIMEOUT_MAX else None
