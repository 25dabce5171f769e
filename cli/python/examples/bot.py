"""Answers questions about orders, and hands the rest to people. Usage: python bot.py AGENT"""

import asyncio
import sys

from meridian_client import Client, Turn, api

HAND_OVER = api.AnswerTurnRequest(then=api.AFTER_TURN_HAND_OVER, note="Not about an order")


async def main(agent_id: str) -> None:
    async with Client.from_env() as client, client.sign_on(agent_id) as bot:
        print(f"{bot.state.name} has signed on.", flush=True)

        async for event in bot:
            match event:
                case api.Offer():
                    await bot.accept(event)
                case Turn() if "order" in event.text.lower():
                    await bot.answer(event, "Orders arrive within three days.")
                case Turn():
                    await bot.answer(event, HAND_OVER)


asyncio.run(main(sys.argv[1]))
