"""Adds a node of another processor to two of this machine, and compares their state hashes.

The new node starts from a snapshot. It then votes, serves clients and applies every chat.
Run it with `make test-release ARGS=arm`.
"""

import argparse
import collections
import concurrent.futures
import json
import pathlib
import sys
import time

from cluster import (
    METRICS_PORT,
    NODES,
    SEPARATE_MACHINES,
    Cluster,
    Failure,
    enable_loopback,
    fetch,
    require,
    run_program,
    wait_for,
)

HERE = pathlib.Path(__file__).resolve().parent
*FOUNDERS, NEW_NODE = NODES
# The founders soon drop the start of their log. An emulated node causes no election.
FLAGS = (
    *SEPARATE_MACHINES,
    "--fsync-p999-ms=1000",
    "--leadership=stay",
    "--snapshot-every=100",
    "--replay-retention-mib=0",
)
SNAPSHOT_CHATS = 50
# The limit of a load run, and of each wait for the emulated node.
EMULATED_PATIENCE_S = 600


def read_rules(command):
    return run_program(*command, "rules", limit_s=EMULATED_PATIENCE_S)


def play_chats(cluster, count, seed):
    """Plays chats through all nodes. The load test fails if a message is lost or doubled."""
    path = cluster.directory / f"load-{seed}.json"
    flags = [
        f"--scenario={HERE}/chats.toml",
        f"--chats={count}",
        f"--seed={seed}",
        f"--json={path}",
    ]
    code, output = cluster.run("load", *flags, limit_s=EMULATED_PATIENCE_S)
    print(output)
    require(code == 0, "the load test failed")
    return json.loads(path.read_text())["counts"]


def join_by_snapshot(cluster, node_command):
    host = cluster.host(NEW_NODE)
    cluster.launch(NEW_NODE, FLAGS, node_command=node_command)

    def wait_status_ok(what, path):
        wait_for(what, lambda: fetch(host, METRICS_PORT, path)[0] == 200, EMULATED_PATIENCE_S)

    wait_status_ok("the new node listens", "/healthz")
    cluster.run_checked("cluster", "members", "add-learner", cluster.format_member(NEW_NODE))
    wait_status_ok("the new node is ready", "/readyz")

    log = cluster.read_log(NEW_NODE)
    require("installed a snapshot" in log, "the new node caught up without a snapshot")

    wait_for(
        "the new node votes",
        lambda: cluster.run("cluster", "members", "promote", str(NEW_NODE))[0] == 0,
    )
    cluster.nodes = NODES


class StateHashes:
    """The state hashes that the nodes have reported, by the index of the last applied entry."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.by_index = collections.defaultdict(dict)

    def sample(self):
        """Reads each node's hash. Returns their index if all nodes are at the same one."""
        indexes = set()
        for node in NODES:
            status, text = self.cluster.call(node, "AdminService/GetClusterStatus", {})
            report = json.loads(text) if status == 200 else {}
            # A busy node may fail to answer, or to read its hash.
            if "stateHash" not in report:
                return None

            index = int(report["appliedIndex"])
            indexes.add(index)
            hashes = self.by_index[index]
            hashes[node] = report["stateHash"]
            require(
                len(set(hashes.values())) == 1,
                f"the state hashes differ at entry {index}: {hashes}",
            )
        return indexes.pop() if len(indexes) == 1 else None

    def wait_equal(self):
        return wait_for("all nodes are at one entry", self.sample, EMULATED_PATIENCE_S)

    def count_compared(self):
        return sum(NEW_NODE in hashes and len(hashes) > 1 for hashes in self.by_index.values())


def compare_during_chats(cluster, count):
    hashes = StateHashes(cluster)
    first = hashes.wait_equal()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        load = pool.submit(play_chats, cluster, count, seed=2)
        while not load.done():
            hashes.sample()
            time.sleep(1)
    counts = load.result()
    last = hashes.wait_equal()

    require(counts["admitted"] >= count, f"only {counts['admitted']} of {count} chats started")
    require(counts["answered"], "no chat was answered")
    require(cluster.is_ready(), "a node is not ready")
    print(f"{counts['admitted']} chats, {counts['answered']} of them answered")
    print(f"equal state hashes at {hashes.count_compared()} of the entries {first} to {last}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "programs", type=pathlib.Path, help="directory of meridian and meridian-node"
    )
    parser.add_argument("out", type=pathlib.Path, help="directory for data and logs")
    parser.add_argument("command", nargs="+", help="the other meridian-node, after its emulator")
    parser.add_argument("--chats", type=int, default=200, help="number of chats after the join")
    options = parser.parse_args()

    enable_loopback()
    with Cluster(options.programs, options.out, network=0, nodes=FOUNDERS) as cluster:
        try:
            own_rules = read_rules([options.programs / "meridian-node"])
            require(
                read_rules(options.command) == own_rules,
                "the rules differ: build both nodes from the same sources",
            )

            cluster.start(FLAGS)
            play_chats(cluster, SNAPSHOT_CHATS, seed=1)
            join_by_snapshot(cluster, options.command)
            compare_during_chats(cluster, options.chats)
        except Failure as failure:
            sys.exit(f"FAILED: {failure}\nThe logs are in {options.out}")


if __name__ == "__main__":
    main()
