"""Carries chats, email, files and searches on three nodes, while 60 days pass in the cluster.

Each day has the same customers' visits. The clocks jump, and the nodes run their archive, retention
and backups. On odd days, that happens during the visits. On even days, it comes before them, so the
size of the run's snapshot does not depend on the machine's speed. Only those days are sampled.
The caller needs a network namespace of its own.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import csv
import fnmatch
import os
import pathlib
import re
import sys
import time

import client
from books import check_chats
from cluster import NODES, Failure, enable_loopback, require, wait_for
from levels import Tolerance, measure_trend
from nodes import BACKUP_DAYS, DAYS, RESTORED_NODE, SoakCluster
from people import AGENTS, CONFIGURATION, Traffic

VISITS_AT_ONCE = 12
# Each chat is checked once at this age in days, when only the archive has it.
CHECK_AGE_DAYS = 3
KIB, MIB = 1 << 10, 1 << 20
# Twice the size at which RocksDB rotates its diagnostic log.
INFO_LOG_BYTES_MAX = 2 * MIB
# Diagnostic logs, SQLite's journal and unfinished files. Their sizes depend on the moment.
PASSING_FILES = re.compile(r"^LOG|-wal$|\.tmp$")
# The archive keeps the audit log forever, so these figures may rise by its new records.
AUDIT_FIGURES = {"archive KiB", "data directory KiB"}
AUDIT_RECORD_BYTES = 160

TOLERANCES = {
    "memory MiB": Tolerance(8, share=0.05),
    "descriptors": Tolerance(5),
    "tasks": Tolerance(10),
    "threads": Tolerance(8),
    "metric series": Tolerance(0, share=0.05),
    "state KiB": Tolerance(4, share=0.05),
    "snapshot KiB": Tolerance(16, share=0.1),
    "archive KiB": Tolerance(16, share=0.1),
    "database KiB": Tolerance(256, share=0.1),
    "search KiB": Tolerance(256, share=0.1),
    "data directory KiB": Tolerance(512, share=0.1),
    "attachments KiB": Tolerance(64, share=0.1),
}


def sum_kib(directory, pattern="*"):
    """Adds up the files in a tree that changes meanwhile."""
    total = 0
    for folder, _, names in os.walk(directory):
        for name in fnmatch.filter(names, pattern):
            with contextlib.suppress(FileNotFoundError):
                total += 0 if PASSING_FILES.search(name) else os.path.getsize(f"{folder}/{name}")
    return total // KIB


def find_newest_name(directory, pattern):
    return max(file.name for file in directory.glob(pattern))


def read_private_mib(process):
    """Leaves out the program's own pages. A busy kernel drops them, which would hide a leak."""
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    sizes = re.findall(r"^(?:RssAnon|VmSwap):\s+(\d+) kB", status, re.MULTILINE)
    require(len(sizes) == 2, "the kernel does not report RssAnon and VmSwap")
    return round(sum(map(int, sizes)) * KIB / MIB, 1)


def sample_node(cluster, node):
    metrics = cluster.scrape_metrics(node)
    tasks = [value for series, value in metrics.items() if series.startswith("meridian_tasks{")]
    require(tasks, f"node {node} does not export meridian_tasks")
    values = {series.partition("{")[0]: value for series, value in metrics.items()}

    audit = cluster.call_operator(node, "AccessService/ListAuditRecords", {"pageSize": 1})
    directory = cluster.directory / str(node)
    snapshots = directory / "snapshots"
    return {
        "day": cluster.day,
        "node": node,
        "seconds": round(values["process_uptime_seconds"]),
        "CPU seconds": round(values["process_cpu_time_seconds_total"], 1),
        "memory MiB": read_private_mib(cluster.processes[node]),
        "descriptors": int(values["process_unix_file_descriptor_count"]),
        "tasks": int(sum(tasks)),
        "threads": int(values["process_thread_count"]),
        # A histogram counts as one series.
        "metric series": sum("_bucket{" not in series for series in metrics),
        "audit records": int(audit["lastNumber"]),
        # A `.past` file has the state alone. A snapshot adds the rows that are not archived.
        "state KiB": sum_kib(snapshots, find_newest_name(snapshots, "*.past")),
        "snapshot KiB": sum_kib(snapshots, find_newest_name(snapshots, "*.snap")),
        "archive KiB": sum_kib(directory / "archive"),
        "database KiB": sum_kib(directory / "db"),
        "search KiB": sum_kib(directory / "reporting"),
        "data directory KiB": sum_kib(directory),
        "attachments KiB": sum_kib(cluster.directory / "attachments"),
        "backups KiB": sum_kib(cluster.directory / "backups"),
    }


