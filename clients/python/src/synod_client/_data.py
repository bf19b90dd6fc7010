"""Keys, entries and events, and their forms on the wire."""

import os
import time
from dataclasses import dataclass
from typing import Final, Literal, Self

from ._proto import kv_pb2

type Data = str | bytes

# As the end of a range, this stands for "no end".
_UNLIMITED = b"\0"


def to_bytes(data: Data, name: str) -> bytes:
    if isinstance(data, str):
        return data.encode("utf-8", "surrogateescape")
    if isinstance(data, bytes):
        return data
    raise TypeError(f"{name} must be str or bytes, not {type(data).__name__}")


def key_bytes(key: Data, name: str = "the key") -> bytes:
    encoded = to_bytes(key, name)
    if not encoded:
        raise ValueError(f"{name} must not be empty")
    return encoded


def positive(number: int, name: str) -> int:
    """The store takes 0 and None for "any", so a variable that is not set would widen a request."""
    if not isinstance(number, int) or isinstance(number, bool):
        raise TypeError(f"{name} must be an int, not {type(number).__name__}")
    if number < 1:
        raise ValueError(f"{name} must be at least 1, not {number}")
    return number


@dataclass(frozen=True, slots=True)
class Prefix:
    """All keys that begin with `prefix`."""

    prefix: Data


@dataclass(frozen=True, slots=True)
class Span:
    """The keys from `start` up to, but without, `end`. The end "\\0" includes all later keys."""

    start: Data
    end: Data


type Keys = Data | Prefix | Span

ALL_KEYS: Final = Span(b"\0", _UNLIMITED)


def bounds(keys: Keys, *, deletes: bool = False) -> tuple[bytes, bytes]:
    """Returns `key` and `range_end` of a request."""
    match keys:
        case Prefix(prefix):
            start = to_bytes(prefix, "the prefix")
            stem = start.rstrip(b"\xff")
            end = stem[:-1] + bytes([stem[-1] + 1]) if stem else _UNLIMITED
        case Span():
            start = to_bytes(keys.start, "the start of a span")
            end = key_bytes(keys.end, "the end of a span")
        case _:
            return key_bytes(keys), b""
    if deletes and not start:
        raise ValueError("a delete rejects an empty prefix or start; pass ALL_KEYS to delete all keys")
    return start or b"\0", end


@dataclass(frozen=True, slots=True)
class Entry:
    """A key with its value. As in file names, bytes of a key that are not UTF-8 become surrogates."""

    key: str
    value: bytes
    revision: int
    """The revision of the last change."""
    create_revision: int
    version: int
    """The number of puts since the key was created."""
    lease: int | None

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8."""
        return self.value.decode()


@dataclass(frozen=True, slots=True)
class Event:
    """A change of one key. All changes of a transaction have the same revision."""

    kind: Literal["put", "delete"]
    key: str
    revision: int
    entry: Entry | None
    """The entry after a put, and None after a delete."""
    previous: Entry | None
    """The entry before the change, if the watch asked for it and the store still has it."""


def entry_of(pair: kv_pb2.KeyValue) -> Entry:
    key = pair.key.decode("utf-8", "surrogateescape")
    return Entry(key, pair.value, pair.mod_revision, pair.create_revision, pair.version, pair.lease or None)


def event_of(event: kv_pb2.Event) -> Event:
    entry = entry_of(event.kv)
    previous = entry_of(event.prev_kv) if event.HasField("prev_kv") else None
    if event.type == kv_pb2.Event.DELETE:
        return Event("delete", entry.key, entry.revision, None, previous)
    return Event("put", entry.key, entry.revision, entry, previous)


@dataclass(frozen=True, slots=True)
class RequestKey:
    """Identifies one write. Of all calls with the same key, in any process, Synod executes at most one."""

    id: str
    start_ms: int
    """When the first call began, in milliseconds since 1970."""

    def __post_init__(self) -> None:
        # HTTP/2 forbids spaces at either end of a header.
        if not (isinstance(self.id, str) and self.id.isascii() and self.id.isprintable()):
            raise ValueError("the id of a request must be a str of printable ASCII characters")
        if not 0 < len(self.id) <= 128 or self.id != self.id.strip():
            raise ValueError("the id of a request must have 1 to 128 characters, and no space at either end")
        positive(self.start_ms, "start_ms")

    @classmethod
    def new(cls) -> Self:
        """Returns a key with a random id and the current time."""
        return cls(os.urandom(16).hex(), time.time_ns() // 1_000_000)
