"""Starts real nodes for the Python tests, and calls them.

tests/scripts/common.sh puts this directory on PYTHONPATH. Only the standard library is used, and
only those flags and calls that every release has, because some tests run the programs of 0.1.0.
"""

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
NODES = (1, 2, 3)
CLIENT_PORT, PEER_PORT, METRICS_PORT = PORTS = (7001, 7101, 9101)
REGION = "eu"
# Nodes on separate machines have this default. Nodes on loopback addresses assume no distance.
SEPARATE_MACHINES = ("--round-trip-ms", "250")
# Avoids elections while other programs take all processors.
STEADY_FLAGS = (*SEPARATE_MACHINES, "--leadership=stay", "--fsync-p999-ms=500")
# The limit of a wait for an event. Only a failing run reaches it.
PATIENCE_S = 120
DAYS = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
# One agent, who is always on shift.
CONFIGURATION = {
    "workspace": {"name": "Acme"},
    "regions": [{"id": "eu", "time_zone": "Etc/UTC", "schedule": "always"}],
    "schedules": [
        {
            "id": "always",
            "time_zone": "Etc/UTC",
            "week": [{"days": DAYS, "from": "00:00", "to": "24:00"}],
        }
    ],
    "queues": [{"id": "support"}],
    "agents": [
        {
            "id": "bruno",
            "name": "Bruno",
            "region": "eu",
            "languages": [{"language": "en", "level": "native"}],
            "queues": ["support"],
            "capacity": 1,
        }
    ],
}


class Failure(Exception):
    """A broken promise, or a cluster that did not start."""


CALL_ERRORS = (Failure, AssertionError, OSError, http.client.HTTPException)


def require(condition, problem):
    if not condition:
        raise Failure(problem)


def wait_for(what, check, limit_s=PATIENCE_S, tolerated=()):
    """Returns the first true result of `check`. A `tolerated` exception counts as false."""
    deadline = time.monotonic() + limit_s
    cause = ""
    while True:
        try:
            if result := check():
                return result
        except tolerated as error:
            cause = f" ({error})"

        require(time.monotonic() < deadline, f"waited {limit_s} s in vain until {what}{cause}")
        time.sleep(0.1)


def eventually(what, attempt):
    """Repeats a call that may fail, until it returns something true."""
    return wait_for(what, attempt, tolerated=CALL_ERRORS)


def fetch(host, port, path, body=None):
    """Returns the HTTP status and the text. The status is None if no response arrives."""
    with contextlib.closing(http.client.HTTPConnection(host, port, timeout=10)) as connection:
        try:
            response = send_request(connection, path, body)
            return response.status, response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            return None, str(error)


def send_request(connection, path, body=None):
    if body is None:
        connection.request("GET", path)
    else:
        connection.request("POST", path, json.dumps(body), {"content-type": "application/json"})
    return connection.getresponse()


def post(connection, method, request):
    """Makes a call that must succeed. Returns the unread response, which may be a stream."""
    response = send_request(connection, f"/livechat.v1.{method}", request)
    if response.status != 200:
        raise Failure(f"{method} failed: {response.read().decode()}")
    return response


