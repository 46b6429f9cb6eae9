#!/usr/bin/env python3
"""Measures backup and restore of 1 GiB with three kv nodes: time, extra memory, and write rate.

Restores the backup into the same number of partitions and into FACTOR times as many, and compares the CPU time
of the command and the nodes together. --restore-only skips the backups under load.

usage: backup.py BIN_DIRECTORY [--replication PATTERN] [--value-bytes N] [--mib N] [--state ENGINE]
                 [--partitions N] [--factor FACTOR] [--restore-only]
"""
import argparse
import os
import pathlib
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster


def resident_mib(pid):
    with open(f"/proc/{pid}/statm") as statm:
        return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20


class BackedUpCluster(Cluster):
    def __init__(self, options, partitions):
        super().__init__(f"{options.bin}/kv", f'profile = "lan"\n[service.kv]\nreplication = "{options.replication}"\n'
                         f'acknowledge = "quorum"\nstate = "{options.state}"\npartitions = {partitions}', redis=True)
        self.redis = str(self.redis_ports["a"])

    def resident(self):
        return [resident_mib(process.pid) for process in self.processes.values()]

    def command(self, *words):
        """Returns the seconds, the command's and each node's peak memory in MiB, and the CPU seconds of all."""
        started = time.monotonic()
        cpu_before = sum(map(self.cpu_seconds, self.processes))
        process = subprocess.Popen([self.program, *words, "--config", self.config], stderr=subprocess.PIPE)
        peaks = [0] * len(self.processes)
        while True:
            peaks = list(map(max, peaks, self.resident()))
            pid, status, usage = os.wait4(process.pid, os.WNOHANG)
            if pid:
                break
            time.sleep(0.02)
        if status:
            raise SystemExit(process.stderr.read().decode())
        cpu = sum(map(self.cpu_seconds, self.processes)) - cpu_before + usage.ru_utime + usage.ru_stime
        return time.monotonic() - started, usage.ru_maxrss / 1024, peaks, cpu

    def fill(self, keys, value):
        with socket.create_connection(("127.0.0.1", int(self.redis))) as connection:
            replies = connection.makefile("rb")
            step = max(1, 2**19 // len(value))
            for first in range(0, keys, step):
                numbers = range(first, min(keys, first + step))
                connection.sendall(b"".join(b"*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%s\r\n" % (i, len(value), value)
                                            for i in numbers))
                assert replies.read(5 * len(numbers)) == b"+OK\r\n" * len(numbers)

    def ask(self, *words):
        return subprocess.check_output(["redis-cli", "-p", self.redis, *words], text=True).strip()


class Load:
    """Overwrites random keys from 50 clients, and samples the rate that redis-benchmark reports."""

    def __init__(self, cluster, keys, value_bytes):
        self.samples = []
        self.process = subprocess.Popen(
            ["redis-benchmark", "-p", cluster.redis, "-t", "set", "-r", str(keys), "-d", str(value_bytes),
             "-n", "100000000", "-q"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        threading.Thread(target=self.collect, daemon=True).start()

    def collect(self):
        for line in self.process.stdout:
            if "rps=" in line:
                self.samples.append(float(line.split("rps=")[1].split()[0]))

    def mean_rate(self, action):
        self.samples = []
        result = action()
        return statistics.mean(self.samples or [0]), result


def measure_backups_under_load(cluster, file, keys, value_bytes):
    load = Load(cluster, keys, value_bytes)
    try:
        time.sleep(3)
        for _ in range(3):
            before, _ = load.mean_rate(lambda: time.sleep(6))
            resident = cluster.resident()
            during, (seconds, own, peaks, _) = load.mean_rate(lambda: cluster.command("backup", "--to", file))
            print(f"backup: {seconds:.1f} s, command {own:.0f} MiB, nodes +"
                  f"{max(peak - base for peak, base in zip(peaks, resident)):.0f} MiB, "
                  f"writes {during:.0f}/s of {before:.0f}/s = {during / before:.2f}", flush=True)
    finally:
        load.process.kill()
        load.process.wait()


def measure_restore(options, partitions, file, keys, source_mib):
    """Returns the CPU seconds."""
    with BackedUpCluster(options, partitions) as cluster:
        cluster.start("abc")
        cluster.wait_until_ready()
        seconds, own, peaks, cpu = cluster.command("restore", "--from", file)
        assert cluster.ask("DBSIZE") == str(keys)
        print(f"restore into {partitions} partitions: {seconds:.1f} s, {cpu:.1f} s of CPU time, command {own:.0f} MiB, nodes at most "
              f"{max(peaks):.0f} MiB, which is {max(peaks) - source_mib:+.0f} MiB compared with a node of the source", flush=True)
        return cpu


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin")
    parser.add_argument("--replication", default="leader-follower")
    parser.add_argument("--state", default="memory")
    parser.add_argument("--value-bytes", type=int, default=1024)
    parser.add_argument("--mib", type=int, default=1024)
    parser.add_argument("--partitions", type=int, default=1)
    parser.add_argument("--factor", type=int, default=4)
    parser.add_argument("--restore-only", action="store_true")
    options = parser.parse_args()
    keys = options.mib * 2**20 // options.value_bytes
    with tempfile.TemporaryDirectory() as target:
        file = f"{target}/kv.backup"
        with BackedUpCluster(options, options.partitions) as cluster:
            cluster.start("abc")
            cluster.wait_until_ready()
            cluster.fill(keys, b"v" * options.value_bytes)
            if not options.restore_only:
                measure_backups_under_load(cluster, file, keys, options.value_bytes)
            source_mib = min(cluster.resident())
            seconds, *_ = cluster.command("backup", "--freeze", "--to", file)
            print(f"backup --freeze: {seconds:.1f} s", flush=True)
        same, more = (measure_restore(options, options.partitions * factor, file, keys, source_mib) for factor in (1, options.factor))
        print(f"CPU time of a restore into {options.factor} times the partitions, relative to the same count: {more / same:.2f}")


main()
