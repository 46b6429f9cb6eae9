#!/usr/bin/env python3
"""Measures what partitions cost on three kv nodes: CPU time and syncs per durable write, and the time from the first start
until every partition has a leader. The CPU time comes from /proc, so the ratios tolerate other load on the machine.

usage: partitions.py BIN_DIRECTORY [--replication PATTERN] [--partitions N...] [--start-partitions N] [--rounds N]
"""
import argparse
import json
import os
import re
import socket
import statistics
import subprocess
import tempfile
import time
import urllib.request


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


class Cluster:
    def __init__(self, options, directory, partitions):
        self.kv = f"{options.bin}/kv"
        self.config = f"{directory}/kv.toml"
        self.partitions = partitions
        ports = free_ports(9)
        self.ports = {name: ports[3 * i:3 * i + 3] for i, name in enumerate("abc")}
        text = f'[cluster]\nname = "bench"\nprofile = "lan"\n[service.kv]\nreplication = "{options.replication}"\n'
        text += f'acknowledge = "quorum"\npartitions = {partitions}\n'
        for name, (link, admin, redis) in self.ports.items():
            text += f'[[node]]\nname = "{name}"\naddress = "127.0.0.1:{link}"\nadmin = "127.0.0.1:{admin}"\n'
            text += f'redis = "127.0.0.1:{redis}"\ndata = "{directory}/{name}"\n'
        with open(self.config, "w") as file:
            file.write(text)

    def __enter__(self):
        self.nodes = [subprocess.Popen([self.kv, "run", "--config", self.config, "--node", name],
                                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for name in self.ports]
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()
            node.wait()

    def get(self, path):
        """Returns the answer of each node. Raises OSError if a node does not answer with 200."""
        return [urllib.request.urlopen(f"http://127.0.0.1:{admin}{path}", timeout=10).read().decode()
                for _, admin, _ in self.ports.values()]

    def wait_until(self, condition):
        """Returns the seconds until `condition` holds."""
        started = time.monotonic()
        while time.monotonic() - started < 300:
            if any(node.poll() is not None for node in self.nodes):
                raise SystemExit("a node has exited")
            try:
                if condition():
                    return time.monotonic() - started
            except OSError:
                pass
            time.sleep(0.25)
        raise SystemExit("the cluster was not ready within 300 s")

    def are_all_led(self):
        services = [service for answer in self.get("/api/v1/status") for service in json.loads(answer)["services"]]
        return sum(int(each.get("leader_partitions", 0)) for each in services if each["name"] == "kv") >= self.partitions

    def cpu_seconds(self):
        ticks = 0
        for node in self.nodes:
            with open(f"/proc/{node.pid}/stat") as stat:
                ticks += sum(int(field) for field in stat.read().rsplit(")", 1)[1].split()[11:13])
        return ticks / os.sysconf("SC_CLK_TCK")

    def syncs(self):
        return sum(float(re.search(r"^understudy_disk_syncs_total\S* (\S+)", text, re.M)[1]) for text in self.get("/metrics"))

    def write(self, count):
        subprocess.run(["redis-benchmark", "-p", str(self.ports["a"][2]), "-t", "set", "-d", "128", "-r", "100000", "-c", "64",
                        "-n", str(count), "-q"], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def measure_writes(options, partitions):
    """Returns the CPU microseconds per write and the syncs per write of all nodes, and the writes per second."""
    with tempfile.TemporaryDirectory() as directory, Cluster(options, directory, partitions) as cluster:
        cluster.wait_until(lambda: cluster.get("/readyz"))
        cluster.write(options.writes // 4)
        syncs, cpu, started = cluster.syncs(), cluster.cpu_seconds(), time.monotonic()
        cluster.write(options.writes)
        cpu, seconds = cluster.cpu_seconds() - cpu, time.monotonic() - started
        return cpu / options.writes * 1e6, (cluster.syncs() - syncs) / options.writes, options.writes / seconds


def report_writes(options):
    rounds = [[measure_writes(options, count) for count in options.partitions] for _ in range(options.rounds)]
    medians = [[statistics.median(values) for values in zip(*runs)] for runs in zip(*rounds)]
    print(f"| {options.replication}, partitions | CPU per write | relative | syncs per write | writes per second |")
    print("|---|---|---|---|---|")
    for count, (cpu, syncs, rate) in zip(options.partitions, medians):
        print(f"| {count} | {cpu:.0f} us | {cpu / medians[0][0]:.1f} | {syncs:.2f} | {rate:.0f} |", flush=True)


def report_start(options):
    with tempfile.TemporaryDirectory() as directory:
        for label in ("first start", "restart after a kill"):
            with Cluster(options, directory, options.start_partitions) as cluster:
                is_led = options.replication == "leader-follower"
                seconds = cluster.wait_until(cluster.are_all_led if is_led else lambda: cluster.get("/readyz"))
                print(f"{label}: {cluster.partitions} partitions are {'led' if is_led else 'ready'} after {seconds:.1f} s, "
                      f"{cluster.cpu_seconds():.1f} s of CPU time and {cluster.syncs():.0f} syncs of files", flush=True)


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