def run_program(*command, given=None, limit_s=PATIENCE_S, **options):
    """Runs a program that must succeed, and returns its standard output."""
    done = subprocess.run(
        command, input=given, capture_output=True, text=True, timeout=limit_s, **options
    )
    require(done.returncode == 0, f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


# A port stays free until its program starts, so the kernel may offer it again meanwhile.
GIVEN_PORTS = set()


def find_free_ports(*names):
    """Returns a port for each name. This process never gets the same port twice."""
    return {name: find_free_port() for name in names}


def find_free_port():
    for _ in range(100):
        with socket.create_server(("127.0.0.1", 0)) as server:
            port = server.getsockname()[1]
        if port not in GIVEN_PORTS:
            GIVEN_PORTS.add(port)
            return port
    raise Failure("no port is free")


def is_listening(address):
    with socket.socket() as probe:
        return probe.connect_ex(address) == 0


def wait_listening(process, address):
    """Waits until a new process listens. Fails at once if it exits."""
    name = process.args[0]
    wait_for(f"{name} listens", lambda: process.poll() is not None or is_listening(address))
    require(process.poll() is None, f"{name} exited with {process.returncode}")


def enable_loopback():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class Endpoint:
    """Calls a node's JSON API, on a new connection each time."""

    def __init__(self, address, number):
        self.address = address
        self.number = number

    def connect(self, limit_s=30):
        return http.client.HTTPConnection(*self.address, timeout=limit_s)

    def post(self, method, request):
        return post(self.connect(), method, request)

    def call(self, method, request):
        return json.load(self.post(method, request))


class Cluster(contextlib.ExitStack):
    """Nodes on loopback, named by their ids. Leaving the `with` block kills every process.

    By default, the nodes take free ports. With `network`, they have the standard ports at
    127.0.NETWORK.ID, so the caller needs a network namespace of its own.
    Without `directory`, data and logs are temporary, and a failure prints the end of each log.
    """

    def __init__(self, programs, directory=None, *, network=None, nodes=NODES):
        super().__init__()
        self.programs = pathlib.Path(programs).resolve()
        self.directory = directory
        self.network = network
        self.nodes = nodes
        self.processes = {}

        if network is None:
            self.free_ports = find_free_ports(*((node, port) for node in nodes for port in PORTS))
        if directory is None:
            self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
            self.push(self.print_logs)

    def print_logs(self, failure, *_):
        for name in self.processes if failure else ():
            print(f"node {name}:", *self.read_log(name).splitlines()[-15:], sep="\n  ")

    def read_log(self, name):
        return (self.directory / f"{name}.log").read_text(errors="replace")

    def host(self, node):
        return "127.0.0.1" if self.network is None else f"127.0.{self.network}.{node}"

    def address(self, node, port=CLIENT_PORT):
        """Returns the host and the port at which a node serves one of the standard `PORTS`."""
        return self.host(node), self.free_ports[node, port] if self.network is None else port

    def format_address(self, node, port=CLIENT_PORT):
        return "{}:{}".format(*self.address(node, port))

    def format_member(self, node, port=PEER_PORT):
        return f"{node}={REGION}@{self.format_address(node, port)}"

    def endpoint(self, node):
        return Endpoint(self.address(node), node)

    def spawn(self, name, command, variables=None):
        """Starts a process that logs to NAME.log, and ends with the cluster."""
        with open(self.directory / f"{name}.log", "a") as log:
            environment = os.environ | (variables or {})
            process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def launch(self, node, flags=(), *, variables=None, node_command=None):
        """Starts one node on its data, if it has any, and does not wait for it."""
        command = [
            *(node_command or [self.programs / "meridian-node"]),
            *flags,
            f"--node-id={node}",
            f"--region={REGION}",
            f"--data-dir={self.directory}/{node}",
            f"--listen={self.format_address(node)}",
            f"--peer-listen={self.format_address(node, PEER_PORT)}",
            f"--metrics-listen={self.format_address(node, METRICS_PORT)}",
        ]
        self.processes[node] = self.spawn(node, command, variables)
        return self.processes[node]

    def start(self, flags=(), fsync_library=None):
        """Forms the cluster in an empty directory, and waits until all nodes are ready."""
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(mode=0o700, parents=True)

        for node in self.nodes:
            variables = fsync_library and {
                "LD_PRELOAD": fsync_library,
                "FSYNC_DELAY_FILE": self.directory / f"{node}.fsync",
            }
            self.launch(node, flags, variables=variables)
        for node in self.nodes:
            wait_listening(self.processes[node], self.address(node))

        members = [f"--member={self.format_member(node)}" for node in self.nodes]
        eventually("the cluster forms", lambda: self.run_checked("cluster", "init", *members))
        wait_for("the nodes are ready", self.is_ready)

    def stop(self, *nodes):
        """Stops these nodes together, and requires that each exits cleanly."""
        for node in nodes:
            self.processes[node].terminate()
        for node in nodes:
            code = self.processes[node].wait(PATIENCE_S)
            require(code == 0, f"node {node} exited with {code}")

    def kill(self, node):
        self.processes[node].kill()
        self.processes[node].wait()

    def build_command(self, *args):
        endpoints = ",".join(map(self.format_address, self.nodes))
        return [self.programs / "meridian", "--context=", "--endpoint", endpoints, *args]

    def run(self, *args, limit_s=PATIENCE_S):
        """Runs `meridian`. Returns its exit code and output. The code is None after `limit_s`."""
        command = self.build_command(*args)
        try:
            done = subprocess.run(
                command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=limit_s
            )
        except subprocess.TimeoutExpired as expired:
            return None, (expired.output or b"").decode()
        return done.returncode, done.stdout.decode()

    def run_checked(self, *args, given=None):
        """Runs a `meridian` command that must succeed, and returns its standard output."""
        command = self.build_command(f"--timeout={PATIENCE_S}s", *args)
        # The timeout is that of one call, and a command may also compute, as `plan` does.
        return run_program(*command, given=given, limit_s=10 * PATIENCE_S)

    def configure(self, configuration):
        """Applies a configuration: a dictionary, or YAML."""
        text = configuration if isinstance(configuration, str) else json.dumps(configuration)
        return self.run_checked("apply", "--file=-", "--yes", given=text)

    def probe(self, path, port=METRICS_PORT):
        """Returns the HTTP status of a path on each node."""
        return [fetch(*self.address(node, port), path)[0] for node in self.nodes]

    def is_ready(self):
        return self.probe("/readyz") == [200] * len(self.nodes)

    def call(self, node, method, request):
        return fetch(*self.address(node), f"/livechat.v1.{method}", request)

    def can_write(self, node):
        """Leaves a chat that does not exist. The command is committed before it is rejected."""
        request = {"requestId": "probe", "chatId": "nothing"}
        status, text = self.call(node, "VisitorService/LeaveChat", request)
        return status == 404 and "not_found" in text.lower()

    def read_status(self, node=1):
        status, text = self.call(node, "AdminService/GetClusterStatus", {})
        require(status == 200, f"no status: {text}")
        return json.loads(text)

    def list_by_role(self):
        """Returns the leader, and then the followers."""
        leader = wait_for("a node leads", lambda: int(self.read_status().get("leaderId", 0)))
        return sorted(self.nodes, key=lambda node: node != leader)

    def hang_disk(self, node):
        (self.directory / f"{node}.fsync").write_text(str(10**9))

    def heal_disks(self):
        for file in self.directory.glob("*.fsync"):
            file.unlink()
