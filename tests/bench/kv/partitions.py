#!/usr/bin/env python3
"""Measures what partitions cost on three kv nodes: CPU time and syncs per durable write, and the time from the first start
until every partition has a leader. The CPU time comes from /proc, so the ratios tolerate other load on the machine.

usage: partitions.py BIN_DIRECTORY [--replication PATTERN] [--partitions N...] [--start-partitions N] [--rounds N]
"""
import argparse
import json
import pathlib
import re
import statistics
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster


class PartitionedCluster(Cluster):
    def __init__(self, options, partitions):
        super().__init__(f"{options.bin}/kv", f'profile = "lan"\n[service.kv]\nreplication = "{options.replication}"\n'
                         f'acknowledge = "quorum"\npartitions = {partitions}', redis=True)
        self.partitions = partitions

    def get_all(self, path):
        return [self.get(node, path) for node in self.processes]

    def start_until(self, condition):
        """Starts the nodes, and returns the seconds until `condition` holds."""
        self.start("abc")
        started = time.monotonic()
        self.wait_until("the start", condition, limit_s=300, interval_s=0.25)
        return time.monotonic() - started

    def are_all_ready(self):
        return self.get_all("/readyz")

    def are_all_led(self):
        services = [service for answer in self.get_all("/api/v1/status") for service in json.loads(answer)["services"]]
        return sum(int(each.get("leader_partitions", 0)) for each in services if each["name"] == "kv") >= self.partitions

    def total_cpu_seconds(self):
        return sum(map(self.cpu_seconds, self.processes))

    def syncs(self):
        return sum(float(re.search(r"^understudy_disk_syncs_total\S* (\S+)", text, re.M)[1]) for text in self.get_all("/metrics"))

    def write(self, count):
        subprocess.run(["redis-benchmark", "-p", str(self.redis_ports["a"]), "-t", "set", "-d", "128", "-r", "100000", "-c", "64",
                        "-n", str(count), "-q"], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def measure_writes(options, partitions):
    """Returns the CPU microseconds per write and the syncs per write of all nodes, and the writes per second."""
    with PartitionedCluster(options, partitions) as cluster:
        cluster.start_until(cluster.are_all_ready)
        cluster.write(options.writes // 4)
        syncs, cpu, started = cluster.syncs(), cluster.total_cpu_seconds(), time.monotonic()
        cluster.write(options.writes)
        cpu, seconds = cluster.total_cpu_seconds() - cpu, time.monotonic() - started
        return cpu / options.writes * 1e6, (cluster.syncs() - syncs) / options.writes, options.writes / seconds


def report_writes(options):
    rounds = [[measure_writes(options, count) for count in options.partitions] for _ in range(options.rounds)]
    medians = [[statistics.median(values) for values in zip(*runs)] for runs in zip(*rounds)]
    print(f"| {options.replication}, partitions | CPU per write | relative | syncs per write | writes per second |")
    print("|---|---|---|---|---|")
    for count, (cpu, syncs, rate) in zip(options.partitions, medians):
        print(f"| {count} | {cpu:.0f} us | {cpu / medians[0][0]:.1f} | {syncs:.2f} | {rate:.0f} |", flush=True)


def report_start(options):
    is_led = options.replication == "leader-follower"
    with PartitionedCluster(options, options.start_partitions) as cluster:
        for label in ("first start", "restart after a kill"):
            seconds = cluster.start_until(cluster.are_all_led if is_led else cluster.are_all_ready)
            print(f"{label}: {cluster.partitions} partitions are {'led' if is_led else 'ready'} after {seconds:.1f} s, "
                  f"{cluster.total_cpu_seconds():.1f} s of CPU time and {cluster.syncs():.0f} syncs of files", flush=True)
            cluster.kill_all()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin")
    parser.add_argument("--replication", default="leader-follower")
    parser.add_argument("--partitions", type=int, nargs="*", default=[1, 16, 64], help="the first number is the baseline")
    parser.add_argument("--start-partitions", type=int, default=1000, help="0 skips this measurement")
    parser.add_argument("--writes", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if options.partitions:
        report_writes(options)
    if options.start_partitions:
        report_start(options)


if __name__ == "__main__":
    main()
