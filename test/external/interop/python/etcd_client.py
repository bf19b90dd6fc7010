"""Uses a cluster through Synod's client and the package aetcd, while replicas may fail: etcd_client.py ENDPOINTS PREFIX SECONDS

Prints what went wrong, and exits with code 1. The replica at the last endpoint must not fail, because aetcd uses one alone.
"""

import asyncio
import sys
import time

import aetcd

from synod_client import Clerk

endpoints, prefix, seconds = sys.argv[1:]
clerk = Clerk(endpoints, timeout=120)


def count():
    """Increments a counter without a condition, which works only if each write runs once. Returns the last value."""
    key = f"{prefix}-counter"
    end = time.monotonic() + int(seconds)
    last = 0
    while time.monotonic() < end:
        last += 1
        clerk.put(key, str(last))
        found = clerk.get(key)
        assert (found.version, found.text) == (last, str(last)), found
    return last


def lead():
    with clerk.elect(f"{prefix}-election", "one", ttl=600):
        leader = clerk.holder(f"{prefix}-election")
        assert leader.text == "one", leader


async def use_keys(client):
    key = f"{prefix}/".encode()
    for index in range(10):
        await client.put(key + str(index).encode(), b"v" * index)
    assert len(await client.get_prefix(key)) == 10
    watch = await client.watch_prefix(key)
    begin = time.monotonic()
    lease = await client.lease(6)
    await client.put(key + b"short", b"short", lease=lease)
    kinds = []
    async for event in watch:
        kinds.append(event.kind)
        if len(kinds) == 2:
            break
    assert kinds == [aetcd.EventKind.PUT, aetcd.EventKind.DELETE], kinds
    assert time.monotonic() - begin > 5, "the lease of 6 s expired too early"
    lock = client.lock(f"{prefix}-lock".encode(), ttl=600)
    assert await lock.acquire()
    other = client.lock(f"{prefix}-lock".encode(), ttl=600)
    assert not await other.acquire(timeout=1)
    assert await lock.release()
    assert await other.acquire()


async def main():
    host, port = endpoints.split(",")[-1].split(":")
    counting = asyncio.to_thread(count)
    leading = asyncio.to_thread(lead)
    async with aetcd.Client(host=host, port=int(port)) as client:
        last, _, _ = await asyncio.gather(counting, leading, use_keys(client))
        assert int((await client.get(f"{prefix}-counter".encode())).value) == last


asyncio.run(main())
