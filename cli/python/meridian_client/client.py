"""The entry point for visitors, agents and bots."""

import copy
import os
from contextlib import aclosing
from datetime import timedelta
from pathlib import Path
from typing import Self

from . import api_pb2 as api
from . import rpc
from .agent import AgentClient
from .rotation import NodeRotation, log, new_id
from .team import TeamSession
from .visitor import Visitor


class Client(NodeRotation):
    """A connection to a cluster, for any number of chats and sessions. Use it in `async with`."""

    @classmethod
    def from_env(cls) -> Self:
        """Creates a client from the variables of the `meridian` command.

        They are MERIDIAN_ENDPOINTS (127.0.0.1:7001 by default), MERIDIAN_CA, MERIDIAN_TOKEN or
        MERIDIAN_TOKEN_FILE, and MERIDIAN_CERT with MERIDIAN_KEY.
        """
        token_file = os.getenv("MERIDIAN_TOKEN_FILE")
        return cls(
            os.getenv("MERIDIAN_ENDPOINTS") or "127.0.0.1:7001",
            api_key=os.getenv("MERIDIAN_TOKEN") or (token_file and Path(token_file).read_text()),
            ca_file=os.getenv("MERIDIAN_CA"),
            cert_file=os.getenv("MERIDIAN_CERT"),
            key_file=os.getenv("MERIDIAN_KEY"),
        )

    async def start_chat(self, request: api.StartChatRequest) -> Visitor:
        """Starts one chat, and follows it. Only `queue_id` is required."""
        started = await self.call(rpc.VisitorService.StartChat, request)

        nodes = self
        if not self._api_key:
            # The chat's token is an anonymous visitor's only credential.
            nodes = copy.copy(self)
            nodes._api_key = started.token
        return Visitor(nodes, started.chat, token=started.token)

    async def resume_chat(self, chat_id: str, *, after_number: int = 0) -> Visitor:
        """Follows an existing chat as its visitor, from the message after `after_number`."""
        states = self.stream(rpc.VisitorService.WatchChat, api.WatchChatRequest(chat_id=chat_id))
        async with aclosing(states):
            return Visitor(self, await anext(states), after_number=after_number)

    async def put_ticket(self, request: api.PutTicketRequest) -> api.PutTicketResponse:
        """States a whole ticket of another helpdesk. A revision that is not higher changes nothing.

        The response has the current ticket. To accept its offer, make one of `offered_to` the owner
        in the helpdesk, and put the result. Fields that had no effect, such as an unknown owner,
        are also logged as warnings.
        """
        response = await self.call(rpc.TicketService.PutTicket, request)
        for unmet in response.ignored:
            if unmet.field != "revision":
                details = request.reference, unmet.field, unmet.value, unmet.reason
                log.warning("ticket %s: %s '%s': %s", *details)
        return response

    async def get_ticket(self, reference: str) -> api.Ticket | None:
        """Returns a ticket as Meridian has stored it, or `None` if it is unknown."""
        response = await self.put_ticket(api.PutTicketRequest(reference=reference))
        return response.ticket if response.HasField("ticket") else None

    def sign_on(
        self, agent_id: str, *, available: bool = True, grace_period: timedelta | None = None
    ) -> AgentClient:
        """Returns a session for `async with`. It fences any other session of this agent or bot.

        Args:
            agent_id: The agent's id in the configuration.
            available: False to begin on a break.
            grace_period: The time for which a disconnected agent keeps their chats, from 1 s to
                10 minutes. The default is 15 s.
        """
        hello = api.Hello(agent_id=agent_id, available=available, grace_period=grace_period)
        return AgentClient(self, hello)

    def act_for_team(self, team_id: str, *, grace_period: timedelta | None = None) -> TeamSession:
        """Returns a backend's session for `async with`. It fences the team's former backend.

        Args:
            team_id: The `team` of the agents in the configuration.
            grace_period: The time for which the members keep their chats without a backend, from
                1 s to a day. The default is 15 minutes.
        """
        request = api.SubscribeTeamRequest(
            team_id=team_id, instance_id=new_id(), grace_period=grace_period, accepts_partial=True
        )
        return TeamSession(self, request)
