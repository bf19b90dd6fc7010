"""The rules for retries and logins, against scripted servers."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import SHORT_ATTEMPT, Stage
from grpc import StatusCode
from scripted import LOGIN, ONCE_PUT, ONCE_TXN, PUT, RANGE, TXN, Call, Fail, Hang, until

from synod_client import (
    ClosedError,
    Get,
    OutcomeUnknownError,
    RefusedError,
    RequestKey,
    TimedOutError,
    exists,
)
from synod_client._proto import rpc_pb2

DONE = rpc_pb2.TxnResponse(header=rpc_pb2.ResponseHeader(revision=7), succeeded=True)
LEASED = rpc_pb2.TxnResponse(succeeded=False)
KEPT = rpc_pb2.PutResponse(header=rpc_pb2.ResponseHeader(revision=8))
MISSING = Fail(StatusCode.INVALID_ARGUMENT, "etcdserver: key not found")
EMPTY = rpc_pb2.RangeResponse()
LOST = Fail(StatusCode.UNAVAILABLE, "connection reset")
NOT_PROPOSED = Fail(StatusCode.UNAVAILABLE, reason="NOT_PROPOSED")
DENIED = Fail(StatusCode.PERMISSION_DENIED, "etcdserver: permission denied")
ENDED_TOKEN = Fail(StatusCode.UNAUTHENTICATED, "etcdserver: invalid auth token")
UNKNOWN_PATH = Fail(StatusCode.UNIMPLEMENTED)
FUTURE = Fail(StatusCode.FAILED_PRECONDITION, reason="START_IN_FUTURE")
EXPIRED = Fail(StatusCode.FAILED_PRECONDITION, reason="REQUEST_EXPIRED")


def keys_of(calls: list[Call]) -> list[RequestKey]:
    pairs = [(call.metadata["synod-request-id"], call.metadata["synod-request-start"]) for call in calls]
    return [RequestKey(str(name), int(start)) for name, start in pairs]


def token(text: str) -> rpc_pb2.AuthenticateResponse:
    return rpc_pb2.AuthenticateResponse(token=text)


def test_attempts_share_a_key_and_calls_do_not(stage: Stage) -> None:
    full = Fail(StatusCode.RESOURCE_EXHAUSTED, reason="QUEUE_FULL", retry_after_ms=1)
    first, second = stage.server({ONCE_TXN: [LOST]}), stage.server({ONCE_TXN: [full, DONE]})
    clerk = stage.clerk(first, second)
    assert [clerk.put("k", "v"), clerk.put("k", "v")] == [7, 7]
    *attempts, later = keys_of(first.received(ONCE_TXN) + second.received(ONCE_TXN))
    assert attempts == [attempts[0]] * 3
    assert later.id != attempts[0].id


def test_a_repeated_put_sends_each_of_its_requests_with_the_same_key(stage: Stage) -> None:
    lost = Fail(StatusCode.FAILED_PRECONDITION, reason="RESPONSE_LOST")
    server = stage.server({ONCE_TXN: [LEASED], ONCE_PUT: [MISSING, lost, MISSING, KEPT]})
    clerk = stage.clerk(server)
    with pytest.raises(OutcomeUnknownError) as raised:
        clerk.put("k", "v")
    assert clerk.put("k", "v", request_key=raised.value.request_key) == 8
    keys = keys_of([call for call in server.calls if call.path in (ONCE_TXN, ONCE_PUT)])
    assert len(set(keys)) == 4
    assert keys[:4] == keys[4:]


def test_a_put_that_began_without_a_key_cannot_be_repeated(stage: Stage) -> None:
    etcd = stage.server({TXN: [LEASED], PUT: [NOT_PROPOSED]})
    synod = stage.server({ONCE_PUT: [LOST, DENIED]})
    with pytest.raises(OutcomeUnknownError) as raised:
        stage.clerk(etcd, synod).put("k", "v")
    assert raised.value.request_key is None


def test_a_user_who_may_only_write_keeps_a_lease_and_creates_a_key(stage: Stage) -> None:
    server = stage.server({ONCE_TXN: [DENIED], ONCE_PUT: [KEPT, MISSING, KEPT]})
    clerk = stage.clerk(server)
    assert [clerk.put("leased", "v"), clerk.put("new", "v")] == [8, 8]
    puts = [rpc_pb2.PutRequest.FromString(call.requests[0]) for call in server.received(ONCE_PUT)]
    assert [(put.key, put.ignore_lease) for put in puts] == [
        (b"leased", True),
        (b"new", True),
        (b"new", False),
    ]


def test_a_new_login_keeps_the_key(stage: Stage) -> None:
    server = stage.server({LOGIN: [token("old"), token("new")], ONCE_TXN: [LOST, ENDED_TOKEN, DONE]})
    stage.clerk(server, user="u", password="p").put("k", "v")
    assert [call.metadata["token"] for call in server.received(ONCE_TXN)] == ["old", "old", "new"]
    assert len(set(keys_of(server.received(ONCE_TXN)))) == 1


@pytest.mark.parametrize("refusal", [UNKNOWN_PATH, FUTURE, EXPIRED])
def test_a_rejected_key_leads_to_the_plain_path(stage: Stage, refusal: Fail) -> None:
    server = stage.server({ONCE_TXN: [NOT_PROPOSED, refusal], TXN: [DONE]})
    clerk = stage.clerk(server)
    for _ in range(10):
        clerk.put("k", "v")
    assert ["synod-request-id" in call.metadata for call in server.received(TXN)] == [False] * 10
    assert len(server.received(ONCE_TXN)) < 10


@pytest.mark.parametrize("refusal", [UNKNOWN_PATH, FUTURE, EXPIRED, DENIED])
def test_every_error_after_a_doubt_is_an_unknown_outcome(stage: Stage, refusal: Fail) -> None:
    server = stage.server({ONCE_TXN: [LOST, refusal], TXN: [DONE]})
    with pytest.raises(OutcomeUnknownError) as raised:
        stage.clerk(server).put("k", "v")
    assert isinstance(raised.value.__cause__, RefusedError)
    assert raised.value.request_key == keys_of(server.received(ONCE_TXN))[0]
    assert server.received(TXN) == []


def test_a_write_in_doubt_ignores_that_a_member_was_etcd(stage: Stage) -> None:
    etcd = stage.server({TXN: [NOT_PROPOSED, DONE]})
    synod = stage.server({ONCE_TXN: [LOST, DONE]})
    assert stage.clerk(etcd, synod).put("k", "v") == 7
    assert (len(etcd.received(TXN)), len(synod.received(ONCE_TXN))) == (1, 2)


def test_a_lost_response_is_final(stage: Stage) -> None:
    server = stage.server({ONCE_TXN: [Fail(StatusCode.FAILED_PRECONDITION, reason="RESPONSE_LOST"), DONE]})
    with pytest.raises(OutcomeUnknownError):
        stage.clerk(server).put("k", "v")


@pytest.mark.parametrize(
    "failure",
    [
        LOST,
        Hang(),
        Fail(StatusCode.UNAVAILABLE, "etcdserver: request timed out"),
        Fail(StatusCode.UNKNOWN, "raft: stopped"),
        Fail(StatusCode.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"),
    ],
)
def test_a_doubt_on_the_plain_path_is_never_repeated(stage: Stage, failure: Fail | Hang) -> None:
    server = stage.server({TXN: [failure, DONE]})
    with pytest.raises(OutcomeUnknownError) as raised:
        stage.clerk(server, attempt_timeout=1 if failure == Hang() else 30).put("k", "v")
    assert raised.value.request_key is None
    assert len(server.received(TXN)) == 1


def test_the_plain_path_repeats_what_was_not_executed(stage: Stage) -> None:
    no_leader = Fail(StatusCode.UNAVAILABLE, "etcdserver: no leader")
    busy = Fail(StatusCode.RESOURCE_EXHAUSTED, "etcdserver: too many requests")
    server = stage.server({LOGIN: [token("t")], TXN: [no_leader, busy, ENDED_TOKEN, DONE]})
    assert stage.clerk(server, user="u", password="p").put("k", "v") == 7


@pytest.mark.parametrize(
    ("refusal", "error"),
    [(UNKNOWN_PATH, RefusedError), (FUTURE, RefusedError), (EXPIRED, OutcomeUnknownError)],
)
def test_an_own_key_never_takes_the_plain_path(stage: Stage, refusal: Fail, error: type[Exception]) -> None:
    server = stage.server({ONCE_TXN: [refusal], TXN: [DONE]})
    clerk = stage.clerk(server)
    clerk.put("k", "v")
    with pytest.raises(error):
        clerk.put("k", "v", request_key=RequestKey("order 17", 1234))
    assert keys_of(server.received(ONCE_TXN))[-1] == RequestKey("order 17", 1234)
    assert len(server.received(TXN)) == 1


def test_a_timeout_says_whether_the_write_can_have_executed(stage: Stage) -> None:
    frozen = stage.frozen()
    with pytest.raises(TimedOutError, match=frozen.address):
        stage.clerk(frozen).put("k", "v", timeout=0.2)
    with pytest.raises(OutcomeUnknownError) as raised:
        stage.clerk(stage.server({ONCE_TXN: [Hang()]})).put("k", "v", timeout=1)
    assert isinstance(raised.value.__cause__, TimedOutError)


def test_a_refusal_has_its_reason(stage: Stage) -> None:
    quota = Fail(StatusCode.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded", "QUOTA_EXCEEDED")
    memory = Fail(StatusCode.RESOURCE_EXHAUSTED, "the request covers more than 9 keys", "BAD_REQUEST")
    clerk = stage.clerk(
        stage.server({ONCE_TXN: [quota, memory, DENIED, ENDED_TOKEN], ONCE_PUT: [DENIED]}), token="secret"
    )
    for reason in ["QUOTA_EXCEEDED", "BAD_REQUEST", "ACCESS_DENIED", "INVALID_CREDENTIALS"]:
        with pytest.raises(RefusedError) as raised:
            clerk.put("k", "v")
        assert raised.value.reason == reason


def test_reads_are_always_repeated(stage: Stage) -> None:
    server = stage.server({RANGE: [LOST, EMPTY], TXN: [LOST, rpc_pb2.TxnResponse(succeeded=True)]})
    clerk = stage.clerk(server)
    assert clerk.get("k") is None
    assert clerk.transaction(then=[Get("k")])


def test_conditions_alone_are_a_linearizable_read(stage: Stage) -> None:
    server = stage.server({TXN: [rpc_pb2.TxnResponse(responses=[rpc_pb2.ResponseOp(response_range=EMPTY)])]})
    assert stage.clerk(server).transaction(when=[exists("k")]).results == []
    [step] = rpc_pb2.TxnRequest.FromString(server.received(TXN)[0].requests[0]).failure
    assert (step.request_range.key, step.request_range.serializable) == (b"k", False)


def test_a_frozen_member_puts_no_write_to_etcd_in_doubt(stage: Stage) -> None:
    clerk = stage.clerk(stage.frozen(), stage.server({TXN: [DONE]}), attempt_timeout=1)
    assert clerk.put("k", "v") == 7


def test_a_refused_connection_puts_no_write_to_etcd_in_doubt(stage: Stage) -> None:
    stopped = stage.server({})
    stopped.stop()
    assert stage.clerk(stopped, stage.server({TXN: [DONE]})).put("k", "v") == 7
    with pytest.raises(TimedOutError):
        stage.clerk(stopped).put("k", "v", timeout=0.1)


def test_a_silent_member_is_left_and_avoided(stage: Stage) -> None:
    silent = stage.server({ONCE_TXN: [Hang()]})
    electing = stage.server({ONCE_TXN: [NOT_PROPOSED, NOT_PROPOSED, DONE]})
    assert stage.clerk(silent, electing, attempt_timeout=1).put("k", "v") == 7
    assert len(silent.received(ONCE_TXN)) == 1


def test_threads_leave_a_silent_login_and_share_the_next(stage: Stage) -> None:
    serving = stage.server({LOGIN: [token("t")], RANGE: [EMPTY]})
    clerk = stage.clerk(stage.server({LOGIN: [Hang()]}), serving, user="u", password="p", attempt_timeout=1)
    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(clerk.get, "abcdefgh")) == [None] * 8
    assert len(serving.received(LOGIN)) == 1


def test_the_timeout_of_an_attempt_grows(stage: Stage) -> None:
    assert stage.clerk(stage.server({RANGE: [EMPTY]}), attempt_timeout=SHORT_ATTEMPT / 1000).get("k") is None


def test_a_login_is_skipped_until_authentication_is_enabled(stage: Stage) -> None:
    disabled = Fail(StatusCode.FAILED_PRECONDITION, "etcdserver: authentication is not enabled")
    anonymous = Fail(StatusCode.INVALID_ARGUMENT, "etcdserver: user name is empty")
    server = stage.server({LOGIN: [disabled, token("t")], RANGE: [anonymous, EMPTY]})
    stage.clerk(server, user="u", password="p").get("k")
    assert [call.metadata.get("token") for call in server.received(RANGE)] == [None, "t"]


def test_closing_ends_the_calls_in_progress(stage: Stage) -> None:
    server = stage.server({RANGE: [Hang()], ONCE_TXN: [Hang()]})
    clerk = stage.clerk(server)
    with ThreadPoolExecutor() as pool:
        read, write = pool.submit(clerk.get, "k"), pool.submit(clerk.put, "k", "v")
        until(lambda: server.received(RANGE) and server.received(ONCE_TXN))
        clerk.close()
    assert isinstance(read.exception(), ClosedError)
    assert isinstance(write.exception(), OutcomeUnknownError)
    with pytest.raises(ClosedError):
        clerk.put("k", "v")
