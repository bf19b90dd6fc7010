"""The Python program of the suite for all clients: suite.py ENDPOINTS CA_FILE USER PASSWORD

It turns each line of its input into a call. The driver in test/external/interop/suite describes the lines.
"""

import sys
import threading
from itertools import batched

from synod_client import Clerk, Compare, Lock, OutcomeUnknownError, Prefix, Put, Tls

endpoints, ca, user, password = sys.argv[1:]
clerk = Clerk(endpoints, tls=Tls(ca), user=user, password=password, timeout=120)
campaigns: dict[str, Lock] = {}
output = threading.Lock()


def say(*words: object) -> None:
    with output:
        print(*words, flush=True)


def call(request: str, words: list[str]) -> list[object]:
    match words:
        case ["put", key, value]:
            clerk.put(key, value)
        case ["delete", key]:
            return [clerk.delete(key)]
        case ["list", prefix]:
            listing = clerk.range(Prefix(prefix))
            return [listing.revision, *(f"{entry.key} {entry.text} {entry.revision}" for entry in listing)]
        case ["txn", key, revision, *pairs]:
            puts = [Put(*pair) for pair in batched(pairs, 2, strict=True)]
            result = clerk.transaction(when=[Compare(key, "revision", "==", int(revision))], then=puts)
            return ["true" if result else "false"]
        case ["watch", prefix, revision]:
            for event in clerk.watch(Prefix(prefix), from_revision=int(revision)):
                values = [event.entry.text] if event.entry else []
                say(request, "event", event.kind, event.key, *values, event.revision)
            raise EOFError("the watch has ended")
        case ["campaign", name, value, ttl]:
            campaigns[request] = clerk.elect(name, value, ttl=int(ttl))
        case ["resign", campaign]:
            campaigns.pop(campaign).release()
        case _:
            raise ValueError(f"unknown request: {words}")
    return []


def serve(request: str, *words: str) -> None:
    try:
        say(request, "ok", *call(request, list(words)))
    except OutcomeUnknownError as error:
        say(request, "unknown", repr(error))
    except Exception as error:  # noqa: BLE001 - the driver reports it.
        say(request, "failed", repr(error))


for line in sys.stdin:
    threading.Thread(target=serve, args=line.split(), daemon=True).start()
# A thread that is still printing would make the interpreter abort as it exits.
output.acquire()
clerk.close()
