"""An asyncio client for Meridian that survives the loss of a node. Start with `Client`.

`api` holds every message and enum of the API, and `rpc` names its methods.
"""

from . import api_pb2 as api
from . import rpc
from .agent import AgentClient, AgentEvent, Message, Released, Turn
from .client import Client
from .errors import AccessError, ConflictError, FencedError, MeridianError, UnreachableError
from .team import MemberOffer, OwnerChanged, TeamEvent, TeamSession
from .visitor import Visitor

__all__ = [
    "AccessError",
    "AgentClient",
    "AgentEvent",
    "Client",
    "ConflictError",
    "FencedError",
    "MemberOffer",
    "MeridianError",
    "Message",
    "OwnerChanged",
    "Released",
    "TeamEvent",
    "TeamSession",
    "Turn",
    "UnreachableError",
    "Visitor",
    "api",
    "rpc",
]
