"""Compares the rates of the Python client and of aetcd on a new cluster of three replicas.

    make build build/clients/python/suite
    build/clients/python/venv/bin/python bench/python/rates.py

Both clients call the same replica. The clerk is shared by threads, and aetcd by tasks. They take turns, so
that a change in the speed of the cluster affects both.
"""

import argparse
import asyncio
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import product

import aetcd

from synod_client import Clerk


@dataclass(frozen=True)
class Load:
    operation: str
    value: bytes
    callers: int
    seconds: float

    @property
    def keys(self) -> list[bytes]:
        return [f"bench/{caller}".encode() for caller in range(self.callers)]


@contextmanager
def cluster(port: int) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as directory:
        command = ["node", "build/src/cli/main.js", "dev", "--port", str(port), "--log-level", "silent"]
        with subprocess.Popen([*command, "--data-dir", f"{directory}/data"], stdout=subprocess.PIPE) as dev:
            try:
                if not any(line.startswith(b"ready") for line in dev.stdout or ()):
                    raise SystemExit("the cluster has not started; try another --port")
                yield
            finally:
                dev.terminate()


def calls_of_clerk(clerk: Clerk, load: Load, end: float) -> int:
    def call_until_end(key: bytes) -> int:
        calls = 0
        while time.monotonic() < end:
            if load.operation == "put":
                clerk.put(key, load.value)
            else:
                entry = clerk.get(key)
                assert entry is not None
                assert len(entry.value) == len(load.value)
            calls += 1
        return calls

    with ThreadPoolExecutor(load.callers) as pool:
        return sum(pool.map(call_until_end, load.keys))


async def calls_of_aetcd(client: aetcd.Client, load: Load, end: float) -> int:
    async def call_until_end(key: bytes) -> int:
        calls = 0
        while time.monotonic() < end:
            if load.operation == "put":
                await client.put(key, load.value)
            else:
                assert len((await client.get(key)).value) == len(load.value)
            calls += 1
        return calls

    return sum(await asyncio.gather(*map(call_until_end, load.keys)))


async def measure(clerk: Clerk, client: aetcd.Client, load: Load, uses_clerk: bool) -> tuple[float, float]:
    """Returns the calls per second, and the microseconds of this process's CPU time for each."""
    began, cpu_before = time.monotonic(), time.process_time()
    end = began + load.seconds
    calls = calls_of_clerk(clerk, load, end) if uses_clerk else await calls_of_aetcd(client, load, end)
    return calls / (time.monotonic() - began), (time.process_time() - cpu_before) / calls * 1e6


async def compare(port: int, seconds: float, rounds: int) -> None:
    print("| Call | Bytes | Callers | Clerk, 1/s | aetcd, 1/s | Ratio | Clerk, CPU µs | aetcd, CPU µs |")
    print("| --- " * 8 + "|")
    with Clerk(f"127.0.0.1:{port}") as clerk:
        async with aetcd.Client("127.0.0.1", port) as client:
            # Node.js needs some time to optimize the code of the replicas.
            for operation, uses_clerk in product(["put", "get"], [True, False]):
                await measure(clerk, client, Load(operation, bytes(256), 32, 5 * seconds), uses_clerk)
            for size, callers, operation in product([256, 100_000], [1, 32], ["put", "get"]):
                load = Load(operation, os.urandom(size), callers, seconds)
                samples: dict[bool, list[tuple[float, float]]] = {True: [], False: []}
                for turn in range(rounds):
                    for uses_clerk in (turn % 2 == 0, turn % 2 == 1):
                        samples[uses_clerk].append(await measure(clerk, client, load, uses_clerk))
                rate, cpu = map(statistics.median, zip(*samples[True], strict=True))
                other_rate, other_cpu = map(statistics.median, zip(*samples[False], strict=True))
                rates = f"{rate:.0f} | {other_rate:.0f} | {rate / other_rate:.2f}"
                print(
                    f"| {operation} | {size} | {callers} | {rates} | {cpu:.0f} | {other_cpu:.0f} |",
                    flush=True,
                )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--port", type=int, default=7601, help="of the first replica")
    parser.add_argument("--seconds", type=float, default=0.6, help="of each sample")
    parser.add_argument("--rounds", type=int, default=6, help="samples of each client in each row")
    options = parser.parse_args()
    with cluster(options.port):
        asyncio.run(compare(options.port, options.seconds, options.rounds))
