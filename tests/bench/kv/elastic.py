#!/usr/bin/env python3
"""Measures the elastic cluster with real kv processes. All three parts take about three minutes.

usage: elastic.py BIN_DIRECTORY [resize] [share] [idle] [--patterns P,...] [--load SHARE] [--idle-nodes N]

resize: 3 to 6 to 3 nodes at half load. The original nodes leave. Reports lost writes, failed requests and p99.
share:  each node's records and traffic to other nodes with replicas = 3, at 6 nodes relative to 3.
idle:   the CPU time of an idle node among 45.
The exit code is 1 if a target is missed.
"""
import argparse
import collections
import json
import os
import pathlib
import selectors
import socket
import statistics
import subprocess
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster, wait_for

PARTITIONS = 12
VALUE = b"v" * 128
POLL_S = 0.25
CONNECTIONS = 24


class ElasticCluster(Cluster):
    """The configuration file lists the `founders`."""

    def __init__(self, program, pattern, founders, joiners=(), partitions=PARTITIONS):
        settings = f'profile = "lan"\n[service.kv]\nreplication = "{pattern}"\nacknowledge = "quorum"\npartitions = {partitions}\n'
        super().__init__(program, settings + ("" if pattern == "leader-leader" else "replicas = 3"), founders, redis=True,
                         joiners=joiners)

    def nodes_command(self, *words):
        """Repeats the command after a failure, which is safe, because a saturated node may not reply in time."""
        command = [self.program, "nodes", *words, "--admin", f"127.0.0.1:{self.ports[max(self.processes)]}"]
        wait_for(" ".join(words), lambda: subprocess.run(command, stdout=subprocess.DEVNULL, timeout=PATIENCE_S).returncode == 0,
                 interval_s=POLL_S)

    def wait_until_balanced(self):
        def is_balanced():
            listed = json.loads(self.get(max(self.processes), "/api/v1/nodes"))
            counts = [each["replicas"] for each in listed["nodes"]]
            return not listed["moves"] and len(counts) == len(self.processes) and max(counts) - min(counts) <= (
                0 if sum(counts) % len(counts) == 0 else 1)

        self.wait_until("the moves", is_balanced, interval_s=POLL_S)

    def sent_bytes(self, node):
        lines = self.get(node, "/metrics").splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith("understudy_link_sent_bytes_total"))

    def records(self, node):
        return json.loads(self.get(node, "/api/v1/status"))["services"][0]["records"]


