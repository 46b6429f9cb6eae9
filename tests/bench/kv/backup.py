#!/usr/bin/env python3
"""Measures backup and restore of 1 GiB with three kv nodes: time, extra memory, and write rate.

usage: backup.py BIN_DIRECTORY [--replication PATTERN] [--value-bytes N] [--mib N] [--state ENGINE]
"""
import argparse
import os
import socket
import statistics
import subprocess
import tempfile
import threading
import time
import urllib.request


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


def resident_mib(pid):
    with open(f"/proc/{pid}/statm") as statm:
        return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20


class Cluster:
    def __init__(self, options, directory):
        self.kv = f"{options.bin}/kv"
        self.config = f"{directory}/kv.toml"
        self.ports = {name: free_ports(3) for name in "abc"}
        text = f'[cluster]\nname = "bench"\nprofile = "lan"\n[service.kv]\nreplication = "{options.replication}"\n'
        text += f'acknowledge = "quorum"\nstate = "{options.state}"\n'
        for name, (link, admin, redis) in self.ports.items():
            text += f'[[node]]\nname = "{name}"\naddress = "127.0.0.1:{link}"\nadmin = "127.0.0.1:{admin}"\n'
            text += f'redis = "127.0.0.1:{redis}"\ndata = "{directory}/{name}"\n'
        with open(self.config, "w") as file:
            file.write(text)
        self.redis = str(self.ports["a"][2])

    def __enter__(self):
        self.nodes = [subprocess.Popen([self.kv, "run", "--config", self.config, "--node", name],
                                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for name in self.ports]
        for _, admin, _ in self.ports.values():
            while not self.is_ready(admin):
                time.sleep(0.1)
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()
            node.wait()

    @staticmethod
    def is_ready(port):
        try:
            return urllib.request.urlopen(f"http://127.0.0.1:{port}/readyz").status == 200
        except OSError:
            return False

    def command(self, *words):
        """Returns the seconds, the command's peak memory, and each node's peak memory, in MiB."""
        started = time.monotonic()
        process = subprocess.Popen([self.kv, *words, "--config", self.config], stderr=subprocess.PIPE)
        peaks = [0] * len(self.nodes)
        while True:
            peaks = [max(peak, resident_mib(node.pid)) for peak, node in zip(peaks, self.nodes)]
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
    with tempfile.TemporaryDirectory() as source, tempfile.TemporaryDirectory() as target:
        file = f"{target}/kv.backup"
        with Cluster(options, source) as cluster:
            cluster.fill(keys, b"v" * options.value_bytes)
            load = Load(cluster, keys, options.value_bytes)
            try:
                time.sleep(3)
                for _ in range(3):
                    before, _ = load.mean_rate(lambda: time.sleep(6))
                    resident = [resident_mib(node.pid) for node in cluster.nodes]
                    during, (seconds, own, peaks) = load.mean_rate(lambda: cluster.command("backup", "--to", file))
                    print(f"backup: {seconds:.1f} s, command {own:.0f} MiB, nodes +"
                          f"{max(peak - base for peak, base in zip(peaks, resident)):.0f} MiB, "
                          f"writes {during:.0f}/s of {before:.0f}/s = {during / before:.2f}", flush=True)
            finally:
                load.process.kill()
                load.process.wait()
        with Cluster(options, target) as cluster:
            seconds, own, peaks = cluster.command("restore", "--from", file)
            assert cluster.ask("DBSIZE") == str(keys)
            print(f"restore: {seconds:.1f} s, command {own:.0f} MiB, nodes at most {max(peaks):.0f} MiB, "
                  f"which is {max(peaks) - min(resident):+.0f} MiB compared with a node of the source")


main()
