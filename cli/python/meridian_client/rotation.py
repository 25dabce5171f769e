"""Repeats calls and reopens streams on one node after another."""

import asyncio
import copy
import logging
import random
import time
import uuid
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Self
from weakref import WeakSet

import grpc
from grpc.aio import AioRpcError, UnaryStreamCall, UnaryStreamMultiCallable, UnaryUnaryMultiCallable

from . import api_pb2 as api
from .channels import File, open_channel, read_tls
from .errors import MeridianError, UnreachableError, decode_error, is_transient
from .feed import Feed
from .method import Request, Response, StreamMethod, UnaryMethod

_ATTEMPT_TIMEOUT_S = 3.0
# Timeouts stretch the limit of later attempts up to this factor, until none has happened for a
# while. Keepalive pings still reveal a frozen node in the usual time.
_PATIENCE_MAX = 5
_CALM_AFTER_S = 60
# The cluster remembers a request id for ten minutes, after which a retry could act again.
_REPEAT_LIMIT_S = 300
_WARNING_INTERVAL_S = 10
# The time before each probe of the first node, while the client uses another.
_PROBE_INTERVAL_S = 30
_HEALTH_CHECK = "/grpc.health.v1.Health/Check"
# The encoded response of a node that is ready and not drained.
_SERVING = b"\x08\x01"
log = logging.getLogger("meridian_client")


def new_id() -> str:
    """Returns a random id for a request or a sender."""
    return str(uuid.uuid4())


def with_request_id(request: Request) -> Request:
    """Returns a copy of a request, in which an empty `request_id` is filled."""
    request = copy.deepcopy(request)
    if hasattr(request, "request_id") and not request.request_id:
        request.request_id = new_id()
    return request


@dataclass
class _Patience:
    """Gives all calls more time after a timeout, because a slow node is not a dead one.

    Clients that gave up equally soon each time would keep busy nodes busy with their retries.
    """

    _factor: int = 1
    _calm_at: float = 0

    @property
    def factor(self) -> int:
        return self._factor if time.monotonic() < self._calm_at else 1

    def note_timeout(self) -> None:
        self._factor = min(2 * self.factor, _PATIENCE_MAX)
        self._calm_at = time.monotonic() + _CALM_AFTER_S


@dataclass
class _Attempts:
    """Counts the consecutive failures of one call."""

    patience: _Patience
    failures: int = 0
    timeouts: int = 0

    @property
    def timeout(self) -> float:
        """The next attempt's limit. It grows, so that a slow call such as a report can finish."""
        return _ATTEMPT_TIMEOUT_S * max(self.timeouts, self.patience.factor)


@dataclass
class _Position:
    """The node in use. A client shares it with the copies that carry its visitors' tokens."""

    node: int = 0
    patience: _Patience = field(default_factory=_Patience)
    # Counts the returns to the first node.
    returns: int = 0
    probing: asyncio.Task[None] | None = None
    # The time limits of the reads that a return interrupts.
    far_reads: set[asyncio.Timeout] = field(default_factory=set)


