"""Compares a prediction of `meridian plan` with the truth, on real nodes.

For each seed, the load generator plays the same visitors with a whole team and with a smaller one.
`plan` sees only the whole team's node, and must predict the smaller team's service level.
The caller needs a network namespace of its own.
"""

import argparse
import concurrent.futures
import datetime
import json
import math
import pathlib
import statistics
import sys
import time

from cluster import PATIENCE_S, Cluster, enable_loopback, wait_for

ERROR_POINTS_MAX = 5
SPEED = 60
LOAD = 0.65
AGENTS = 24
SLOTS = 3
SLOWDOWN_PERCENT = 30
# The percentage of agents that each team lacks.
TEAMS = {"whole": 0, "smaller": 25}
WORK_MEAN_S = 360
WORK_DEVIATION = 0.6
TARGET_S = 30
# Time for the configuration and the sign-ons.
SETUP_S = 20


class TeamNode(Cluster):
    """A single node. Its directory holds its data, and the results of its play."""

    def __init__(self, options, seed, team):
        # A later run with --plan-only must give the node the same address.
        network = (seed * len(TEAMS) + list(TEAMS).index(team)) % 256
        directory = options.directory / f"{seed}-{team}"
        super().__init__(options.programs, directory, network=network, nodes=(1,))

    def read_complete_report(self):
        report = json.loads(self.run_checked("report", "-o", "json"))
        return report["status"].get("complete") and report

    def read_json(self, name):
        return json.loads((self.directory / name).read_text())


def build_scenario(seed, hours, absent):
    # A full agent finishes this many seconds of work in a second.
    pace = SLOTS / (1 + SLOWDOWN_PERCENT / 100 * (SLOTS - 1))
    seconds = round(hours * 3600)
    chats = round(LOAD * AGENTS * pace * seconds / WORK_MEAN_S)
    median_s = round(WORK_MEAN_S / math.exp(WORK_DEVIATION**2 / 2))
    return f"""
name = "Plan against the truth"
seed = {seed}

[time]
span = "{seconds}s"
duration = "{seconds * 1000 // SPEED}ms"
client_speed = {SPEED}.0
cooldown = "30s"

[arrivals]
chats = {chats}
shape = "flat"
returning = 0

[visitors]
rate = 0

[agents]
count = {AGENTS}
absent = {absent}
languages = 3
capacity = {SLOTS}
shifts = "always"
slowdown = {SLOWDOWN_PERCENT}
talk = {{ median = "{median_s}s", deviation = {WORK_DEVIATION} }}
"""


def adjust_queues(node):
    """Sets the target and removes the wrap-up, once the load generator has made its queues."""
    wait_for("the agents exist", lambda: node.run_checked("agents", "list", "-q"))
    settings = {
        "service_level_threshold": f"{TARGET_S * 1000 // SPEED}ms",
        "reoffer_after": f"{60_000 // SPEED}ms",
        "wrap_up": "0s",
    }
    queues = [
        {"id": queue, **settings} for queue in node.run_checked("queues", "list", "-q").split()
    ]
    node.configure({"queues": queues})


def play(node, scenario):
    """Plays a scenario on a new node, and saves its configuration and its report."""
    with node:
        node.start()
        path = node.directory / "scenario.toml"
        path.write_text(scenario)

        start = datetime.datetime.fromtimestamp(time.time() + SETUP_S, datetime.UTC)
        flags = [f"--timeout={PATIENCE_S}s", "--scenario", path, "--start-at", start.isoformat()]
        load = node.spawn("load", node.build_command("load", "--keep", *flags))
        adjust_queues(node)
        if time.time() > start.timestamp():
            sys.exit(f"{node.directory}: the setup took more than {SETUP_S} s")
        if load.wait() != 0:
            sys.exit(f"the load generator failed; see {node.directory}/load.log")

        report = wait_for("the report is complete", node.read_complete_report)
        (node.directory / "report.json").write_text(json.dumps(report))
        (node.directory / "config.json").write_text(
            node.run_checked("config", "show", "-o", "json")
        )


def predict(whole, smaller):
    """Returns the result of `plan` on the whole team's node, for the smaller team."""
    configuration = whole.read_json("config.json")
    kept = {agent["id"] for agent in smaller.read_json("config.json")["agents"]}
    configuration["agents"] = [agent for agent in configuration["agents"] if agent["id"] in kept]
    path = whole.directory / "smaller.yaml"
    path.write_text(json.dumps(configuration, indent=2, ensure_ascii=False), encoding="utf-8")

    with whole:
        whole.launch(1)
        whole.run_checked("wait", "agent", min(kept), "--for", "offline")
        wait_for("the report is complete", whole.read_complete_report)
        # Without --prune, the omitted agents would stay.
        result = whole.run_checked("plan", "-f", path, "--prune", "-o", "json")
    (whole.directory / "plan.json").write_text(result)
    return json.loads(result)


def compare(seed, whole, smaller):
    """Prints a seed's service levels, and returns the prediction's error in points."""
    plan = predict(whole, smaller)
    level = plan["serviceLevel"]
    was, replayed, predicted = (level.get(key, math.inf) for key in ("was", "replayed", "planned"))
    truth = smaller.read_json("report.json")["totals"]["serviceLevel"]

    levels = "".join(f"{level:11.1f}" for level in (was, replayed, predicted, truth))
    print(f"{seed:4}{levels}  {plan.get('mismatch', '')}", flush=True)
    return abs(predicted - truth)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", help="directory of meridian and meridian-node")
    parser.add_argument("directory", type=pathlib.Path, help="keeps the nodes' data")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3])
    parser.add_argument("--hours", type=float, default=12, help="simulated hours of each play")
    parser.add_argument("--plan-only", action="store_true", help="reuse the last plays")
    options = parser.parse_args()

    enable_loopback()
    plays = {
        (seed, team): TeamNode(options, seed, team) for seed in options.seeds for team in TEAMS
    }
    if not options.plan_only:
        print(
            f"playing {options.hours:g} hours on {len(plays)} nodes in {options.directory}",
            flush=True,
        )
        with concurrent.futures.ThreadPoolExecutor(len(plays)) as pool:
            running = [
                pool.submit(play, node, build_scenario(seed, options.hours, TEAMS[team]))
                for (seed, team), node in plays.items()
            ]
        for played in running:
            played.result()

    for node in plays.values():
        if not (node.directory / "config.json").exists():
            sys.exit(f"{node.directory} holds no finished play; run without --plan-only")

    print("seed" + "".join(f"{name:>11}" for name in ("was", "replayed", "predicted", "truth")))
    error = statistics.median(
        compare(seed, plays[seed, "whole"], plays[seed, "smaller"]) for seed in options.seeds
    )
    print(f"median error: {error:.1f} points, of at most {ERROR_POINTS_MAX}")
    sys.exit(error > ERROR_POINTS_MAX)


if __name__ == "__main__":
    main()
