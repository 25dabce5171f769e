"""Runs the example backend of 0.3.0 on three real nodes: as its guide said, and then under faults.

The cluster's events are the record of owners, and the backend's output must agree with them.
"""

import collections
import contextlib
import datetime
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import urllib.request

from cluster import (
    METRICS_PORT,
    PATIENCE_S,
    ROOT,
    STEADY_FLAGS,
    Cluster,
    eventually,
    fetch,
    require,
    run_program,
    wait_for,
)

GUIDE = (ROOT / "cli/python/tests/backend_0_3/guide.txt").read_text()
*SETUP, START = re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL)
FLAGS = (*STEADY_FLAGS, "--require-auth")
# Of five agents, two leave at the shift's end, two arrive then, and one stays.
SHIFTS = ("early", "early", "late", "late", "all-week")
TICKETS_PER_AGENT = 10
STREAM_COUNT = r"rpc_server_call_duration_seconds_count\{.*/(?:Watch|Subscribe|Work).*\} (\d+)"


class Backend:
    """One copy of the example, which tries the node `first` first."""

    def __init__(self, cluster, first=1):
        nodes = sorted(cluster.nodes, key=lambda node: node != first)
        output, self.path = tempfile.mkstemp(dir=cluster.directory)
        self.process = subprocess.Popen(
            ["bash", "-c", f"exec {START}"],
            stdin=subprocess.PIPE,
            stdout=output,
            text=True,
            env=os.environ | {"MERIDIAN_ENDPOINTS": ",".join(map(cluster.format_address, nodes))},
        )
        os.close(output)
        cluster.callback(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def send(self, *lines):
        print(*lines, sep="\n", file=self.process.stdin, flush=True)

    def read_lines(self):
        require(self.process.poll() is None, "the backend has exited")
        with open(self.path) as output:
            return output.read().split("\n")[:-1]

    def expect(self, line):
        wait_for(f"the backend prints '{line}'", lambda: line in self.read_lines())

    def has_printed(self, lines):
        """Returns true if the output begins with these lines. Fails if it differs from them."""
        printed = self.read_lines()[: len(lines)]
        require(printed == lines[: len(printed)], f"it printed {printed}, not {lines}")
        return printed == lines

    def read_owners(self):
        owners = dict(line.split(" belongs to ") for line in self.read_lines() if "belongs" in line)
        return {ticket: owner for ticket, owner in owners.items() if owner != "nobody"}


def call(cluster, method, **request):
    """Makes a call as the operator."""
    url = f"http://{cluster.format_address(1)}/livechat.v1.{method}"
    token = os.environ["MERIDIAN_TOKEN"]
    headers = {"content-type": "application/json", "authorization": f"Bearer {token}"}
    post = urllib.request.Request(url, json.dumps(request).encode(), headers)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return eventually(f"{method} works", lambda: json.load(opener.open(post, timeout=30)))


def start_with_keys(cluster):
    """Starts nodes that require keys. The first key can only be made before they do."""
    cluster.start(STEADY_FLAGS)
    os.environ["MERIDIAN_TOKEN"] = cluster.run_checked("keys", "create", "test", "--role=operator")
    for node in cluster.nodes:
        cluster.kill(node)
        cluster.launch(node, FLAGS)
    wait_for("the nodes are ready", cluster.is_ready)


def follow_guide(cluster):
    """Runs the guide's commands and its dialogue. Returns the backend, with nobody at work."""
    os.environ["PATH"] = f"{cluster.programs}:{sys.prefix}/bin:{os.environ['PATH']}"
    os.environ["MERIDIAN_ENDPOINTS"] = cluster.format_address(1)
    printed = run_program("bash", "-euc", "".join(SETUP) + "echo $TICKETS_KEY $TEAM_KEY")
    os.environ["TICKETS_KEY"], os.environ["TEAM_KEY"] = printed.split()[-2:]

    backend = Backend(cluster)
    shown = []
    for line in re.search(r"```text\n(.*?)```", GUIDE, re.DOTALL)[1].splitlines():
        if line.startswith("> "):
            backend.send(line.removeprefix("> "))
        else:
            shown.append(line)
            wait_for(f"the backend prints '{line}'", lambda: backend.has_printed(shown))

    backend.send("solved T-1")
    wait_for("the guide's tickets are solved", lambda: not backend.read_owners())
    backend.send("offline hanna")
    cluster.configure({"agents": [{"id": "pablo", "team": "sales"}]})
    backend.expect("pablo left the team")
    return backend


def plan_shifts(change_s):
    """Returns two schedules, of which one relieves the other in so many seconds."""
    now = datetime.datetime.now(datetime.UTC).replace(microsecond=0)
    start, change, end = (
        (now + datetime.timedelta(seconds=offset)).isoformat()
        for offset in (-3600, change_s, change_s + 8 * 3600)
    )
    return [
        {"id": "early", "spans": [{"starts_at": start, "ends_at": change}]},
        {"id": "late", "spans": [{"starts_at": change, "ends_at": end}]},
    ]


class Helpdesk:
    """Sends tickets to the backend, and checks their owners."""

    def __init__(self, cluster, backend):
        self.cluster = cluster
        self.backend = backend
        self.tickets = []
        self.owners = {}
        self.first_event = call(cluster, "EventService/ListEvents")["lastNumber"]

    def hire_agents(self):
        agents = [
            {
                "id": f"{shift}-{number}",
                "name": f"Agent {number}",
                "team": "helpdesk",
                "region": "remote",
                "schedule": shift,
                "languages": [{"language": "en", "level": "native"}],
                "queues": ["tickets"],
                "capacity": 2 * TICKETS_PER_AGENT,
            }
            for number, shift in enumerate(SHIFTS)
        ]
        self.cluster.configure({"schedules": plan_shifts(4 * 3600), "agents": agents})
        self.backend.send(*(f"available {agent['id']}" for agent in agents))

    def send_tickets(self, count):
        """Sends new tickets, each of them twice."""
        new = [f"N-{len(self.tickets) + number}" for number in range(count)]
        self.tickets += new
        self.backend.send(*(f"ticket {ticket} en" for ticket in new for _ in range(2)))

    def wait_routed(self):
        def is_routed():
            return self.backend.read_owners().keys() == set(self.tickets)

        wait_for("every ticket has an owner", is_routed, 3 * PATIENCE_S)

    def list_facts(self, kind):
        facts, after = [], self.first_event
        while "events" in (page := call(self.cluster, "EventService/ListEvents", after=after)):
            facts += [event[kind] for event in page["events"] if kind in event]
            after = page["nextAfter"]
        return facts

    def check_owners(self, occasion, handed_over=()):
        """Requires that every ticket still has its first owner, except those handed over."""
        self.wait_routed()
        owners = self.backend.read_owners()
        moved = {ticket for ticket, owner in self.owners.items() if owners[ticket] != owner}
        require(moved == set(handed_over), f"{occasion}: these changed owner: {moved}")

        expected = collections.Counter([*owners.values(), *map(self.owners.get, moved)])
        handlings = self.list_facts("handlingStarted")
        recorded = collections.Counter(handling["agent"]["agentId"] for handling in handlings)
        require(recorded == expected, f"{occasion}: the events show {recorded}, not {expected}")

        self.owners = owners
        print(f"{occasion}: {len(owners)} tickets, {len(moved)} changed owner", flush=True)

    def list_agents(self):
        agents = call(self.cluster, "SupervisorService/ListAgents")["agents"]
        return [agent for agent in agents if agent["agentId"].startswith(SHIFTS)]

    def replace_backend(self, node):
        """Starts a second copy while the first is frozen. The first must exit when it thaws."""
        former = self.backend.process
        with freeze(former):
            self.backend = Backend(self.cluster, node)
            self.wait_routed()
        require(former.wait(PATIENCE_S) == 0, "the fenced copy failed")

    def stop_backend(self):
        """Kills the backend, and starts one later. A ticket that arrives meanwhile must wait."""
        self.backend.kill()
        lost = {"PRESENCE_DISCONNECTED"}
        wait_for("offers stop", lambda: {agent["presence"] for agent in self.list_agents()} == lost)

        request = {"requestId": os.urandom(16).hex(), "queueId": "tickets", "languages": ["en"]}
        chat = call(self.cluster, "VisitorService/StartChat", **request)["chat"]["chatId"]
        phase = call(self.cluster, "SupervisorService/GetChat", chatId=chat)["chat"]["phase"]
        require(phase == "CHAT_PHASE_WAITING", f"without a backend, a new ticket is {phase}")

        call(self.cluster, "VisitorService/LeaveChat", requestId="leave", chatId=chat)
        self.backend = Backend(self.cluster)

    def end_shift(self):
        leaving = {ticket for ticket, owner in self.owners.items() if owner.startswith("early")}
        require(leaving, "the early shift has no tickets")
        self.cluster.configure({"schedules": plan_shifts(5)})

        def is_relieved():
            return not any("early" in owner for owner in self.backend.read_owners().values())

        wait_for("the early shift is relieved", is_relieved)
        self.check_owners("the end of a shift", leaving)
        return len(leaving)

    def check_report(self, handed_over):
        self.backend.send(*(f"solved {ticket}" for ticket in self.tickets))
        wait_for("all are solved", lambda: not self.backend.read_owners(), 3 * PATIENCE_S)

        count = len(self.tickets)
        # One more ticket came and went while there was no backend.
        expected = {"chats": count + 1, "abandoned": 1, "answered": count, "resolved": count}
        expected |= {"handled": count + handed_over, "transferred": handed_over}
        expected |= {"waiting": 0, "leftUnanswered": 0, "wentQuiet": 0}

        def is_right():
            report = call(self.cluster, "ReportService/GetReport", filter={"language": "en"})
            totals = {name: report.get("totals", {}).get(name, 0) for name in expected}
            require(totals == expected, f"it shows {totals}, not {expected}")
            return True

        eventually("the report is right", is_right)
        print(f"report: {expected}")


@contextlib.contextmanager
def freeze(process):
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def check_streams(cluster):
    pages = (fetch(*cluster.address(node, METRICS_PORT), "/metrics")[1] for node in cluster.nodes)
    count = sum(map(int, re.findall(STREAM_COUNT, "".join(pages))))
    require(1 <= count <= 2, f"the backend has opened {count} streams")
    print(f"streams opened: {count}")


def run_faults(cluster, helpdesk):
    tenth = len(SHIFTS) * TICKETS_PER_AGENT // 10
    helpdesk.hire_agents()
    helpdesk.send_tickets(8 * tenth)
    helpdesk.check_owners("the first tickets")
    check_streams(cluster)

    leader = int(call(cluster, "AdminService/GetClusterStatus")["leaderId"])
    helpdesk.replace_backend(leader)
    helpdesk.check_owners("a second copy")

    helpdesk.send_tickets(tenth)
    cluster.kill(leader)
    helpdesk.wait_routed()
    cluster.launch(leader, FLAGS)
    wait_for("the nodes are ready", cluster.is_ready)
    helpdesk.check_owners("a killed leader")

    node = wait_for("the team has a node", lambda: helpdesk.list_agents()[0].get("nodeId"))
    helpdesk.send_tickets(tenth)
    with freeze(cluster.processes[int(node)]):
        helpdesk.wait_routed()
    helpdesk.check_owners("a frozen node")

    helpdesk.stop_backend()
    helpdesk.check_owners("a time without the backend")

    helpdesk.check_report(helpdesk.end_shift())


def main():
    with Cluster(os.environ["MERIDIAN_BIN"]) as cluster:
        os.chdir(ROOT)
        start_with_keys(cluster)
        run_faults(cluster, Helpdesk(cluster, follow_guide(cluster)))


if __name__ == "__main__":
    main()
