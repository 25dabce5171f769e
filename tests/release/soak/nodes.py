"""Runs the soak's cluster: authentication, mail, files, backups, and a clock that skips days.

libfaketime moves the nodes' wall clocks, and leaves their monotonic clocks alone. Work that the
cluster's time schedules thus runs as in production. Two flags shorten the timers that it does not.

All these days lie in the past. A node dates a backup by the earlier of the cluster's time and the
file's own, which is real. In the future, it would thus thin the backups by the real days.
"""

import collections
import json
import os
import pathlib
import platform
import re
import subprocess
import threading
import time
from datetime import datetime

from client import Client, Rejection
from cluster import (
    METRICS_PORT,
    NODES,
    PEER_PORT,
    REGION,
    ROOT,
    SEPARATE_MACHINES,
    Cluster,
    fetch,
    require,
    wait_for,
)

DAY_S = 86_400
DAYS = 60
# The clocks begin at this time of day, so that no run reaches a midnight by itself.
MORNING_S = 3_600
FAKETIME = pathlib.Path(f"/usr/lib/{platform.machine()}-linux-gnu/faketime/libfaketimeMT.so.1")
RESTORED_NODE = 4
SUPPORT_ADDRESS = "help@example.com"
# The limit of `BACKUP_DAYS` in the core.
BACKUP_DAYS = 30


