"""The whole API against three real members, which test/external/interop/python-clerk.test.ts starts."""

import asyncio
import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from typing import Any

import aetcd
import pytest
from scripted import HANG_LIMIT, until

from synod_client import (
    ALL_KEYS,
    Clerk,
    CompactedError,
    Compare,
    Delete,
    Entry,
    Get,
    LockLostError,
    Prefix,
    Put,
    RefusedError,
    RequestKey,
    Span,
    TimedOutError,
    Tls,
    exists,
    missing,
    unchanged,
)

CLUSTER: dict[str, Any] = json.loads(os.environ["SYNOD_TEST_CLUSTER"])
ROOT: dict[str, Any] = {"user": "root", "password": CLUSTER["password"]}
TLS = Tls(CLUSTER["ca"], CLUSTER["cert"], CLUSTER["key"])


@pytest.fixture
def clerk() -> Iterator[Clerk]:
    # On a busy machine, the usual timeout could leave the outcome of a write to etcd unknown.
    with Clerk(CLUSTER["tlsEndpoints"], tls=TLS, attempt_timeout=30, **ROOT) as clerk:
        clerk.delete(ALL_KEYS)
        yield clerk


def entry(clerk: Clerk, key: str | bytes, revision: int | None = None) -> Entry:
    found = clerk.get(key, revision=revision)
    assert found is not None
    return found


def reason_of(call: Callable[[], object]) -> str:
    with pytest.raises(RefusedError) as raised:
        call()
    return raised.value.reason


def test_keys(clerk: Clerk) -> None:
    first, second = clerk.put("é", "one"), clerk.put("é", b"\xff")
    assert clerk.get("é") == Entry("é", b"\xff", second, first, 2, None)
    assert entry(clerk, "é", first).text == "one"
    clerk.put(b"\xff\xff", "")
    assert [clerk.delete(found.key) for found in clerk.range(Prefix(b"\xff"))] == [1]
    assert [clerk.delete("é"), clerk.delete("é"), clerk.get("é")] == [1, 0, None]


def test_a_range_has_one_revision(clerk: Clerk) -> None:
    keys = [f"r/{index:03}" for index in range(200)]
    for part in (keys[:100], keys[100:], ["r", "r0"]):
        revision = clerk.transaction(then=[Put(key, "old") for key in part]).revision
    listing = clerk.range(Prefix("r/"))
    clerk.put("r/199", "new")
    assert clerk.delete(Span("r/100", "r/110")) == 10
    assert [(found.key, found.text) for found in listing] == [(key, "old") for key in keys]
    assert listing.revision == revision
    limited = clerk.range(Prefix("r/"), limit=105, keys_only=True, revision=revision)
    assert [(found.key, found.value) for found in limited] == [(key, b"") for key in keys[:105]]
    assert [clerk.count(Prefix("r/")), clerk.count(Prefix(""))] == [190, 192]
    clerk.compact(clerk.put("r", ""))
    with pytest.raises(CompactedError):
        list(listing)


def test_large_values(clerk: Clerk) -> None:
    value = os.urandom(1_000_000)
    for index in range(5):
        clerk.put(f"large/{index}", value)
    assert [found.value == value for found in clerk.range(Prefix("large/"))] == [True] * 5
    assert reason_of(lambda: clerk.put("large", value * 3)) == "REQUEST_TOO_LARGE"


def test_transactions(clerk: Clerk) -> None:
    clerk.put("a", "1")
    before = entry(clerk, "a")
    conditions = [unchanged(before), exists("a"), missing("b"), Compare("a", "value", "<", "2")]
    done = clerk.transaction(when=conditions, then=[Put("b", "2"), Delete("a"), Get(ALL_KEYS)])
    assert done
    assert done.results == [None, 1, [entry(clerk, "b")]]
    failed = clerk.transaction(when=[unchanged(before)], then=[Delete("b")], otherwise=[Get("a")])
    assert not failed
    assert (failed.revision, failed.results) == (done.revision, [[]])


def test_threads_share_a_clerk(clerk: Clerk) -> None:
    with ThreadPoolExecutor(8) as pool:
        revisions = set(pool.map(lambda index: clerk.put("shared", str(index)), range(80)))
    assert len(revisions) == entry(clerk, "shared").version == 80


