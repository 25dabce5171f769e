"""Measures the latency of chats on a real node, with and without a running plan.

The plan is a proposal for a week of 10,000 chats, which the node runs for `RunPlan`.
"""

import argparse
import concurrent.futures
import json
import pathlib
import statistics
import sys
import time
import uuid

from cluster import PATIENCE_S, Cluster, post

LANGUAGES = ["en", "en", "de", "es", "fr"]
AGENTS = 40
HOURS = range(7, 21)
WEEK_CHATS = 10_000
PLAN_MAX_S = 120
# The number of chats before the plan, and again after it.
QUIET_CHATS = 200
PAUSE_S = 0.02
# During the plan, the median may be this many times the quiet one, plus the slack.
SLOWDOWN_MAX = 1.5
SLACK_MS = 2


def build_configuration():
    """Returns a team whose shifts all begin in the morning, so that a proposal has work to do."""
    days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
    agents = [
        {
            "id": f"a{number}",
            "name": f"Agent {number}",
            "region": "eu",
            "schedule": "day",
            "queues": ["support"],
            "capacity": 2,
            "languages": [{"language": LANGUAGES[number % len(LANGUAGES)], "level": "native"}],
        }
        for number in range(AGENTS)
    ]
    return {
        "workspace": {"name": "Latency"},
        "regions": [{"id": "eu", "time_zone": "UTC", "schedule": "day"}],
        "schedules": [
            {
                "id": "day",
                "time_zone": "UTC",
                "week": [{"days": days, "from": "08:00", "to": "16:00"}],
            }
        ],
        "queues": [{"id": "support"}],
        "agents": agents,
    }


def build_volumes():
    chats = WEEK_CHATS / 7 / len(HOURS) / len(LANGUAGES)
    rows = [f"Mon-Sun,{hour}:00,{language},{chats:.2f}" for hour in HOURS for language in LANGUAGES]
    return "\n".join(["day,hour,language,chats", *rows])


def time_chats(node, is_finished):
    """Starts and leaves chats until `is_finished(count)`. Returns the time of each, in ms."""
    connection = node.connect(PATIENCE_S)
    times = []
    while not is_finished(len(times)):
        began = time.monotonic()
        start = {"requestId": uuid.uuid4().hex, "queueId": "support", "languages": ["en"]}
        chat = json.load(post(connection, "VisitorService/StartChat", start))["chat"]
        post(
            connection,
            "VisitorService/LeaveChat",
            {"requestId": uuid.uuid4().hex, "chatId": chat["chatId"]},
        ).read()
        times.append(1000 * (time.monotonic() - began))
        time.sleep(PAUSE_S)
    return times


def run_plan(node):
    """Returns the seconds that the plan took."""
    began = time.monotonic()
    request = {"volumesCsv": build_volumes(), "staffing": {"goal": 80, "target": "30s"}}
    connection = node.connect(PATIENCE_S)
    lines = post(connection, "PlanService/RunPlan", request)
    events = [json.loads(line[len(b"data:") :]) for line in lines if line.startswith(b"data:")]

    plans = [event["plan"] for event in events if "plan" in event]
    if plans[-1].get("progress") != 100 or not plans[-1]["staffing"].get("changes"):
        sys.exit(f"the plan made no proposal: {plans[-1].get('problem', events[-1])}")
    return time.monotonic() - began


def print_times(title, times):
    median = statistics.median(times)
    tail = statistics.quantiles(times, n=20)[-1]
    print(f"{title}: {len(times)} chats, median {median:.1f} ms, 95 % within {tail:.1f} ms")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", help="directory of meridian and meridian-node")
    parser.add_argument("directory", type=pathlib.Path, help="keeps the node's data")
    options = parser.parse_args()

    cluster = Cluster(options.programs, options.directory, nodes=(1,))
    with concurrent.futures.ThreadPoolExecutor(1) as pool, cluster:
        cluster.start()
        cluster.configure(build_configuration())

        node = cluster.endpoint(1)
        quiet = time_chats(node, lambda count: count == QUIET_CHATS)
        plan = pool.submit(run_plan, node)
        busy = time_chats(node, lambda count: count > 1 and plan.done())
        quiet += time_chats(node, lambda count: count == QUIET_CHATS)

    print_times("without a plan", quiet)
    print_times("during a plan", busy)
    print(f"the plan took {plan.result():.0f} s, of at most {PLAN_MAX_S}")
    is_delayed = statistics.median(busy) > SLOWDOWN_MAX * statistics.median(quiet) + SLACK_MS
    sys.exit(is_delayed or plan.result() > PLAN_MAX_S)


if __name__ == "__main__":
    main()