class MailServer:
    """Collects the email that the nodes send."""

    def __init__(self, cluster):
        command = ["/usr/bin/python3", ROOT / "tests/pages/harness/mail_server.py"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        cluster.callback(self.process.wait)
        cluster.callback(self.process.kill)
        self.port = int(self.process.stdout.readline())
        self.by_recipient = collections.defaultdict(list)
        threading.Thread(target=self.collect_emails, daemon=True).start()

    def collect_emails(self):
        for line in self.process.stdout:
            email = json.loads(line)
            del email["html"]
            self.by_recipient[email["to"]].append(email)

    def find_email(self, recipient, text):
        return next(
            (email for email in self.by_recipient[recipient] if text in email["text"]), None
        )


class SoakCluster(Cluster):
    """Three nodes on day 0. `day_s` is the real time that a day shall take."""

    def __init__(self, programs, directory, day_s):
        super().__init__(programs, directory, network=0)
        self.day_s = day_s
        self.mail = MailServer(self)
        # The clocks show this day. The cluster's time has reached `confirmed_day`.
        self.day = self.confirmed_day = 0
        # The final checks take one more day, which must be over too.
        self.first_midnight = (int(time.time()) // DAY_S - DAYS - 2) * DAY_S
        self.first_offset_s = self.first_midnight + MORNING_S - int(time.time())
        self.operator_key = None

    def spawn(self, name, command, variables=None):
        clock = {
            "LD_PRELOAD": FAKETIME,
            "FAKETIME_TIMESTAMP_FILE": self.directory / "clock",
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_DISABLE_SHM": "1",
            "NO_FAKE_STAT": "1",
        }
        self.write_clock()
        return super().spawn(name, command, clock | (variables or {}))

    def write_clock(self):
        # A node must never read a partial file.
        draft = self.directory / "clock.new"
        draft.write_text(f"{self.first_offset_s + self.day * DAY_S:+}\n")
        draft.rename(self.directory / "clock")

    def set_up(self, configuration):
        """Creates the first key while no key is needed, and restarts with all features."""
        require(FAKETIME.exists(), "libfaketime is missing: run `make setup-tests`")
        self.start(SEPARATE_MACHINES)
        self.configure(configuration)
        self.operator_key = self.create_key("operator", "--role=operator")
        os.environ["MERIDIAN_TOKEN"] = self.operator_key
        keygen = self.run_checked("backup", "keygen", self.directory / "backup.key")

        flags = [
            *SEPARATE_MACHINES,
            "--require-auth",
            f"--public-url=http://{self.host(1)}:7001",
            f"--smtp=smtp+insecure://127.0.0.1:{self.mail.port}",
            f"--email-from={SUPPORT_ADDRESS}",
            "--email-reply-to=reply@example.com",
            f"--attachments={self.directory}/attachments",
            f"--attachment-sweep-seconds={round(self.day_s)}",
            f"--backup-to={self.directory}/backups",
            f"--backup-recipient={re.search(r'age1[0-9a-z]+', keygen)[0]}",
            f"--backup-interval-seconds={round(self.day_s / 2)}",
        ]
        self.stop(*NODES)
        for node in NODES:
            (self.directory / f"{node}.log").rename(self.directory / f"{node}-setup.log")
            self.launch(node, flags)
        wait_for("the nodes are ready again", self.is_ready)

    def create_key(self, name, *flags):
        output = self.run_checked("keys", "create", name, *flags, "-o", "json")
        return re.search(r'"token": "(.*)"', output)[1]

    def connect_operator(self, node):
        return Client(self.host(node), key=self.operator_key)

    def call_operator(self, node, method, request=None):
        with self.connect_operator(node) as operator:
            return operator.call(method, request)

    def read_status(self, node=1):
        return self.call_operator(node, "AdminService/GetClusterStatus")

    def parse_day(self, instant):
        return int(datetime.fromisoformat(instant).timestamp() - self.first_midnight) // DAY_S

    def read_day(self, node):
        return self.parse_day(self.call_operator(node, "PageService/WhoAmI")["clusterTime"])

    def advance_day(self):
        """Moves the clocks by a day, and waits until every node has completed its archive run."""
        runs = {node: self.count_archive_runs(node) for node in NODES}
        self.day += 1
        self.write_clock()

        # Only a new leader follows a jump of the clocks at once.
        successor = self.list_by_role()[0] % len(NODES) + 1
        wait_for(f"node {successor} leads", lambda: self.try_transfer(successor))
        for node in NODES:
            wait_for(
                f"node {node} completes the archive run of day {self.day}",
                lambda: self.count_archive_runs(node) > runs[node],
            )

        days = [self.read_day(node) for node in NODES]
        require(days == [self.day] * len(NODES), f"on day {self.day}, the nodes have days {days}")
        self.confirmed_day = self.day

    def try_transfer(self, node):
        """Returns false while the node lags or the clocks disagree, as they jump one by one."""
        try:
            self.call_operator(node, "AdminService/TransferLeader", {"nodeId": node})
        except Rejection as rejection:
            require(rejection.status == 400, str(rejection))
            return False
        return True

    def count_archive_runs(self, node):
        return self.read_log(node).count("the archive run is complete")

    def compare_hashes(self):
        """Requires equal states at one log index. Returns that index."""

        def read_at_one_index():
            statuses = [self.read_status(node) for node in NODES]
            return len({status["appliedIndex"] for status in statuses}) == 1 and statuses

        statuses = wait_for("the nodes reach one index", read_at_one_index)
        hashes = [status["stateHash"] for status in statuses]
        require(len(set(hashes)) == 1, f"the state hashes differ on day {self.day}: {hashes}")
        return int(statuses[0]["appliedIndex"])

    def scrape_metrics(self, node):
        """Returns the value of each series."""
        status, text = fetch(self.host(node), METRICS_PORT, "/metrics")
        require(status == 200, f"node {node} has no metrics: {text}")
        lines = (line.rpartition(" ") for line in text.splitlines() if not line.startswith("#"))
        return {series: float(value) for series, _, value in lines}

    def list_backups(self):
        """Returns the day and the log index of each backup, oldest first."""
        output = self.run_checked("backup", "list", self.directory / "backups", "-o", "json")
        backups = []
        for backup in json.loads(output):
            require(backup["kind"] == "scheduled", f"a backup is incomplete: {backup}")
            backups.append((self.parse_day(backup["takenAt"]), int(backup["logIndex"])))
        return sorted(backups)

    def restore_backup(self):
        """Starts `RESTORED_NODE` from the newest backup, with attachments of its own."""
        attachments = f"--attachments={self.directory}/restored-attachments"
        command = [self.programs / "meridian-node", "restore", attachments, f"--region={REGION}"]
        command += [f"--from={self.directory}/backups", f"--identity={self.directory}/backup.key"]
        command += [f"--data-dir={self.directory}/{RESTORED_NODE}", f"--node-id={RESTORED_NODE}"]
        command += [f"--peer-address={self.host(RESTORED_NODE)}:{PEER_PORT}"]
        restore = self.spawn("restore", command)
        wait_for("the restore ends", lambda: restore.poll() is not None, limit_s=600)
        require(restore.returncode == 0, f"the restore failed: {self.read_log('restore')}")

        self.launch(RESTORED_NODE, ["--require-auth", attachments])
        wait_for(
            "the restored node is ready",
            lambda: fetch(self.host(RESTORED_NODE), METRICS_PORT, "/readyz")[0] == 200,
        )
