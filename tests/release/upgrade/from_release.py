"""Upgrades three nodes of a release by the runbook, while they hold a running chat.

Usage: from_release.py OLD_PROGRAMS NEW_PROGRAMS

Node 3 gets the new build too early. It must wait without a change, and then rebuild by itself.
"""

import sys
from pathlib import Path

from chat import Chat
from cluster import CONFIGURATION, NODES, STEADY_FLAGS, Cluster, eventually, run_program

*RUNNING, LATE = NODES


def wait_healthy(cluster):
    eventually("the cluster is healthy", lambda: cluster.run_checked("cluster", "status"))


def start_too_early(cluster, new):
    """Starts a node on the new build before the barrier. The old build can still use its data."""
    cluster.launch(LATE, STEADY_FLAGS, node_command=[new / "meridian-node"])
    eventually("node 3 waits", lambda: "this node waits for a rebuild" in cluster.read_log(LATE))

    assert "meridian cluster upgrade" in cluster.read_log(LATE), "the log must say what to do"
    data = cluster.directory / str(LATE)
    assert not (data / "replaced").exists(), "the node has set its data aside"
    run_program(cluster.programs / "meridian-node", "check-data", f"--data-dir={data}")


def switch_nodes(cluster, new):
    """Follows "Several servers by hand". The workstation still has the old command line."""
    rules = run_program(new / "meridian-node", "rules")
    old_rules = run_program(cluster.programs / "meridian-node", "rules")
    assert rules != old_rules, "the builds must have other rules"

    cluster.run_checked("cluster", "upgrade", f"--rules={rules}", "--dry-run")
    for node in RUNNING:
        run_program(new / "meridian-node", "check-data", f"--data-dir={cluster.directory}/{node}")

    cluster.run_checked("cluster", "upgrade", f"--rules={rules}", "--yes")
    cluster.programs = new
    for node in RUNNING:
        cluster.stop(node)
        cluster.launch(node, STEADY_FLAGS)


def upgrade_cluster(cluster, new):
    cluster.start(STEADY_FLAGS)
    wait_healthy(cluster)
    cluster.configure(CONFIGURATION)
    chat = Chat(cluster.endpoint(1))
    chat.wait_exchange()

    cluster.kill(LATE)
    cluster.nodes = RUNNING
    chat.wait_exchange()

    start_too_early(cluster, new)
    chat.wait_exchange()
    print("node 3 waits on the new build, and the chat goes on")

    switch_nodes(cluster, new)
    chat.wait_exchange()
    print("nodes 1 and 2 run the new build, and the chat goes on")

    cluster.nodes = NODES
    wait_healthy(cluster)
    replaced = cluster.directory / f"{LATE}/replaced"
    eventually("the old data is deleted", lambda: not list(replaced.iterdir()))
    print("node 3 has rebuilt itself")

    # Each commit now needs the rebuilt node.
    cluster.kill(2)
    chat.wait_exchange()
    chat.check([cluster.endpoint(1), cluster.endpoint(LATE)])
    print(f"{len(chat.sent)} messages, none lost or doubled; the agent kept the chat")


def main():
    old, new = (Path(argument).resolve() for argument in sys.argv[1:])
    with Cluster(old) as cluster:
        upgrade_cluster(cluster, new)


if __name__ == "__main__":
    main()
