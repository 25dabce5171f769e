"""Compares the cost of an idle cluster with that of an earlier release.

Both builds run at the same time. Each cluster has a network namespace, which counts its bytes.
Run it with `make test-release ARGS=idle`.
"""

import argparse
import concurrent.futures
import ctypes
import os
import pathlib
import sys
import time

from cluster import SEPARATE_MACHINES, Cluster, Failure, enable_loopback, require

BYTES_RATIO_MAX = 1.25
# A new cluster first does work that an idle one does not repeat.
SETTLE_S = 15
BYTES = "bytes sent/s"
CLONE_NEWNET = 0x40000000
LAYOUTS = {"separate machines": SEPARATE_MACHINES, "one machine": ()}


def read_counters(cluster):
    """Returns the totals of all three nodes. The bytes include the headers of each packet."""
    devices = pathlib.Path("/proc/net/dev").read_text()
    loopback = devices.split("lo:")[1].split()
    counters = {BYTES: int(loopback[8]), "packets/s": int(loopback[9])}
    counters |= {"CPU ms/s": 0, "disk bytes/s": 0}

    for process in cluster.processes.values():
        require(process.poll() is None, f"a node has exited; see {cluster.directory}")
        proc = pathlib.Path(f"/proc/{process.pid}")
        fields = (proc / "stat").read_text().rpartition(")")[2].split()
        ticks = int(fields[11]) + int(fields[12])
        counters["CPU ms/s"] += ticks * 1000 / os.sysconf("SC_CLK_TCK")
        io = dict(line.split(": ") for line in (proc / "io").read_text().splitlines())
        counters["disk bytes/s"] += int(io["write_bytes"])
    return counters


def measure_rates(programs, directory, flags, seconds):
    """Moves this process into a new network namespace, and measures a cluster there."""
    libc = ctypes.CDLL(None, use_errno=True)
    require(libc.unshare(CLONE_NEWNET) == 0, f"no namespace: {os.strerror(ctypes.get_errno())}")
    enable_loopback()

    with Cluster(programs, directory, network=0) as cluster:
        cluster.start(flags)
        time.sleep(SETTLE_S)
        term = cluster.read_status()["term"]

        began = time.monotonic()
        before = read_counters(cluster)
        time.sleep(seconds)
        after = read_counters(cluster)
        took_s = time.monotonic() - began

        is_steady = cluster.is_ready() and cluster.read_status()["term"] == term
        require(is_steady, f"the idle cluster held an election, or is not ready; see {directory}")
    return {name: (after[name] - before[name]) / took_s for name in after}


def compare_builds(options, layout):
    """Prints the rates of both builds, and returns the ratio of their bytes."""
    directory = options.out / layout.replace(" ", "-")
    builds = {"old": options.old, "new": options.new}
    with concurrent.futures.ProcessPoolExecutor(len(builds)) as pool:
        runs = [
            pool.submit(measure_rates, programs, directory / name, LAYOUTS[layout], options.seconds)
            for name, programs in builds.items()
        ]
        old, new = (run.result() for run in runs)

    print(f"\n{'defaults on ' + layout:32}{'old':>10}{'new':>10}{'new/old':>10}")
    for name in old:
        ratio = f"{new[name] / old[name]:.2f}" if old[name] else "-"
        print(f"{name:32}{old[name]:10.0f}{new[name]:10.0f}{ratio:>10}", flush=True)
    return new[BYTES] / old[BYTES]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "old", type=pathlib.Path, help="directory of the earlier release's programs"
    )
    parser.add_argument("new", type=pathlib.Path, help="directory of this build's programs")
    parser.add_argument(
        "out", type=pathlib.Path, help="directory for data and logs, on a real disk"
    )
    parser.add_argument("--seconds", type=int, default=60, help="length of each measurement")
    options = parser.parse_args()

    print("Totals of three idle nodes. CPU times compare only between builds of the same profile.")
    try:
        ratio = max(compare_builds(options, layout) for layout in LAYOUTS)
        require(ratio <= BYTES_RATIO_MAX, f"{ratio:.2f} times the bytes, above {BYTES_RATIO_MAX}")
    except Failure as failure:
        sys.exit(f"FAILED: {failure}")


if __name__ == "__main__":
    main()
