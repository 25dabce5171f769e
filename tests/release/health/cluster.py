"""Runs three real nodes on fixed loopback ports. The caller needs a network namespace of its own."""

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import subprocess
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
NODES = (1, 2, 3)
CLIENT_PORT, PEER_PORT, METRICS_PORT = 7001, 7101, 9101
# Nodes on separate machines have this default. Nodes on loopback addresses assume no distance.
SEPARATE_MACHINES = ("--round-trip-ms", "250")
# The limit of a wait for an event. Only a failing run reaches it.
PATIENCE_S = 90


class Failure(Exception):
    """A broken promise, or a cluster that did not start."""


def require(condition, problem):
    if not condition:
        raise Failure(problem)


def wait_for(what, check, limit_s=PATIENCE_S):
    """Returns the first true result of `check`."""
    deadline = time.monotonic() + limit_s
    while not (result := check()):
        require(time.monotonic() < deadline, f"waited {limit_s} s in vain until {what}")
        time.sleep(0.5)
    return result


def fetch(host, port, path, body=None):
    """Returns the HTTP status and the text. The status is None if no response arrives."""
    with contextlib.closing(http.client.HTTPConnection(host, port, timeout=10)) as connection:
        try:
            if body is None:
                connection.request("GET", path)
            else:
                headers = {"content-type": "application/json"}
                connection.request("POST", path, json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            return None, str(error)


def enable_loopback():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class Cluster(contextlib.ExitStack):
    """Voters at 127.0.NETWORK.ID. Leaving the `with` block kills every process."""

    def __init__(self, programs, directory, network=0, nodes=NODES):
        super().__init__()
        self.programs = programs
        self.directory = directory
        self.network = network
        self.nodes = nodes
        self.processes = {}

    def host(self, node):
        return f"127.0.{self.network}.{node}"

    def spawn(self, name, command, variables=None):
        with open(self.directory / f"{name}.log", "a") as log:
            environment = os.environ | (variables or {})
            process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def launch(self, node, flags, fsync_library=None, node_command=None):
        host = self.host(node)
        command = [*(node_command or [self.programs / "meridian-node"]), *flags]
        command += [f"--node-id={node}", f"--data-dir={self.directory}/{node}"]
        command += [f"--listen={host}:{CLIENT_PORT}", f"--peer-listen={host}:{PEER_PORT}"]
        command += [f"--metrics-listen={host}:{METRICS_PORT}"]
        variables = fsync_library and {
            "LD_PRELOAD": fsync_library,
            "FSYNC_DELAY_FILE": self.directory / f"{node}.fsync",
        }
        self.processes[node] = self.spawn(node, command, variables)

    def start(self, flags=(), fsync_library=None):
        """Forms the cluster in an empty directory, and waits until all nodes are ready."""
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)

        for node in self.nodes:
            self.launch(node, flags, fsync_library)

        members = [f"--member={node}=local@{self.host(node)}:{PEER_PORT}" for node in self.nodes]
        wait_for("the nodes listen", lambda: self.probe("/healthz") == [200] * len(self.nodes))
        wait_for("the cluster forms", lambda: self.run("cluster", "init", *members)[0] == 0)
        wait_for("the nodes are ready", self.is_ready)

    def run(self, *args, limit_s=PATIENCE_S):
        """Runs `meridian`. Returns its exit code and output. The code is None after `limit_s`."""
        endpoints = ",".join(f"{self.host(node)}:{CLIENT_PORT}" for node in self.nodes)
        command = [self.programs / "meridian", "--context=", "--endpoint", endpoints, *args]
        try:
            done = subprocess.run(
                command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=limit_s
            )
        except subprocess.TimeoutExpired as expired:
            return None, (expired.output or b"").decode()
        return done.returncode, done.stdout.decode()

    def probe(self, path, port=METRICS_PORT):
        """Returns the HTTP status of a path on each node."""
        return [fetch(self.host(node), port, path)[0] for node in self.nodes]

    def is_ready(self):
        return self.probe("/readyz") == [200] * len(self.nodes)

    def call(self, node, method, request):
        return fetch(self.host(node), CLIENT_PORT, f"/livechat.v1.{method}", request)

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
