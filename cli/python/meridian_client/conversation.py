"""Sends and reads the messages of one chat, each once and in order."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable

from grpc import StatusCode

from . import api_pb2 as api
from . import rpc
from .errors import MeridianError
from .method import UnaryMethod
from .rotation import NodeRotation, new_id

# Nodes send an update of a conversation at least every 15 s.
SILENCE_LIMIT_S = 20

_SendCall = Callable[
    [UnaryMethod[api.SendMessagesRequest, api.SendMessagesResponse], api.SendMessagesRequest],
    Awaitable[api.SendMessagesResponse],
]


def select_messages(entries: Iterable[api.ConversationEntry]) -> list[api.ConversationEntry]:
    """Leaves out removed messages, and entries such as "joined"."""
    return [e for e in entries if e.kind == api.ENTRY_KIND_MESSAGE and not e.removed]


class MessageSender:
    """Numbers one person's messages, so that the cluster recognises a retry."""

    def __init__(self, call: _SendCall, chat_id: str) -> None:
        self._call = call
        self._chat_id = chat_id
        self._id = new_id()
        self._restarts = 0
        self._sequence = 0
        self._lock = asyncio.Lock()

    def has_sent(self, entry: api.ConversationEntry) -> bool:
        """Returns true if the entry came from this sender."""
        return entry.sender_id.startswith(self._id)

    async def send(self, message: str | api.OutgoingMessage, internal: bool = False) -> int:
        """Stores a message, and returns its entry's number."""
        if isinstance(message, str):
            message = api.OutgoingMessage(text=message)

        async with self._lock:
            request = api.SendMessagesRequest(
                chat_id=self._chat_id,
                sender_id=f"{self._id}-{self._restarts}",
                first_sequence=self._sequence + 1,
                messages=[message],
                internal=internal,
            )
            try:
                response = await self._call(rpc.ConversationService.SendMessages, request)
            except BaseException:
                # The message may yet be stored. The next one would then be dropped as its retry
                # if it had the same sender and sequence.
                self._restarts += 1
                self._sequence = 0
                raise

            self._sequence += 1
            return response.last_number


class ConversationReader:
    """Holds a position in a chat's public entries."""

    def __init__(
        self, nodes: NodeRotation, chat_id: str, staff: api.StaffMember | None = None
    ) -> None:
        self.chat_id = chat_id
        self.position = 0
        self._nodes = nodes
        self._staff = staff
        self._cluster_uuid = ""

    async def read_update(
        self, update: api.ConversationUpdate | api.StaffUpdate
    ) -> list[api.ConversationEntry]:
        """Returns an update's entries, after any that the node skipped, and moves past them."""
        self._cluster_uuid = self._cluster_uuid or update.cluster_uuid
        if update.cluster_uuid not in ("", self._cluster_uuid):
            problem = "the cluster was restored or recovered; read the chat again from its start"
            raise MeridianError(StatusCode.DATA_LOSS, problem)

        entries = list(update.messages.entries)
        if entries:
            entries = await self.list_entries(before=entries[0].number) + entries
            self.position = entries[-1].number
        return entries

    async def list_entries(self, before: int = 0) -> list[api.ConversationEntry]:
        """Returns the entries between the position and `before`. 0 means no upper bound."""
        entries: list[api.ConversationEntry] = []
        while before == 0 or before - 1 > self.position:
            request = api.ListEntriesRequest(
                chat_id=self.chat_id, staff=self._staff, before_number=before, page_size=200
            )
            page = await self._nodes.call(rpc.ConversationService.ListMessages, request)
            if not page.entries:
                break
            entries[:0] = page.entries
            before = page.entries[0].number

        return [entry for entry in entries if entry.number > self.position]
