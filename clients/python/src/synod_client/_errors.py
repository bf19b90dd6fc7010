"""The errors of the public API. An invalid argument raises ValueError or TypeError, before any request."""

from ._data import RequestKey


class SynodError(Exception):
    """The base of all errors of a call."""


class OutcomeUnknownError(SynodError):
    """The write may have executed, or may still execute. `__cause__` is the error that ended the call.

    If `request_key` is not None, the same write is safe to repeat with that key.
    """

    def __init__(self, message: str, request_key: RequestKey | None = None) -> None:
        super().__init__(message)
        self.request_key = request_key


class TimedOutError(SynodError, TimeoutError):
    """The timeout expired. A put, a delete or a transaction was not executed."""


class RefusedError(SynodError):
    """The store rejected the request, and did not execute it.

    `reason` is the cause, such as ACCESS_DENIED, or else the name of the gRPC status.
    """

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class CompactedError(RefusedError):
    """The store no longer has the revision. Read the keys again."""


class ClusterChangedError(CompactedError):
    """The cluster of a watch was replaced, so its revisions denote other changes. Read the keys again."""


class ClosedError(SynodError):
    """The clerk or the watch is closed."""


class LeaseLostError(SynodError):
    """A lease ended, or could not be renewed in time, before its block did."""


class LockLostError(LeaseLostError):
    """A lock was lost before its release, so another process may have held it meanwhile."""