def encode(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Load(threading.Thread):
    """Writes the keys PREFIX0, PREFIX1, ... through `nodes`. With `rate`, requests start on schedule however slow the
    replies are, and a latency counts from the scheduled time. Without, each connection has one request in flight."""

    def __init__(self, cluster, nodes, prefix, rate=None, count=float("inf")):
        super().__init__(daemon=True)
        self.prefix, self.rate, self.count = prefix, rate, count
        self.sockets = [socket.create_connection(("127.0.0.1", cluster.redis_ports[nodes[i % len(nodes)]])) for i in range(CONNECTIONS)]
        self.pending = {each: collections.deque() for each in self.sockets}
        self.sent, self.acknowledged, self.latencies, self.errors = 0, [], [], collections.Counter()
        self.start()

    def send(self, connection, scheduled):
        key = b"%s%d" % (self.prefix, self.sent)
        self.sent += 1
        self.pending[connection].append((key, scheduled))
        connection.sendall(encode(b"SET", key, VALUE))

    def run(self):
        selector, partial, started = selectors.DefaultSelector(), collections.defaultdict(bytes), time.monotonic()
        for each in self.sockets:
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            selector.register(each, selectors.EVENT_READ)
            if not self.rate:
                self.send(each, started)
        while self.sent < self.count or any(self.pending.values()):
            while self.rate and self.sent < self.count and (due := started + self.sent / self.rate) <= time.monotonic():
                self.send(self.sockets[self.sent % CONNECTIONS], due)
            for ready, _ in selector.select(0.001):
                connection = ready.fileobj
                if not (received := connection.recv(1 << 16)):
                    raise ConnectionError("a node has closed a client's connection")
                *replies, partial[connection] = (partial[connection] + received).split(b"\r\n")
                for reply in replies:
                    self.record(reply, *self.pending[connection].popleft())
                    if not self.rate and self.sent < self.count:
                        self.send(connection, time.monotonic())

    def record(self, reply, key, scheduled):
        self.latencies.append(time.monotonic() - scheduled)
        if reply == b"+OK":
            self.acknowledged.append(key)
        else:
            self.errors[reply.decode()[:100]] += 1

    def finish(self, after_s=None):
        """Stops sending after `after_s` seconds, or else after `count` requests, and waits for the replies."""
        if after_s is not None:
            time.sleep(after_s)
            self.count = 0
        self.join(PATIENCE_S)
        self.errors["no reply"] += sum(map(len, self.pending.values()))
        for each in self.sockets:
            each.close()
        return self

    def p99_ms(self):
        return 1000 * statistics.quantiles(self.latencies, n=100)[98]


def missing_keys(cluster, node, keys):
    missing = []
    with socket.create_connection(("127.0.0.1", cluster.redis_ports[node]), PATIENCE_S) as connection:
        replies = connection.makefile("rb")
        for first in range(0, len(keys), 1000):
            batch = keys[first:first + 1000]
            connection.sendall(b"".join(encode(b"STRLEN", key) for key in batch))
            missing += [key for key in batch if replies.readline() != b":%d\r\n" % len(VALUE)]
    return missing


def measure_resize(program, pattern, share_of_maximum):
    old, new = "abc", "def"
    with ElasticCluster(program, pattern, "abc", "def") as cluster:
        cluster.start(old)
        cluster.wait_until_ready()
        full = Load(cluster, old, b"full").finish(3)
        # Every leader-leader node applies every write, so six nodes on one machine have half the capacity of three.
        rate = len(full.acknowledged) / 3 * share_of_maximum / (2 if pattern == "leader-leader" else 1)
        usual = Load(cluster, old, b"usual", rate).finish(4)

        started, growing = time.monotonic(), Load(cluster, old, b"grow", rate)
        cluster.start(new)
        cluster.wait_until_ready()
        cluster.wait_until_balanced()
        growing.finish(0)
        grown, shrinking = time.monotonic(), Load(cluster, new, b"shrink", rate)
        for node in old:
            cluster.nodes_command("remove", node, "--no-wait")
        for node in old:
            cluster.nodes_command("remove", node)
            cluster.kill(node)
        shrunk = time.monotonic()
        shrinking.finish(0.5)

        loads = [full, usual, growing, shrinking]
        keys = [key for load in loads for key in load.acknowledged]
        time.sleep(1)  # A leader-leader node reads only its own replica.
        lost, errors = len(missing_keys(cluster, new[0], keys)), sum((load.errors for load in loads), collections.Counter())
    failed = sum(errors.values())
    print(f"{pattern}: {rate:.0f} writes/s; grew in {grown - started:.1f} s, shrank in {shrunk - grown:.1f} s; "
          f"lost {lost} of {len(keys)} writes; {failed} failed requests; "
          f"p99 usual {usual.p99_ms():.1f} ms, growing {growing.p99_ms():.1f} ms, shrinking {shrinking.p99_ms():.1f} ms")
    for text, count in errors.most_common(3):
        print(f"  {count} times: {text}")
    return lost == 0 and (failed == 0 or pattern != "leader-follower")


def measure_share(program, pattern, writes=15_000):
    def per_node(cluster):
        """Writes the same keys through all nodes. Returns each node's records, and its bytes sent per write."""
        nodes = list(cluster.processes)
        before = [cluster.sent_bytes(node) for node in nodes]
        Load(cluster, nodes, b"key", count=writes).finish()
        sent = [(cluster.sent_bytes(node) - start) / writes for node, start in zip(nodes, before)]
        return [cluster.records(node) for node in nodes], sent

    with ElasticCluster(program, pattern, "abc", "def") as cluster:
        cluster.start("abc")
        cluster.wait_until_ready()
        at_three = per_node(cluster)
        cluster.start("def")
        cluster.wait_until_ready()
        cluster.wait_until_balanced()
        if pattern == "leader-follower":
            cluster.wait_until("even leaders", lambda: {PARTITIONS // 6} == {
                each["leaders"] for each in json.loads(cluster.get("a", "/api/v1/nodes"))["nodes"]}, interval_s=POLL_S)
        at_six = per_node(cluster)
    ratios = []
    for name, three, six in zip(("records", "bytes sent per write"), at_three, at_six):
        ratios.append(max(six) / max(three))
        print(f"{pattern}: {name} at 3 nodes {min(three):.0f} to {max(three):.0f}, at 6 nodes {min(six):.0f} to {max(six):.0f}; "
              f"ratio of the maxima {ratios[-1]:.2f} (target 0.6), of the means {statistics.mean(six) / statistics.mean(three):.2f}")
    return max(ratios) <= 0.6


def measure_idle(program, count, seconds=10):
    nodes = [f"n{number}" for number in range(count)]
    with ElasticCluster(program, "leader-follower", nodes, partitions=2 * count) as cluster:
        cluster.start(nodes)
        cluster.wait_until_ready()
        time.sleep(10)  # The leaders spread, and the groups quiesce.
        before = [cluster.cpu_seconds(node) for node in nodes]
        time.sleep(seconds)
        percent = [100 * (cluster.cpu_seconds(node) - start) / seconds for node, start in zip(nodes, before)]
    print(f"{count} idle nodes with {2 * count} partitions: median {statistics.median(percent):.1f} %, "
          f"maximum {max(percent):.1f} % of a core (target 5 %)")
    return max(percent) < 5


def attempt(measure, program, subject, *arguments):
    try:
        return measure(program, subject, *arguments)
    except (OSError, RuntimeError, subprocess.SubprocessError) as error:
        print(f"{measure.__name__} {subject}: {error}")
        return False


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("bin")
    parser.add_argument("parts", nargs="*", default=["resize", "share", "idle"])
    parser.add_argument("--patterns", default="leader-follower,leaderless,leader-leader")
    parser.add_argument("--load", type=float, default=0.5)
    parser.add_argument("--idle-nodes", type=int, default=45)
    options = parser.parse_args()
    if unknown := set(options.parts) - {"resize", "share", "idle"}:
        parser.error(f"unknown part {unknown.pop()}; choose resize, share or idle")
    sys.stdout.reconfigure(line_buffering=True)
    program, patterns, met = os.path.abspath(f"{options.bin}/kv"), options.patterns.split(","), []
    if "resize" in options.parts:
        met += [attempt(measure_resize, program, each, options.load) for each in patterns]
    if "share" in options.parts:
        met += [attempt(measure_share, program, each) for each in patterns if each != "leader-leader"]
    if "idle" in options.parts:
        met.append(attempt(measure_idle, program, options.idle_nodes))
    return 0 if all(met) else 1


if __name__ == "__main__":
    sys.exit(main())
