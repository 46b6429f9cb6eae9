#!/usr/bin/env python3
"""Measures backup and restore of 1 GiB with three kv nodes: time, extra memory, and write rate.

usage: backup.py BIN_DIRECTORY [--replication PATTERN] [--value-bytes N] [--mib N] [--state ENGINE]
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
    def __init__(self, options):
        super().__init__(f"{options.bin}/kv", f'profile = "lan"\n[service.kv]\nreplication = "{options.replication}"\n'
                         f'acknowledge = "quorum"\nstate = "{options.state}"', redis=True)
        self.redis = str(self.redis_ports["a"])

    def resident(self):
        return [resident_mib(process.pid) for process in self.processes.values()]

    def command(self, *words):
        """Returns the seconds, the command's peak memory, and each node's peak memory, in MiB."""
        started = time.monotonic()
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
        return time.monotonic() - started, usage.ru_maxrss / 1024, peaks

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


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin")
    parser.add_argument("--replication", default="leader-follower")
    parser.add_argument("--state", default="memory")
    parser.add_argument("--value-bytes", type=int, default=1024)
    parser.add_argument("--mib", type=int, default=1024)
    options = parser.parse_args()
    keys = options.mib * 2**20 // options.value_bytes
    with tempfile.TemporaryDirectory() as target:
        file = f"{target}/kv.backup"
        with BackedUpCluster(options) as cluster:
            cluster.start("abc")
            cluster.wait_until_ready()
            cluster.fill(keys, b"v" * options.value_bytes)
            load = Load(cluster, keys, options.value_bytes)
            try:
                time.sleep(3)
                for _ in range(3):
                    before, _ = load.mean_rate(lambda: time.sleep(6))
                    resident = cluster.resident()
                    during, (seconds, own, peaks) = load.mean_rate(lambda: cluster.command("backup", "--to", file))
                    print(f"backup: {seconds:.1f} s, command {own:.0f} MiB, nodes +"
                          f"{max(peak - base for peak, base in zip(peaks, resident)):.0f} MiB, "
                          f"writes {during:.0f}/s of {before:.0f}/s = {during / before:.2f}", flush=True)
            finally:
                load.process.kill()
                load.process.wait()
        with BackedUpCluster(options) as cluster:
            cluster.start("abc")
            cluster.wait_until_ready()
            seconds, own, peaks = cluster.command("restore", "--from", file)
            assert cluster.ask("DBSIZE") == str(keys)
            print(f"restore: {seconds:.1f} s, command {own:.0f} MiB, nodes at most {max(peaks):.0f} MiB, "
                  f"which is {max(peaks) - min(resident):+.0f} MiB compared with a node of the source")


main()
