"""The session of a backend that acts for a whole team, resumed across nodes."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Self

from grpc import StatusCode

from . import api_pb2 as api
from . import rpc
from .errors import MeridianError
from .feed import Feed
from .rotation import NodeRotation, with_request_id


@dataclass(frozen=True)
class MemberOffer:
    """A chat is offered to a member. For a hand-over, `offer.chat.assist_of` is set.

    To accept a ticket, make the member its owner in the helpdesk, and call `Client.put_ticket`.
    """

    agent_id: str
    offer: api.Offer


@dataclass(frozen=True)
class OwnerChanged:
    """A chat has a new owner. `agent_id` is `None` if it has ended, waits, or has left the team."""

    chat_id: str
    reference: str
    agent_id: str | None


TeamEvent = MemberOffer | OwnerChanged | api.AgentState


class TeamSession:
    """A team's backend at work, from `Client.act_for_team`. Iterate over it for its events.

    The first events report every member and owner. The iteration raises `FencedError` once another
    copy of the backend has taken over. The end of the `async with` block signs nobody off, so the
    members keep their chats for the grace period, and their tickets beyond it.

    Attributes:
        members: Each member's newest state, offers and chats, by agent id.
        chats: The chats that members own now, by id. `agent_id` is the owner.
    """

    def __init__(self, nodes: NodeRotation, request: api.SubscribeTeamRequest) -> None:
        self.members: dict[str, api.MemberWork] = {}
        self.chats: dict[str, api.Chat] = {}

        self._nodes = nodes
        self._request = request
        self._updates = nodes.stream(rpc.TeamService.SubscribeTeam, request, may_move=True)
        self._feed: Feed[TeamEvent] = nodes._open_feed()

    async def __aenter__(self) -> Self:
        await self._read_update()
        self._feed.spawn(self._follow_team())
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._feed.close()
        await self._updates.aclose()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> TeamEvent:
        if event := await self._feed.get():
            return event
        raise StopAsyncIteration

    async def set_presence(self, agent_id: str, presence: api.Presence) -> None:
        """Sets a member's presence. `PRESENCE_OFFLINE` releases their chats, but no tickets."""
        action = api.AgentAction(set_presence=api.SetPresence(presence=presence))
        await self.perform(agent_id, action)

    async def accept(self, offered: MemberOffer) -> bool:
        """Accepts an offer or a hand-over. Returns false if it was withdrawn meanwhile.

        It also returns false for a ticket, which only `Client.put_ticket` gives to an agent.
        """
        offer = offered.offer
        accept = api.AcceptOffer(chat_id=offer.chat.chat_id, assignment=offer.assignment)
        return await self._try_action(offered.agent_id, api.AgentAction(accept_offer=accept))

    async def end_chat(self, chat_id: str) -> bool:
        """Ends a chat for its owner. Returns false if it has none, or has just changed hands.

        It also returns false for a ticket, which `Client.put_ticket` closes.
        """
        chat = self.chats.get(chat_id)
        end = api.AgentAction(end_chat=api.EndChat(chat_id=chat_id))
        return chat is not None and await self._try_action(chat.agent_id, end)

    async def perform(self, agent_id: str, action: api.AgentAction) -> api.ActionReply:
        """Performs any action for a member once, such as declining an offer or a transfer."""
        request = api.PerformTeamActionRequest(
            team_id=self._request.team_id,
            instance_id=self._request.instance_id,
            agent_id=agent_id,
            message=with_request_id(action),
        )
        return await self._nodes.call(rpc.TeamService.PerformTeamAction, request)

    async def _try_action(self, agent_id: str, action: api.AgentAction) -> bool:
        try:
            await self.perform(agent_id, action)
        except MeridianError as error:
            if error.code in (StatusCode.FAILED_PRECONDITION, StatusCode.NOT_FOUND):
                return False
            raise
        return True

    async def _follow_team(self) -> None:
        while True:
            await self._read_update()

    async def _read_update(self) -> None:
        """Applies one update, which may span several messages."""
        members = dict(self.members)
        chats: dict[str, dict[str, api.Chat]] = {}
        while True:
            update = await anext(self._updates)
            if update.first:
                members = {agent_id: _describe_removal(agent_id) for agent_id in self.members}
                chats.clear()
            for work in update.members:
                agent_id = work.state.agent_id
                if not work.partial:
                    chats[agent_id] = {}
                elif agent_id not in chats:
                    chats[agent_id] = {chat.chat_id: chat for chat in members[agent_id].chats}
                chats[agent_id] |= {chat.chat_id: chat for chat in work.chats}
                for chat_id in work.removed_chat_ids:
                    del chats[agent_id][chat_id]
                members[agent_id] = work
            if not update.has_more:
                break

        for agent_id, held in chats.items():
            work = members[agent_id]
            members[agent_id] = api.MemberWork(
                state=work.state,
                offers=work.offers,
                chats=held.values(),
                has_own_session=work.has_own_session,
            )

        self._report_members(members.values())
        self.members = {key: work for key, work in members.items() if not work.state.removed}
        self._report_owners()

    def _report_members(self, members: Iterable[api.MemberWork]) -> None:
        for work in members:
            former = self.members.get(work.state.agent_id, api.MemberWork())
            if work.state != former.state:
                self._feed.put(work.state)

            known = {(offer.chat.chat_id, offer.assignment) for offer in former.offers}
            for offer in work.offers:
                if (offer.chat.chat_id, offer.assignment) not in known:
                    self._feed.put(MemberOffer(work.state.agent_id, offer))

    def _report_owners(self) -> None:
        former = self.chats
        self.chats = {
            chat.chat_id: chat
            for work in self.members.values()
            for chat in work.chats
            if chat.phase == api.CHAT_PHASE_ACTIVE and not chat.assist_of
        }

        # Releases come first, because a reopened ticket is a new chat with the same reference.
        for chat_id, chat in former.items():
            if chat_id not in self.chats:
                self._feed.put(OwnerChanged(chat_id, chat.reference, None))
        for chat_id, chat in self.chats.items():
            if chat_id not in former or former[chat_id].agent_id != chat.agent_id:
                self._feed.put(OwnerChanged(chat_id, chat.reference, chat.agent_id))


def _describe_removal(agent_id: str) -> api.MemberWork:
    return api.MemberWork(state=api.AgentState(agent_id=agent_id, removed=True))
