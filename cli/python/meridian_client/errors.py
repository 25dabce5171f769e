"""Turns gRPC's statuses into typed errors."""

from google.rpc import error_details_pb2, status_pb2  # type: ignore[import-untyped]
from grpc import StatusCode
from grpc.aio import AioRpcError


class MeridianError(Exception):
    """A failed call.

    Attributes:
        code: The gRPC status code.
        message: The problem and its cure, for people.
        reason: The cause for programs, such as `CHAT_CLOSED`. Empty if no node gave one.
        field: The field of the request to correct, or empty.
        metadata: Further facts about the reason, such as a `limit`.
        retry_delay: Seconds after which a retry may succeed, if the node says so.
    """

    def __init__(self, code: StatusCode, message: str, reason: str = "") -> None:
        super().__init__(code, message, reason)
        self.code = code
        self.message = message
        self.reason = reason
        self.field = ""
        self.metadata: dict[str, str] = {}
        self.retry_delay: float | None = None

    def __str__(self) -> str:
        return f"{self.reason or self.code.name}: {self.message}"


class AccessError(MeridianError):
    """The credential is missing or wrong, or does not allow the call."""


class ConflictError(MeridianError):
    """The current state forbids the call. For example, the chat has closed or changed its owner."""


class FencedError(MeridianError):
    """The session is over, usually because the agent has signed on somewhere else."""


class UnreachableError(MeridianError):
    """No node answered when the client started, or for as long as a call is safe to repeat."""


_ERROR_TYPES = {
    StatusCode.UNAUTHENTICATED: AccessError,
    StatusCode.PERMISSION_DENIED: AccessError,
    StatusCode.FAILED_PRECONDITION: ConflictError,
    StatusCode.ABORTED: FencedError,
}


def decode_error(failure: AioRpcError | TimeoutError) -> MeridianError:
    """Returns the typed error of a failed attempt."""
    if isinstance(failure, TimeoutError):
        return MeridianError(StatusCode.DEADLINE_EXCEEDED, "the node did not answer in time")

    error = _ERROR_TYPES.get(failure.code(), MeridianError)(failure.code(), failure.details() or "")
    trailers = failure.trailing_metadata()
    status = trailers.get("grpc-status-details-bin") if trailers else None
    if not isinstance(status, bytes):
        return error

    for detail in status_pb2.Status.FromString(status).details:
        if detail.Unpack(info := error_details_pb2.ErrorInfo()):
            error.reason = info.reason
            error.metadata = dict(info.metadata)
        elif detail.Unpack(bad := error_details_pb2.BadRequest()) and bad.field_violations:
            error.field = bad.field_violations[0].field
        elif detail.Unpack(retry := error_details_pb2.RetryInfo()):
            error.retry_delay = retry.retry_delay.ToTimedelta().total_seconds()
    return error


def is_transient(error: MeridianError) -> bool:
    """Returns true if the same call may succeed later, or on another node."""
    match error.code:
        case StatusCode.UNAVAILABLE | StatusCode.DEADLINE_EXCEEDED:
            return True
        case StatusCode.CANCELLED | StatusCode.UNKNOWN | StatusCode.INTERNAL:
            # Errors of the transport or of a proxy have no reason.
            return not error.reason
        case StatusCode.RESOURCE_EXHAUSTED:
            return error.retry_delay is not None
        case _:
            return False
