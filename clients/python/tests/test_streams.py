"""The rules for watches and leases, against scripted servers."""

import threading
from itertools import islice

import pytest
from conftest import SHORT_ATTEMPT, Stage
from grpc import StatusCode
from scripted import GRANT, HANG_LIMIT, LOGIN, RANGE, RENEW, REVOKE, WATCH, Fail, Hang, Idle, Server, until

from synod_client import ClusterChangedError, CompactedError, LeaseLostError, TimedOutError
from synod_client._proto import kv_pb2, rpc_pb2

LOST = Fail(StatusCode.UNAVAILABLE, "connection reset")
GRANTED = rpc_pb2.LeaseGrantResponse(ID=5, TTL=2)
REVOKED = rpc_pb2.LeaseRevokeResponse()


def header(revision: int, cluster: int = 1) -> rpc_pb2.ResponseHeader:
    return rpc_pb2.ResponseHeader(cluster_id=cluster, revision=revision)


def created(revision: int, cluster: int = 1) -> rpc_pb2.WatchResponse:
    return rpc_pb2.WatchResponse(header=header(revision, cluster), created=True)


def changes(*revisions: int) -> rpc_pb2.WatchResponse:
    """The header is ahead of the events, as it is while a watch catches up."""
    events = [kv_pb2.Event(kv=kv_pb2.KeyValue(key=b"k", mod_revision=revision)) for revision in revisions]
    return rpc_pb2.WatchResponse(header=header(99), events=events)


def starts(server: Server) -> list[int]:
    requests = [rpc_pb2.WatchRequest.FromString(call.requests[0]) for call in server.received(WATCH)]
    return [request.create_request.start_revision for request in requests]


def test_a_watch_resumes_after_what_it_has_received(stage: Stage) -> None:
    progress = rpc_pb2.WatchResponse(header=header(30))
    server = stage.server({
        WATCH: [
            [created(10), LOST],
            [created(99), changes(11, 12, 12), LOST],
            [created(99), LOST],
            [created(99), progress],
            [created(99), changes(31), Idle()],
        ]
    })  # fmt: skip
    watch = stage.clerk(server).watch("k")
    assert [event.revision for event in islice(watch, 4)] == [11, 12, 12, 31]
    assert starts(server) == [0, 11, 13, 13, 31]


def test_a_watch_leaves_silent_members_but_not_an_idle_one(stage: Stage) -> None:
    silent = stage.server({WATCH: [[created(10), changes(11), Hang()]]})
    idle = stage.server({WATCH: [[created(11), Idle()]]})
    watch = stage.clerk(stage.frozen(), silent, idle, attempt_timeout=SHORT_ATTEMPT).watch("k")
    assert next(watch).revision == 11
    until(lambda: any(len(call.requests) > 3 for call in idle.received(WATCH)))
    assert set(starts(idle)) == {12}
    assert watch.poll(0) == []


def test_a_watch_logs_in_again(stage: Stage) -> None:
    reason = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"
    rejected = rpc_pb2.WatchResponse(created=True, canceled=True, cancel_reason=reason)
    tokens = [rpc_pb2.AuthenticateResponse(token=text) for text in ("old", "new")]
    server = stage.server({LOGIN: [*tokens], WATCH: [rejected, [created(1), changes(2), Idle()]]})
    assert next(stage.clerk(server, user="u", password="p").watch("k")).revision == 2
    assert [call.metadata["token"] for call in server.received(WATCH)] == ["old", "new"]


def test_a_compaction_is_raised_after_the_earlier_events_and_again(stage: Stage) -> None:
    compacted = rpc_pb2.WatchResponse(canceled=True, compact_revision=50)
    watch = stage.clerk(stage.server({WATCH: [[created(1), changes(2), compacted, Idle()]]})).watch("k")
    assert next(watch).revision == 2
    for _ in range(2):
        with pytest.raises(CompactedError, match="50"):
            next(watch)


@pytest.mark.parametrize("successor", [created(99, cluster=2), created(5)])
def test_a_watch_does_not_continue_in_another_history(stage: Stage, successor: rpc_pb2.WatchResponse) -> None:
    read = rpc_pb2.RangeResponse(header=successor.header)
    server = stage.server({WATCH: [[created(10), LOST], [successor, changes(11), Idle()]], RANGE: [read]})
    with pytest.raises(ClusterChangedError):
        next(stage.clerk(server).watch("k"))


def test_a_watch_continues_at_a_member_that_lags(stage: Stage) -> None:
    read = rpc_pb2.RangeResponse(header=header(10))
    server = stage.server({WATCH: [[created(10), LOST], [created(5), changes(11), Idle()]], RANGE: [read]})
    assert next(stage.clerk(server).watch("k")).revision == 11


def test_the_start_of_a_watch_times_out(stage: Stage) -> None:
    with pytest.raises(TimedOutError):
        stage.clerk(stage.frozen()).watch("k", timeout=0.1)


def test_no_thread_outlasts_its_watch(stage: Stage) -> None:
    def watch_threads() -> int:
        return sum(thread.name == "synod-watch" for thread in threading.enumerate())

    clerk = stage.clerk(stage.server({WATCH: [[created(1), changes(2), changes(3), changes(4), Idle()]]}))
    closed, of_closed_clerk = clerk.watch("k"), clerk.watch("k")
    assert next(clerk.watch("k")).revision == 2
    closed.close()
    assert list(closed) == []
    until(lambda: watch_threads() == 1)
    clerk.close()
    assert list(of_closed_clerk) == []
    until(lambda: watch_threads() == 0)


@pytest.mark.parametrize("renewal", [Hang(), rpc_pb2.LeaseKeepAliveResponse(ID=5, TTL=0)])
def test_a_lost_lease_is_reported(stage: Stage, renewal: Hang | rpc_pb2.LeaseKeepAliveResponse) -> None:
    server = stage.server({GRANT: [GRANTED], RENEW: [renewal], REVOKE: [REVOKED]})
    lease = stage.clerk(server).lease(2)
    assert lease.ended.wait(HANG_LIMIT)
    with pytest.raises(LeaseLostError), lease:
        assert not lease.alive


def test_a_renewal_leaves_a_silent_member_before_the_lease_ends(stage: Stage) -> None:
    silent = stage.server({GRANT: [rpc_pb2.LeaseGrantResponse(ID=5, TTL=3)], RENEW: [Hang()]})
    serving = stage.server({RENEW: [rpc_pb2.LeaseKeepAliveResponse(ID=5, TTL=3)], REVOKE: [REVOKED]})
    with stage.clerk(silent, serving).lease(3):
        until(lambda: serving.received(RENEW))
    assert len(serving.received(REVOKE)) == 1


def test_a_failed_revocation_does_not_hide_the_error_of_the_block(stage: Stage) -> None:
    granted = rpc_pb2.LeaseGrantResponse(ID=5, TTL=600)
    clerk = stage.clerk(stage.server({GRANT: [granted], REVOKE: [Hang()]}), attempt_timeout=SHORT_ATTEMPT)
    with pytest.raises(KeyboardInterrupt), clerk.lease(600):
        raise KeyboardInterrupt
