from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from scripted import Action, Frozen, Server

from synod_client import Clerk

# Only the tests of silence use this. No other result may depend on the speed of the machine.
SHORT_ATTEMPT = 0.4


class Stage:
    """Makes servers and clerks, and stops them after the test."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack

    def server(self, scripts: dict[str, list[Action | list[Action]]]) -> Server:
        server = Server(scripts)
        self._stack.callback(server.stop)
        return server

    def frozen(self) -> Frozen:
        frozen = Frozen()
        self._stack.callback(frozen.stop)
        return frozen

    def clerk(self, *servers: Server | Frozen, **options: Any) -> Clerk:
        options.setdefault("attempt_timeout", 30)
        return self._stack.enter_context(Clerk([server.address for server in servers], **options))


@pytest.fixture
def stage() -> Iterator[Stage]:
    with ExitStack() as stack:
        yield Stage(stack)