def test_an_own_key(clerk: Clerk) -> None:
    key = RequestKey.new()
    if CLUSTER["product"] == "etcd":
        assert reason_of(lambda: clerk.put("own", "v", request_key=key)) == "UNIMPLEMENTED"
        assert clerk.get("own") is None
    else:
        revisions = [clerk.put("own", "v", request_key=key) for _ in range(2)]
        assert revisions == [entry(clerk, "own").create_revision] * 2
        assert reason_of(lambda: clerk.put("own", "other", request_key=key)) == "REQUEST_ID_REUSED"
        key = RequestKey.new()
        with clerk.lease(600) as lease:
            clerk.put("leased", "old", lease=lease)
            revision = clerk.put("leased", "new", request_key=key)
        assert clerk.put("leased", "new", request_key=key) == revision
        assert clerk.get("leased") is None


def test_watches(clerk: Clerk) -> None:
    with clerk.watch(Prefix("w/"), previous=True) as watch:
        revision = clerk.transaction(then=[Put("w/a", "1"), Put("w/b", "2"), Put("x", "3")]).revision
        assert [event.key for event in watch.poll()] == ["w/a", "w/b"]
        before = entry(clerk, "w/a")
        clerk.delete("w/a")
        event = next(watch)
        assert (event.kind, event.entry, event.previous) == ("delete", None, before)
    assert next(clerk.watch("w/a", from_revision=revision)).entry == before
    clerk.compact(event.revision)
    # The member of the watch has applied the compaction, because it has responded to it.
    with pytest.raises(CompactedError):
        next(clerk.watch("w/a", from_revision=revision))


def test_a_write_keeps_the_lease_of_its_key(clerk: Clerk) -> None:
    with clerk.lease(600) as lease:
        for key in ("put", "none", "large", "unchanged", "exists", "value", "permanent", "step"):
            clerk.put(key, "old", lease=lease)
        assert clerk.put("put", "new") == entry(clerk, "put").revision
        clerk.put("none", "new", lease=None)
        clerk.put("large", bytes(1_000_000))
        clerk.put("permanent", "new", keep_lease=False)
        when = [
            unchanged(entry(clerk, "unchanged")),
            exists(b"exists"),
            Compare("value", "value", "==", "old"),
        ]
        puts = [Put(key, "new") for key in ("unchanged", "exists", "value", "created")]
        assert clerk.transaction(when=[*when, missing("created")], then=puts)
        assert clerk.transaction(when=[exists("step")], then=[Put("step", "new", keep_lease=False)])
        assert not clerk.transaction(when=[exists("other")], otherwise=[Put("other", "new")])
        assert [found.key for found in clerk.range(ALL_KEYS) if found.version == 1] == ["created", "other"]
    assert [found.key for found in clerk.range(ALL_KEYS)] == ["created", "other", "permanent", "step"]


def test_leases(clerk: Clerk) -> None:
    with clerk.lease(3) as lease, clerk.watch("expiring") as watch:
        clerk.put("renewed", "1", lease=lease)
        clerk.put("renewed", "2", keep_lease=True)
        clerk.put("expiring", "", lease=clerk.grant(4))
        assert [event.kind for event in islice(watch, 2)] == ["put", "delete"]
        assert entry(clerk, "renewed").lease == lease.id
    assert clerk.get("renewed") is None
    clerk.revoke(lease.id)
    assert reason_of(lambda: clerk.put("late", "", lease=lease)) == "LEASE_NOT_FOUND"


def test_locks_exclude_each_other(clerk: Clerk) -> None:
    def increment(_: int) -> tuple[int, int]:
        with clerk.lock("lock") as lock:
            count = int(entry(clerk, "count").value)
            assert clerk.transaction(when=[lock.guard], then=[Put("count", str(count + 1))])
            return lock.fence, count

    clerk.put("count", "0")
    with ThreadPoolExecutor(4) as pool:
        assert [count for _, count in sorted(pool.map(increment, range(12)))] == list(range(12))
    with clerk.lock("lock"):
        assert clerk.try_lock("lock") is None
        with pytest.raises(TimedOutError):
            clerk.lock("lock", timeout=0.5)
        assert clerk.count(Prefix("lock/")) == 1
    free = clerk.try_lock("lock")
    assert free is not None
    free.release()


