"""Asks questions, and prints the answer to each. Usage: python visitor.py QUEUE QUESTION..."""

import asyncio
import sys

from meridian_client import Client, api


async def main(queue_id: str, *questions: str) -> None:
    async with Client.from_env() as client:
        visitor = await client.start_chat(api.StartChatRequest(queue_id=queue_id))

        for question in questions:
            await visitor.send(question)
            answer = await visitor.next_message()
            if answer is None:
                sys.exit("The chat has closed.")
            print(f"{answer.author.name}: {answer.text}")

        await visitor.leave()


asyncio.run(main(*sys.argv[1:]))
