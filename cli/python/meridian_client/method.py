"""Ties each method in the generated module `rpc` to the types of its request and response."""

from dataclasses import dataclass
from typing import Generic, TypeVar

from google.protobuf.message import Message

Request = TypeVar("Request", bound=Message)
Response = TypeVar("Response", bound=Message)


@dataclass(frozen=True)
class Method(Generic[Request, Response]):
    """A method of the API."""

    path: str
    request_type: type[Request]
    response_type: type[Response]

    def encode(self, request: Request) -> bytes:
        """Serialises a request. Rejects another type, whose fields a node would misread."""
        if not isinstance(request, self.request_type):
            raise TypeError(f"{self.path} takes an api.{self.request_type.__name__}")
        return request.SerializeToString()


class UnaryMethod(Method[Request, Response]):
    """A method with one response, for `Client.call`."""


class StreamMethod(Method[Request, Response]):
    """A method with a stream of responses, for `Client.stream`."""
