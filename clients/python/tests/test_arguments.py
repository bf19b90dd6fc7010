"""Arguments that could do harm are rejected before any request."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from conftest import Stage
from scripted import RANGE

from synod_client import Clerk, Compare, Delete, Prefix, RequestKey, Span, Tls
from synod_client._proto import rpc_pb2

UNSET: Any = None

MISTAKES: dict[str, Callable[[Clerk], object]] = {
    "delete of an empty prefix": lambda clerk: clerk.delete(Prefix("")),
    "delete of an unset prefix": lambda clerk: clerk.delete(Prefix(UNSET)),
    "delete from an empty start": lambda clerk: clerk.delete(Span("", "m")),
    "delete to an empty end": lambda clerk: clerk.delete(Span("m", "")),
    "delete to an unset end": lambda clerk: clerk.delete(Span("m", UNSET)),
    "delete of an empty key": lambda clerk: clerk.delete(""),
    "step with an empty prefix": lambda clerk: clerk.transaction(then=[Delete(Prefix(b""))]),
    "unset conditions": lambda clerk: clerk.transaction(when=UNSET, then=[Delete("k")]),
    "unset condition": lambda clerk: clerk.transaction(when=[UNSET], then=[Delete("k")]),
    "unset operand": lambda clerk: clerk.transaction(when=[Compare("k", "revision", "==", UNSET)]),
    "unset step": lambda clerk: clerk.transaction(then=[UNSET]),
    "unset value": lambda clerk: clerk.put("k", UNSET),
    "lease 0": lambda clerk: clerk.put("k", "v", lease=0),
    "limit 0": lambda clerk: clerk.range(Prefix("k"), limit=0),
    "revision 0": lambda clerk: clerk.watch("k", from_revision=0),
    "empty name of a lock": lambda clerk: clerk.lock(""),
    "ttl 0": lambda clerk: clerk.lease(0),
    "timeout nan": lambda clerk: clerk.get("k", timeout=float("nan")),
    "id with a line break": lambda _: RequestKey("a\n", 1),
    "long id": lambda _: RequestKey("a" * 129, 1),
}


@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_sends_nothing(stage: Stage, name: str) -> None:
    server = stage.server({})
    with pytest.raises((TypeError, ValueError)):
        MISTAKES[name](stage.clerk(server))
    assert server.calls == []


# A clerk connects only on its first call, so none of these addresses is used.
@pytest.mark.parametrize(
    ("endpoints", "options", "message"),
    [
        ("127.0.0.1:1,store.invalid:2379", {"user": "u", "password": "secret"}, "unencrypted"),
        ("127.0.0.1.invalid:2379", {"token": "secret"}, "unencrypted"),
        ("http://127.0.0.1:1", {"tls": Tls()}, "https://"),
        ("u:secret@127.0.0.1:1", {}, "HOST:PORT"),
        ("127.0.0.1", {}, "HOST:PORT"),
        ([], {}, "empty"),
        ("127.0.0.1:1", {"user": "u"}, "both"),
        ("127.0.0.1:1", {"token": "secret\n"}, "line break"),
        ("127.0.0.1:1", {"tls": Tls(ca=Path(__file__))}, "PEM"),
        ("127.0.0.1:1", {"tls": Tls(cert=Path(__file__), key="secret")}, "PEM"),
    ],
)
def test_bad_options_are_named(endpoints: str | list[str], options: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError, match=message) as raised:
        Clerk(endpoints, **options)
    assert "secret" not in str(raised.value)


def test_a_proxy_in_the_environment_is_not_used(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("grpc_proxy", f"http://{stage.frozen().address}")
    monkeypatch.setenv("no_grpc_proxy", "none.invalid")
    assert stage.clerk(stage.server({RANGE: [rpc_pb2.RangeResponse()]}), token="secret").get("k") is None
