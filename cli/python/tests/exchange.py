"""Plays a visitor and an agent for cli/tests/integration/tls/libraries.rs, which fails the nodes.

Each line of the input goes from the visitor to the agent and back, and is then printed.
"""

import asyncio
import os
import sys

from meridian_client import Client, Message, Released, api


def connect(key_variable):
    nodes = os.environ["MERIDIAN_ENDPOINTS"]
    return Client(nodes, api_key=os.environ[key_variable], ca_file=os.environ["MERIDIAN_CA"])


async def echo(agent):
    async for event in agent:
        match event:
            case api.Offer():
                await agent.accept(event)
            case Message(chat_id, entry):
                await agent.send(chat_id, f"echo {entry.text}")
            case Released():
                raise AssertionError("the agent lost the chat")
    raise AssertionError("the agent was signed off")


async def main():
    async with (
        connect("VISITOR_KEY") as website,
        connect("AGENT_KEY") as desk,
        desk.sign_on(os.environ["AGENT"]) as agent,
        asyncio.TaskGroup() as tasks,
    ):
        echoing = tasks.create_task(echo(agent))
        visitor = await website.start_chat(api.StartChatRequest(queue_id=os.environ["QUEUE"]))

        expected = []
        while text := (await asyncio.to_thread(sys.stdin.readline)).strip():
            expected += [text, f"echo {text}"]
            await visitor.send(text)
            answer = await visitor.next_message()
            assert answer.text == expected[-1], f"{text} got the answer {answer}"
            print(text, flush=True)

        stored = [entry.text for entry in await agent.list_messages(visitor.chat_id)]
        assert stored == expected, stored
        assert list(agent.chats) == [visitor.chat_id]
        echoing.cancel()


asyncio.run(main())