class NodeRotation:
    """Moves to the next node if one fails, and returns to the first when that is back."""

    def __init__(
        self,
        nodes: str | Sequence[str],
        *,
        api_key: str | None = None,
        ca_file: File = None,
        cert_file: File = None,
        key_file: File = None,
        connect_timeout: float = 10,
    ) -> None:
        """Creates a client in the running event loop. `async with` connects and closes it.

        Args:
            nodes: Addresses as `https://HOST:PORT`, nearest first, in a list or joined by commas.
                A bare `HOST:PORT` uses TLS if one of the files is given.
            api_key: An API key, or another token such as that of a chat.
            ca_file: The CA that signed the nodes' certificates, unless it is a public one.
            cert_file: A client certificate, instead of an API key.
            key_file: The private key of that certificate.
            connect_timeout: Seconds after which `async with` raises `UnreachableError`. It tries
                each node at least once.
        """
        listed = nodes.split(",") if isinstance(nodes, str) else nodes
        self._nodes = [node.strip() for node in listed]
        if not self._nodes:
            raise ValueError("nodes: is empty; give at least one https://HOST:PORT")

        tls = read_tls(ca_file, cert_file, key_file)
        self._channels = [open_channel(node, tls, bool(api_key)) for node in self._nodes]
        self._api_key = (api_key or "").strip()
        self._connect_timeout = connect_timeout
        self._position = _Position()
        self._quiet_until = [0.0] * len(self._nodes)
        self._feeds: WeakSet[Feed[Any]] = WeakSet()

    async def __aenter__(self) -> Self:
        try:
            await self._find_node()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Ends all calls and streams. Chats stay open."""
        for feed in list(self._feeds):
            await feed.close()
        if probing := self._position.probing:
            probing.cancel()
            await asyncio.wait([probing])
        for channel in self._channels:
            await channel.close(None)

    async def call(self, method: UnaryMethod[Request, Response], request: Request) -> Response:
        """Repeats a call until the cluster answers it, or rejects it with a `MeridianError`.

        An empty `request_id` gets a random one for all attempts, so that the call acts once.
        Such a call raises `UnreachableError` after five minutes. Use `asyncio.timeout` to give up
        earlier. A cancelled call may still take effect.
        """
        body = method.encode(with_request_id(request))
        is_action = isinstance(request, api.PerformActionRequest | api.PerformTeamActionRequest)
        has_id = is_action or hasattr(request, "request_id")
        # Unlike the monotonic clock, this one counts the time for which a laptop sleeps.
        deadline = time.time() + _REPEAT_LIMIT_S

        attempts = _Attempts(self._position.patience)
        while True:
            node = self._position.node
            try:
                response = await self._call_once(node, method.path, body, attempts.timeout)
                return method.response_type.FromString(response)
            except AioRpcError as failure:
                error = decode_error(failure)

            await self._prepare_retry(node, error, attempts)
            if has_id and time.time() > deadline:
                problem = f"{error.message}; check whether the call acted before you repeat it"
                raise UnreachableError(error.code, problem, error.reason)

    async def stream(
        self,
        method: StreamMethod[Request, Response],
        request: Request,
        *,
        silence_limit: float | None = None,
        may_move: bool = False,
    ) -> AsyncGenerator[Response, None]:
        """Yields a stream's responses until a node completes it, or raises a `MeridianError`.

        A stream that breaks, or is silent for `silence_limit` seconds, reopens on the next node
        with `request` as it is then. Advance the request's cursor as you read, if it has one.
        Otherwise the stream starts over. With `may_move`, it also reopens on the first node when
        that is back.
        """
        attempts = _Attempts(self._position.patience)
        while True:
            node = self._position.node
            returns = self._position.returns
            is_far = may_move and node != 0
            open_stream: UnaryStreamMultiCallable[bytes, bytes]
            open_stream = self._channels[node].unary_stream(method.path)
            call = open_stream(method.encode(request), metadata=self._build_metadata())
            try:
                async with asyncio.timeout(attempts.timeout):
                    await call.initial_metadata()
                while not (is_far and self._position.returns > returns):
                    response = await self._read_response(call, silence_limit, is_far)
                    if not isinstance(response, bytes):
                        return
                    attempts = _Attempts(self._position.patience)
                    yield method.response_type.FromString(response)
                continue
            except (AioRpcError, TimeoutError) as failure:
                error = decode_error(failure)
            finally:
                call.cancel()

            is_moving = is_far and self._position.returns > returns
            if not (is_moving and is_transient(error)):
                await self._prepare_retry(node, error, attempts)

    async def _read_response(
        self, call: UnaryStreamCall[bytes, bytes], limit: float | None, is_far: bool
    ) -> object:
        """Reads from a stream. A far one also times out when the first node is back."""
        async with asyncio.timeout(limit) as timeout:
            if is_far:
                self._position.far_reads.add(timeout)
            try:
                return await call.read()
            finally:
                self._position.far_reads.discard(timeout)

    def _select_node(self, node: int) -> None:
        position = self._position
        position.node = node
        if node != 0 and (position.probing is None or position.probing.done()):
            position.probing = asyncio.create_task(self._return_to_first())

    async def _return_to_first(self) -> None:
        """Probes the first node until it serves again, and then moves calls and streams to it."""
        status = b""
        while status != _SERVING:
            await asyncio.sleep(_PROBE_INTERVAL_S)
            with suppress(AioRpcError):
                status = await self._call_once(0, _HEALTH_CHECK, b"", _ATTEMPT_TIMEOUT_S)

        log.info("%s is back; returning to it", self._nodes[0])
        self._position.node = 0
        self._position.returns += 1
        for timeout in self._position.far_reads:
            if not timeout.expired():
                timeout.reschedule(0)

    def _open_feed(self) -> Feed[Any]:
        """Returns a feed that ends with the client."""
        feed: Feed[Any] = Feed()
        self._feeds.add(feed)
        return feed

    async def _find_node(self) -> None:
        """Selects the first node that answers, so that a wrong address or CA fails at the start."""
        deadline = time.monotonic() + self._connect_timeout
        while True:
            problems = ["no node answers; check the addresses, https:// and ca_file"]
            for node, address in enumerate(self._nodes):
                try:
                    await self._call_once(node, _HEALTH_CHECK, b"", _ATTEMPT_TIMEOUT_S)
                except AioRpcError as failure:
                    error = decode_error(failure)
                    if is_transient(error) and not error.reason:
                        problems.append(f"{address}: {error.message}")
                        continue
                self._select_node(node)
                return

            if time.monotonic() >= deadline:
                raise UnreachableError(grpc.StatusCode.UNAVAILABLE, "\n  ".join(problems))
            await asyncio.sleep(0.5)

    async def _call_once(self, node: int, path: str, body: bytes, timeout: float) -> bytes:
        send: UnaryUnaryMultiCallable[bytes, bytes] = self._channels[node].unary_unary(path)
        return await send(body, metadata=self._build_metadata(), timeout=timeout)

    def _build_metadata(self) -> tuple[tuple[str, str], ...]:
        return (("authorization", f"Bearer {self._api_key}"),) if self._api_key else ()

    async def _prepare_retry(self, node: int, error: MeridianError, attempts: _Attempts) -> None:
        """Raises a final error. Otherwise leaves the node that failed, and pauses."""
        if not is_transient(error):
            raise error from None

        attempts.failures += 1
        if error.code == grpc.StatusCode.DEADLINE_EXCEEDED:
            attempts.timeouts += 1
            attempts.patience.note_timeout()

        # A limit on the caller is no fault of the node, unless it persists, as a full disk does.
        if error.reason != "LIMIT_EXCEEDED" or attempts.failures > 1:
            self._log_failure(node, error)
            # Calls that fail together must move on by only one node.
            if self._position.node == node:
                self._select_node((node + 1) % len(self._nodes))

        backoff = min(0.1 * attempts.failures, 1.0) * random.uniform(0.5, 1)
        await asyncio.sleep(max(backoff, error.retry_delay or 0))

    def _log_failure(self, node: int, error: MeridianError) -> None:
        """Warns of a node only now and then, because an outage fails every call many times."""
        level = logging.DEBUG
        if time.monotonic() >= self._quiet_until[node]:
            self._quiet_until[node] = time.monotonic() + _WARNING_INTERVAL_S
            level = logging.WARNING
        log.log(level, "%s: %s; retrying", self._nodes[node], error)