def play_day(cluster, traffic, visits):
    """Spreads the visits over the day's real time. An odd day begins after the first quarter."""
    began = time.monotonic()
    first_number = cluster.day * visits
    is_even = (cluster.day + 1) % 2 == 0
    if is_even:
        cluster.advance_day()

    with contextlib.ExitStack() as stack:
        for agent in AGENTS:
            stack.enter_context(traffic.work_shift(agent))
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(VISITS_AT_ONCE))

        jobs = []
        for index in range(visits):
            time.sleep(max(0, began + 0.9 * cluster.day_s * index / visits - time.monotonic()))
            jobs.append(pool.submit(traffic.visit, first_number + index))
            if index == visits // 4:
                jobs.append(pool.submit(review_day if is_even else begin_day, cluster, traffic))
        for job in jobs:
            job.result()

    require(not traffic.failures, f"streams failed: {traffic.failures}")
    time.sleep(max(0, began + cluster.day_s - time.monotonic()))
    # The schedule's pauses take real time, so a day must not end before one is over.
    wait_for(f"day {cluster.day} has a backup", lambda: cluster.day in list_backup_days(cluster))


def begin_day(cluster, traffic):
    cluster.advance_day()
    review_day(cluster, traffic)


def review_day(cluster, traffic):
    traffic.supervise()

    day = cluster.day
    chats = [chat for chat in traffic.chats if chat.first_day == day - CHECK_AGE_DAYS]
    with cluster.connect_operator(NODES[day % len(NODES)]) as reader:
        traffic.counts["chats read from the archive"] += check_chats(reader, chats, day)[0]


def list_backup_days(cluster):
    return {day for day, _ in cluster.list_backups()}


def check_backups(cluster, index):
    """Requires a backup with the log through `index`, and one of each day that has not expired."""
    wait_for(
        f"a scheduled backup has log entry {index}",
        lambda: any(last_index >= index for _, last_index in cluster.list_backups()),
    )

    kept = range(cluster.day - BACKUP_DAYS + 1, cluster.day + 1)
    wait_for("old backups expire", lambda: min(list_backup_days(cluster)) >= kept[0])

    missing = set(kept) - list_backup_days(cluster)
    require(not missing, f"the store has no backup of the days {sorted(missing)}")
    print(f"the store has a backup of each day from {kept[0]} to {kept[-1]}, and no older one")


def check_emails(cluster, traffic):
    for recipient, text in traffic.due_emails:
        wait_for(f"{recipient} gets {text!r}", lambda: cluster.mail.find_email(recipient, text))
    traffic.counts["answers that arrived by email"] = len(traffic.due_emails)


def check_attachments(cluster, traffic):
    folders = cluster.directory / "attachments/chats"
    deleted = {chat.id for chat in traffic.chats if chat.must_be_deleted(cluster.day)}

    def is_swept():
        # Unlike a glob, a walk skips a folder that the sweep deletes meanwhile.
        walk = os.walk(folders)
        return not any(names and os.path.basename(folder) in deleted for folder, _, names in walk)

    wait_for("the sweep deletes the files of expired chats", is_swept)


def check_books(cluster, traffic, node):
    with cluster.connect_operator(node) as reader:
        kept, deleted = check_chats(reader, traffic.chats, cluster.day)
    require(kept and deleted, "the run had no chats to keep, or none to delete")
    name = "the restored backup" if node == RESTORED_NODE else f"node {node}"
    print(f"{name} has all {kept} chats that it must keep, and none of {deleted} expired ones")


def check_end(cluster, traffic):
    """Compares the nodes, the stores and the last backup with the books."""
    # Unread answers are emailed some minutes later, in the cluster's time.
    cluster.advance_day()
    check_emails(cluster, traffic)
    check_attachments(cluster, traffic)
    for node in NODES:
        check_books(cluster, traffic, node)

    index = cluster.compare_hashes()
    print(f"the state hashes agreed on each day, and at the last log entry, {index}")
    check_backups(cluster, index)


