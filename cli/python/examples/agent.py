"""Accepts every chat, and echoes its messages. Usage: python agent.py AGENT"""

import asyncio
import sys

from meridian_client import Client, ConflictError, Message, api


async def main(agent_id: str) -> None:
    async with Client.from_env() as client, client.sign_on(agent_id) as agent:
        print(f"{agent.state.name} has signed on.", flush=True)

        async for event in agent:
            match event:
                case api.Offer():
                    await agent.accept(event)
                case Message(chat_id, entry):
                    try:
                        await agent.send(chat_id, f"You said: {entry.text[:1000]}")
                    except ConflictError as error:
                        print(f"The chat has moved on: {error}")


asyncio.run(main(sys.argv[1]))