def test_a_lost_lock_is_reported(clerk: Clerk) -> None:
    with pytest.raises(LockLostError), clerk.lock("lock", ttl=600):
        clerk.delete(Prefix("lock/"))
    lock = clerk.lock("lock", ttl=600)
    clerk.revoke(lock.lease.id)
    assert lock.lost.wait(HANG_LIMIT)
    assert not clerk.transaction(when=[lock.guard], then=[Put("k", "v")])
    with pytest.raises(LockLostError):
        lock.proclaim("late")


def test_a_contender_that_lost_its_place_queues_again(clerk: Clerk) -> None:
    with ThreadPoolExecutor() as pool:
        with clerk.lock("lock"):
            waiting = pool.submit(clerk.lock, "lock")
            until(lambda: clerk.count(Prefix("lock/")) == 2)
            removed = max(clerk.range(Prefix("lock/")), key=lambda found: found.create_revision)
            clerk.delete(removed.key)
        with waiting.result() as lock:
            assert lock.fence > removed.create_revision


def test_elections(clerk: Clerk) -> None:
    leaders = (leader and leader.text for leader in clerk.observe("election"))
    assert next(leaders) is None
    with ThreadPoolExecutor() as pool:
        with clerk.elect("election", "one") as leading:
            assert next(leaders) == "one"
            successor = pool.submit(clerk.elect, "election", "two")
            until(lambda: clerk.count(Prefix("election/")) == 2)
            leading.proclaim("still one")
            assert next(leaders) == "still one"
        with successor.result() as leading:
            assert next(leaders) == "two"
            holder = clerk.holder("election")
            assert holder is not None
            assert holder.create_revision == leading.fence


def test_ctrl_c_withdraws_a_contender(clerk: Clerk) -> None:
    program = f"""
import signal, synod_client
signal.signal(signal.SIGINT, signal.default_int_handler)
synod_client.Clerk({CLUSTER["endpoints"]!r}, **{ROOT!r}).lock("lock", ttl=600)
"""
    command = [sys.executable, "-c", program]
    with clerk.lock("lock"), subprocess.Popen(command, stderr=subprocess.PIPE) as contender:
        until(lambda: clerk.count(Prefix("lock/")) == 2)
        contender.send_signal(signal.SIGINT)
        assert contender.communicate()[1].endswith(b"KeyboardInterrupt\n")
        assert clerk.count(Prefix("lock/")) == 1


def test_credentials() -> None:
    with Clerk(CLUSTER["endpoints"], user="root", password="wrong") as clerk:
        assert reason_of(lambda: clerk.put("k", "v")) == "INVALID_CREDENTIALS"
    with Clerk(CLUSTER["endpoints"]) as clerk:
        assert reason_of(lambda: clerk.watch("k")) == "INVALID_CREDENTIALS"
    with Clerk(CLUSTER["endpoints"], token=CLUSTER["token"]) as clerk:
        assert clerk.get("absent") is None
    with (
        Clerk(CLUSTER["tlsEndpoints"], tls=Tls(None, TLS.cert, TLS.key)) as clerk,
        pytest.raises(TimedOutError),
    ):
        clerk.get("k", timeout=0.3)
    with Clerk(CLUSTER["tlsEndpoints"], tls=TLS) as clerk:
        assert clerk.get("absent") is None


def test_another_client_of_etcd_works_in_the_same_process(clerk: Clerk) -> None:
    async def read() -> bytes:
        host, port = CLUSTER["endpoints"][0].split(":")
        async with aetcd.Client(host, int(port), username="root", password=CLUSTER["password"]) as client:
            return bytes((await client.get(b"k")).value)

    clerk.put("k", "v")
    assert asyncio.run(read()) == b"v"


def test_a_watch_and_calls_leave_a_stopped_member() -> None:
    with Clerk(CLUSTER["endpoints"], **ROOT) as clerk, clerk.watch("stop") as watch:
        os.kill(CLUSTER["pids"][0], signal.SIGSTOP)
        try:
            with Clerk(CLUSTER["endpoints"], **ROOT) as late:
                assert late.get("stop") is None
                revisions = [late.put("stop", str(index)) for index in range(3)]
            assert [event.revision for event in islice(watch, 3)] == revisions
            assert entry(clerk, "stop").version == 3
        finally:
            os.kill(CLUSTER["pids"][0], signal.SIGCONT)