def check_logs(cluster):
    """Prints the warnings, and rejects errors."""
    warnings = collections.Counter()
    for node in NODES:
        log = cluster.read_log(node)
        errors = re.findall(r".*(?: ERROR |panicked).*", log)
        require(not errors, f"node {node} logged errors, such as: {errors[:1]}")
        warnings.update(re.findall(r" WARN \S+ (.*?)(?: \w+=.*)?$", log, re.MULTILINE))

        size = (cluster.directory / f"{node}/db/LOG").stat().st_size
        require(size <= INFO_LOG_BYTES_MAX, f"RocksDB's log of node {node} has {size} bytes")

    for warning, count in warnings.most_common():
        print(f"{count:7} warnings: {warning[:80]}")


def judge_figure(rows, figure):
    trend = measure_trend([row[figure] for row in rows], TOLERANCES[figure])
    if figure in AUDIT_FIGURES:
        records = measure_trend([row["audit records"] for row in rows], Tolerance(0))
        trend.rise_max += (records.late - records.early) * AUDIT_RECORD_BYTES / KIB
    return trend


def print_trends(samples):
    """Prints each figure early and late in the second half. Returns those that grow."""
    print(
        f"\n{'second half':20}"
        + "".join(f"{f'node {node}':>20}" for node in NODES)
        + "  may rise by"
    )
    growing = []
    for figure in TOLERANCES:
        trends = [
            judge_figure([row for row in samples if row["node"] == node], figure) for node in NODES
        ]
        cells = "".join(f"{f'{trend.early:.0f} -> {trend.late:.0f}':>20}" for trend in trends)
        is_level = all(trend.is_level() for trend in trends)
        print(f"{figure:20}{cells}{trends[0].rise_max:13.0f}  {'level' if is_level else 'GROWS'}")
        if not is_level:
            growing.append(figure)
    print()
    return growing


def print_counts(cluster, traffic):
    counts = {
        "chats": len(traffic.chats),
        "messages": sum(len(chat.texts) for chat in traffic.chats),
        "files": sum(len(chat.file_digests) for chat in traffic.chats),
        **traffic.counts,
        "Raft terms": int(cluster.read_status()["term"]),
        "of them because a leader's clock had not jumped with the others": sum(
            cluster.read_log(node).count('reason="clock"') for node in NODES
        ),
        "archive runs on each node": min(map(cluster.count_archive_runs, NODES)),
    }
    for (call, status), count in client.retries.items():
        counts[f"retries of {call} after status {status}"] = count
    for name, count in counts.items():
        print(f"{count:7} {name}")


def soak(cluster, visits):
    cluster.set_up(CONFIGURATION)
    traffic = Traffic(cluster)
    traffic.open_wallboards()

    samples = []
    with open(cluster.directory / "samples.csv", "w", newline="", buffering=1) as file:
        table = csv.writer(file)
        for _ in range(DAYS):
            play_day(cluster, traffic, visits)
            cluster.compare_hashes()
            if cluster.day % 2:
                continue

            rows = [sample_node(cluster, node) for node in NODES]
            table.writerows(([] if samples else [rows[0]]) + [row.values() for row in rows])
            samples += rows
            if cluster.day % 10 == 0:
                print(f"day {cluster.day} ended after {rows[0]['seconds']} s")

    growing = print_trends(samples)
    check_end(cluster, traffic)
    print_counts(cluster, traffic)
    check_logs(cluster)

    cluster.stop(*NODES)
    cluster.restore_backup()
    check_books(cluster, traffic, RESTORED_NODE)
    require(not growing, f"these figures grow: {', '.join(growing)}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "programs", type=pathlib.Path, help="directory of meridian and meridian-node"
    )
    parser.add_argument("out", type=pathlib.Path, help="directory for data, logs and samples.csv")
    parser.add_argument("--minutes", type=int, default=20, help="least real time")
    parser.add_argument(
        "--visits", type=int, default=140, help="customers per day; a multiple of 14"
    )
    options = parser.parse_args()
    if options.minutes < 2 or options.visits < 14 or options.visits % 14:
        parser.error(
            "give at least 2 minutes, and a multiple of 14 visits, so that all days are alike"
        )

    sys.stdout.reconfigure(line_buffering=True)
    enable_loopback()
    out = options.out.resolve()
    try:
        with SoakCluster(options.programs, out, day_s=options.minutes * 60 / DAYS) as cluster:
            soak(cluster, options.visits)
    except Failure as failure:
        sys.exit(f"FAILED: {failure}\nThe logs and the samples are in {out}")
    print(f"passed; the samples are in {out}/samples.csv")


if __name__ == "__main__":
    main()
