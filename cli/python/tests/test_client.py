"""Tests the package and its examples on a real node, with TLS and API keys.

Run it with `cargo test --test integration python_package -- --include-ignored`.
exchange.py covers the failures of whole nodes.
"""

import asyncio
import contextlib
import functools
import os
import socket
import sys
import unittest
from datetime import timedelta
from unittest import mock

import grpc
from meridian_client import (
    AccessError,
    Client,
    ConflictError,
    FencedError,
    MeridianError,
    Message,
    Released,
    Turn,
    UnreachableError,
    api,
    rpc,
)
from relay import Relay

from cluster import CONFIGURATION, PATIENCE_S, ROOT, STEADY_FLAGS, Cluster, eventually

LONG_GRACE = timedelta(minutes=5)
TESTS = []
KEYS = {}


def setUpModule():
    global cluster, CA, NODE
    cluster = unittest.enterModuleContext(Cluster(os.environ["MERIDIAN_BIN"], nodes=(1,)))
    certs = cluster.directory / "certs"
    CA = certs / "ca.pem"
    NODE = cluster.format_address(1)

    for command in ("init", "node 1 --address=127.0.0.1", "client ana --role=operator"):
        cluster.run_checked("certs", *command.split(), f"--dir={certs}")
    tls = [f"--ca={CA}", f"--cert={certs}/node-1.pem", f"--key={certs}/node-1.key"]
    cluster.launch(1, [*tls, *STEADY_FLAGS, "--messages-per-second=1000"])

    operator = {"CA": CA, "CERT": certs / "ana.pem", "KEY": certs / "ana.key"}
    with mock.patch.dict(os.environ, {f"MERIDIAN_{k}": str(v) for k, v in operator.items()}):
        member = f"--member={cluster.format_member(1)}"
        eventually("the cluster forms", lambda: cluster.run_checked("cluster", "init", member))
        cluster.configure(build_configuration())
        for role in ("visitor", "agent", "supervisor"):
            KEYS[role] = cluster.run_checked("keys", "create", role, f"--role={role}")


def build_configuration():
    """Gives each test a queue of its own, with a person and a bot."""
    queues = [{"id": "elsewhere"}]
    # A transfer needs somebody in its queue, although they may be offline.
    agents = [CONFIGURATION["agents"][0] | {"id": "absent", "queues": ["elsewhere"]}]
    for number in range(len(TESTS)):
        queues.append({"id": f"queue-{number}", "wrap_up": "0s"})
        agent = CONFIGURATION["agents"][0] | {"queues": [f"queue-{number}"]}
        agents.append(agent | {"id": f"person-{number}"})
        agents.append(agent | {"id": f"bot-{number}", "name": "Robo", "bot": True})
    return CONFIGURATION | {"queues": queues, "agents": agents}


def scenario(test):
    """Registers a test for a queue, and limits its time."""
    TESTS.append(test.__name__)

    @functools.wraps(test)
    async def run(self):
        await asyncio.wait_for(test(self), PATIENCE_S)

    return run


async def wait_event(agent, kind):
    """Returns the next event of a type, and accepts the offers before it."""
    async for event in agent:
        if isinstance(event, kind):
            return event
        if isinstance(event, api.Offer):
            await agent.accept(event)
    raise AssertionError(f"the session ended without {kind}")


async def read_text(agent):
    return (await wait_event(agent, Message)).entry.text


class ClientTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        number = TESTS.index(self._testMethodName)
        self.queue, self.person, self.bot = (f"{x}-{number}" for x in ("queue", "person", "bot"))

        self.relay = await self.enterAsyncContext(Relay(cluster.address(1)))
        self.desk = await self.connect("agent", self.relay.address)
        self.website = await self.connect("visitor", NODE)
        self.supervisor = await self.connect("supervisor", NODE)

    async def connect(self, role, *nodes):
        return await self.enterAsyncContext(Client(nodes, api_key=KEYS[role], ca_file=CA))

    async def sign_on(self, agent_id, grace_period=LONG_GRACE):
        return await self.enterAsyncContext(self.desk.sign_on(agent_id, grace_period=grace_period))

    async def start_chat(self, website=None):
        request = api.StartChatRequest(queue_id=self.queue, topic="hello")
        return await (website or self.website).start_chat(request)

    async def start_conversation(self, **options):
        agent = await self.sign_on(self.person, **options)
        visitor = await self.start_chat()
        self.assertEqual(await read_text(agent), "hello")
        return visitor, agent

    async def wait_phase(self, chat_id, phase):
        request = api.GetChatRequest(chat_id=chat_id)
        async for chat in self.supervisor.stream(rpc.SupervisorService.WatchChat, request):
            if chat.phase == phase:
                return
        self.fail("the chat closed")

    async def lose_response(self, call, effect):
        """Breaks the connection between a call's effect and its response. Returns both."""
        self.relay.mute()
        calling = asyncio.create_task(call)
        seen = await effect
        self.relay.disconnect()
        return await calling, seen

    @contextlib.asynccontextmanager
    async def run_example(self, name, role, *arguments):
        path = ROOT / f"cli/python/examples/{name}.py"
        self.assertLessEqual(len(path.read_text().splitlines()), 30)

        variables = {"MERIDIAN_ENDPOINTS": NODE, "MERIDIAN_CA": CA, "MERIDIAN_TOKEN": KEYS[role]}
        process = await asyncio.create_subprocess_exec(
            sys.executable,
            path,
            *arguments,
            env=os.environ | variables,
            stdout=asyncio.subprocess.PIPE,
        )
        try:
            yield process
        finally:
            if process.returncode is None:
                process.kill()
            await process.communicate()

    @scenario
    async def test_the_examples_talk_to_each_other(self):
        async with (
            self.run_example("agent", "agent", self.person),
            self.run_example("bot", "agent", self.bot) as bot,
        ):
            self.assertEqual(await bot.stdout.readline(), b"Robo has signed on.\n")

            for question, answer in (
                ("My order?", b"Robo: Orders arrive within three days.\n"),
                ("A refund?", b"Bruno: You said: A refund?\n"),
            ):
                async with self.run_example("visitor", "visitor", self.queue, question) as visitor:
                    self.assertEqual(await visitor.stdout.read(), answer)
                    self.assertEqual(await visitor.wait(), 0)

    @scenario
    async def test_the_start_skips_a_dead_and_a_frozen_node(self):
        with socket.create_server(("127.0.0.1", 0)) as frozen:
            nodes = ("127.0.0.1:1", "{}:{}".format(*frozen.getsockname()), NODE)
            visitor = await self.start_chat(await self.connect("visitor", *nodes))
        self.assertEqual(visitor.chat.topic, "hello")

    @scenario
    async def test_mistakes_get_typed_errors(self):
        cluster.run_checked("certs", "init", f"--dir={cluster.directory}/other")
        with self.assertRaisesRegex(UnreachableError, "(?i)certificate"):
            wrong_ca = cluster.directory / "other/ca.pem"
            await self.enterAsyncContext(Client(NODE, ca_file=wrong_ca, connect_timeout=0))
        with self.assertRaises(AccessError):
            async with Client(NODE, api_key="wrong", ca_file=CA) as client:
                await self.enterAsyncContext(client.sign_on(self.person))
        with self.assertRaisesRegex(ValueError, "would not be encrypted"):
            Client("chat.example:7001", api_key="secret")

        with self.assertRaises(MeridianError) as caught:
            await self.website.start_chat(api.StartChatRequest(queue_id=self.queue, priority=10))
        self.assertEqual(caught.exception.reason, "INVALID_FIELD")
        self.assertEqual(caught.exception.field, "priority")

    @scenario
    async def test_calls_act_once_if_their_responses_are_lost(self):
        website = await self.connect("visitor", self.relay.address)
        async with self.supervisor.sign_on(self.person) as agent:
            visitor, first = await self.lose_response(
                self.start_chat(website), wait_event(agent, Message)
            )
            self.assertEqual(visitor.chat_id, first.chat_id)

            await self.lose_response(visitor.send("once"), read_text(agent))
            await visitor.send("next")
            self.assertEqual(await read_text(agent), "next")

    @scenario
    async def test_a_transfer_across_a_resume_acts_once_and_releases_the_chat(self):
        visitor, agent = await self.start_conversation()
        transfer = api.TransferChat(chat_id=visitor.chat_id, queue_id="elsewhere")
        await self.lose_response(
            agent.perform(api.AgentAction(transfer_chat=transfer)),
            self.wait_phase(visitor.chat_id, api.CHAT_PHASE_WAITING),
        )

        self.assertEqual(await wait_event(agent, Released), Released(visitor.chat_id))
        with self.assertRaises(ConflictError):
            await agent.send(visitor.chat_id, "too late")

    @scenario
    async def test_a_bot_answers_each_turn_once_across_a_resume(self):
        bot = await self.sign_on(self.bot)
        visitor = await self.start_chat()
        turn = await wait_event(bot, Turn)
        answered, _ = await self.lose_response(bot.answer(turn, "hi"), visitor.next_message())
        self.assertTrue(answered)
        self.assertFalse(await bot.answer(turn, "again"))

        await visitor.send("more")
        turn = await wait_event(bot, Turn)
        self.assertEqual([entry.text for entry in turn.messages], ["hello", "hi", "more"])

    @scenario
    async def test_an_idle_session_leaves_a_silent_connection(self):
        agent = await self.sign_on(self.person)
        epoch = agent.state.epoch
        # gRPC also pings just after traffic, which would hide a missing keepalive.
        await asyncio.sleep(1)
        self.relay.mute()

        # The node would close the connection itself, which a frozen one cannot do.
        with self.assertLogs("meridian_client") as logs:
            while agent.state.epoch == epoch:
                await agent.next_event()
        self.assertRegex(logs.output[0], "ping timeout|keepalive")

    @scenario
    async def test_calls_and_streams_return_to_the_first_node(self):
        self.enterContext(mock.patch("meridian_client.rotation._PROBE_INTERVAL_S", 0.1))
        far = await self.enterAsyncContext(Relay(cluster.address(1)))
        with self.relay.outage():
            self.desk = await self.connect("agent", self.relay.address, far.address)
            self.website = await self.connect("visitor", self.relay.address, far.address)
            visitor, agent = await self.start_conversation()
            epoch = agent.state.epoch

        while agent.state.epoch == epoch:
            await agent.next_event()
        await self.website._position.probing

        # A call or a stream that had stayed would now fail, and log its retry.
        far.mute()
        with self.assertNoLogs("meridian_client", "WARNING"):
            await visitor.send("near")
            self.assertEqual(await read_text(agent), "near")
            await agent.send(visitor.chat_id, "again")
            self.assertEqual((await visitor.next_message()).text, "again")

    @scenario
    async def test_a_second_desk_fences_the_first(self):
        visitor, first = await self.start_conversation()
        second = await self.sign_on(self.person)

        with self.assertRaises(FencedError):
            await first.send(visitor.chat_id, "first")
        with self.assertRaises(FencedError):
            await wait_event(first, Released)
        await first.sign_off()

        await second.send(visitor.chat_id, "second")
        self.assertEqual((await visitor.next_message()).text, "second")

    @scenario
    async def test_cancelled_calls_swallow_no_later_message(self):
        visitor, agent = await self.start_conversation()
        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(visitor.next_message(), 0.01)

        self.relay.mute()
        sending = asyncio.create_task(agent.send(visitor.chat_id, "cancelled"))
        self.assertEqual((await visitor.next_message()).text, "cancelled")
        sending.cancel()
        self.relay.disconnect()

        await agent.send(visitor.chat_id, "next")
        await agent.end_chat(visitor.chat_id)
        self.assertEqual([entry.text async for entry in visitor], ["next"])

    @scenario
    async def test_an_agent_works_again_after_an_outage_beyond_the_grace(self):
        visitor, agent = await self.start_conversation(grace_period=timedelta(seconds=1))
        with self.relay.outage():
            await self.wait_phase(visitor.chat_id, api.CHAT_PHASE_WAITING)

        await wait_event(agent, Released)
        self.assertEqual(await read_text(agent), "hello")

    @scenario
    async def test_an_agent_gets_all_that_was_written_during_an_outage(self):
        visitor, agent = await self.start_conversation()
        # A node skips entries for a reader who is more than 200 behind.
        texts = [str(number) for number in range(210)]
        with self.relay.outage():
            await asyncio.gather(*map(visitor.send, texts))
        self.assertEqual([await read_text(agent) for _ in texts], texts)

        with self.relay.outage():
            await visitor.send("bye")
            await visitor.leave()
        self.assertEqual(await read_text(agent), "bye")

    @scenario
    async def test_restarted_programs_continue_their_chat(self):
        visitor = await self.start_chat()
        with contextlib.suppress(InterruptedError):
            async with self.desk.sign_on(self.person, grace_period=LONG_GRACE) as agent:
                await read_text(agent)
                number = await agent.send(visitor.chat_id, "before")
                raise InterruptedError
        await visitor.close()

        visitor = await self.website.resume_chat(visitor.chat_id, after_number=number)
        await visitor.send("still there?")
        agent = await self.sign_on(self.person)
        await agent.send(visitor.chat_id, "after")

        self.assertEqual(await read_text(agent), "still there?")
        self.assertEqual((await visitor.next_message()).text, "after")


class PatienceTest(unittest.IsolatedAsyncioTestCase):
    async def test_a_timeout_gives_later_calls_more_time_for_a_minute(self):
        limits = []

        async def answer_slowly(_node, _path, _body, timeout):
            limits.append(timeout)
            if timeout < 10:
                metadata = grpc.aio.Metadata()
                raise grpc.aio.AioRpcError(grpc.StatusCode.DEADLINE_EXCEEDED, metadata, metadata)
            return b""

        client = Client(NODE)
        self.addAsyncCleanup(client.close)
        self.enterContext(mock.patch.object(client, "_call_once", answer_slowly))
        clock = self.enterContext(mock.patch("meridian_client.rotation.time"))
        clock.time.return_value = 0

        for now in (0, 50, 70):
            clock.monotonic.return_value = now
            await client.call(rpc.VisitorService.StartChat, api.StartChatRequest())
        self.assertEqual(limits, [3, 6, 12, 12, 3, 6, 12])


if __name__ == "__main__":
    unittest.main()
