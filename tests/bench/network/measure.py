#!/usr/bin/env python3
"""Measures three kv processes on long and lossy links, and with slow disks.

  slow-leader  The leader's syncs take 500 ms. When are nine of ten writes below 100 ms again?
  faults       One machine, one disk or the connections fail. How long do writes pause?
  etcd         The same for three members of etcd with its default settings, and the faults that apply to it.
  catch-up     A replica catches up while clients write, compared with one TCP stream and with 1 ms.
  stability    Overload, and then 1 % loss on all links. How often does a leader change?
  memory       Disks hang or crawl under large writes. Does each node stay below memory_max?
  idle         The traffic of 63 partitions without clients, including the TCP and IP headers.

Each node has a network namespace, and delay.c routes between the namespaces. Requires root, cc, ip
and ss. The data is stored under TMPDIR. Exits with 1 if a target is missed.
"""

import argparse
import base64
import concurrent.futures
import contextlib
import ctypes
import http.client
import itertools
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "support"))
from cluster import Cluster, wait_for

NUMBERS = {"a": 1, "b": 2, "c": 3}
PORTS = {"address": 7000, "admin": 7001, "redis": 7002}
PATTERNS = ["leader-follower", "leader-leader", "leaderless"]
ROUND_TRIP_MS = {"lan": 1, "wan": 80}
REQUEST_TIMEOUT_S = {"lan": 5, "wan": 15}
now = time.monotonic


def host(node):
    return f"10.77.0.{NUMBERS[node]}"


class Network:
    """The namespaces and their router, which live until `stack` closes."""

    def __init__(self, stack):
        self.tools = stack.enter_context(tempfile.TemporaryDirectory())
        subprocess.run(["cc", "-O2", "-o", f"{self.tools}/delay", HERE / "delay.c"], check=True)
        subprocess.run(["cc", "-shared", "-fPIC", "-o", f"{self.tools}/slow_syncs.so", HERE / "slow_syncs.c"], check=True)
        self.names = {node: f"understudy-{os.getpid()}-{node}" for node in NUMBERS}
        for name in self.names.values():
            subprocess.run(["ip", "netns", "add", name], check=True)
            stack.callback(subprocess.run, ["ip", "netns", "delete", name])
        self.router = stack.enter_context(subprocess.Popen(
            ["nice", "-n", "-15", f"{self.tools}/delay", *(f"/run/netns/{name}" for name in self.names.values())],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.router.stdout.readline()
        for node in NUMBERS:
            for command in ("link set lo up", "link set e0 up txqueuelen 10000", f"addr add {host(node)}/24 dev e0"):
                self.run(node, "ip", *command.split())

    def wrapper(self, node):
        return ["ip", "netns", "exec", self.names[node]]

    def run(self, node, *command):
        ended = subprocess.run([*self.wrapper(node), *command], capture_output=True, text=True)
        if ended.returncode != 0:
            raise RuntimeError(f"{command[0]} failed: {ended.stderr}")
        return ended.stdout

    def shape(self, round_trip_ms, loss_percent=0, links=None):
        """Sets the directed `links`, which are pairs of nodes, or all links."""
        for source, target in links or itertools.permutations(NUMBERS, 2):
            print(NUMBERS[source], NUMBERS[target], round_trip_ms / 2, loss_percent, options.mbit, 0, file=self.router.stdin, flush=True)

    def socket(self, node):
        """Returns a TCP socket on the machine of `node`. Only a temporary thread enters the namespace."""

        def create():
            with open(f"/run/netns/{self.names[node]}") as namespace:
                if ctypes.CDLL(None).setns(namespace.fileno(), 0) != 0:
                    raise RuntimeError("setns failed")
            return socket.socket()

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            return pool.submit(create).result()

    def connect(self, node, port):
        """Returns a stream to a port of `node`, from the node's own machine."""
        with self.socket(node) as connection:
            connection.settimeout(60)
            connection.connect((host(node), PORTS[port]))
            return connection.makefile("rwb")

    def sent_bytes(self):
        return sum(json.loads(self.run(node, "ip", "-j", "-s", "link", "show", "e0"))[0]["stats64"]["tx"]["bytes"] for node in NUMBERS)

    def stream_seconds(self, mib):
        """Returns the time that one TCP stream needs for `mib` MiB."""
        with self.socket("c") as listener, self.socket("a") as sender:
            listener.bind((host("c"), 0))
            listener.listen()
            started = now()
            sender.connect(listener.getsockname())
            threading.Thread(target=sender.sendall, args=(bytes(mib << 20),), daemon=True).start()
            with listener.accept()[0] as receiver:
                for _ in range(mib):
                    receiver.recv(1 << 20, socket.MSG_WAITALL)
            return now() - started


class Machines(Cluster):
    def _locations(self, node):
        return [*((key, f"{host(node)}:{port}") for key, port in PORTS.items()), ("data", node)]

    def boot(self, node):
        self.start(node, wrapper=[*network.wrapper(node), "env", f"LD_PRELOAD={network.tools}/slow_syncs.so", f"SLOW_SYNCS={node}.delay"])

    def delay_syncs(self, node, ms):
        with open(self.directory / f"{node}.delay", "w") as control:
            control.truncate(ms)

    def get(self, node, path):
        with network.connect(node, "admin") as stream:
            if b" 200 " not in (status := ask(stream, f"GET {path} HTTP/1.1\r\nHost: {host(node)}\r\nConnection: close\r\n")):
                raise OSError(status)
            return stream.read().decode()

    def metric(self, name, nodes=NUMBERS):
        pattern = rf'^understudy_{name}{{.*service="kv".*}} (\S+)'
        return sum(float(value) for node in nodes for value in re.findall(pattern, self.get(node, "/metrics"), re.M))

    def records(self, node):
        return max(map(int, re.findall(r'"records": ?"?(\d+)', self.get(node, "/api/v1/status"))), default=0)

    def roles(self):
        """Returns the leader of the only partition, and a follower."""
        leader = self.wait_until("a leader", lambda: [node for node in NUMBERS if self.metric("leader_partitions", node)])[0]
        return leader, next(node for node in NUMBERS if node != leader)


@contextlib.contextmanager
def running(profile, pattern="leader-follower", partitions=1, tables="", node_settings=None):
    network.shape(round_trip_ms(profile))
    settings = (f'profile = "{profile}"\ninsecure = true\nauto_init = true\n[service.kv]\nreplication = "{pattern}"\npartitions = {partitions}\n'
                f"{tables}\n[timing]\n" + "\n".join(options.timing))
    with Machines(f"{options.bin}/kv", settings, node_settings=node_settings) as cluster:
        for node in NUMBERS:
            cluster.boot(node)
        cluster.wait_until_ready()
        time.sleep(options.settle)
        yield cluster


def round_trip_ms(profile):
    return options.round_trip or ROUND_TRIP_MS[profile]


def ask(stream, line):
    stream.write(f"{line}\r\n".encode())
    stream.flush()
    return stream.readline()


def writing(node):
    """Runs clients that add keys at `node`. See repeating()."""

    @contextlib.contextmanager
    def connect():
        with network.connect(node, "redis") as stream:
            yield lambda key: ask(stream, f"SET {key} {'v' * 1024}") == b"+OK\r\n"

    return repeating(connect)


@contextlib.contextmanager
def repeating(connect):
    """Runs clients that write again and again. `connect` returns a context, whose value writes a key and returns true on success.
    Yields a growing list of (end, seconds), where a failed write takes forever."""
    writes, stopped = [], threading.Event()

    def client(number):
        with contextlib.suppress(OSError), connect() as write:
            while not stopped.wait(0.01):
                started = now()
                is_done = write(f"{number}:{started}")
                writes.append((now(), now() - started if is_done else float("inf")))

    for number in range(options.clients):
        threading.Thread(target=client, args=(number,), daemon=True).start()
    try:
        wait_for("the first write", lambda: writes)
        yield writes
    finally:
        stopped.set()


def ninth_decile(writes, start, end):
    times = sorted(seconds for at, seconds in writes if start <= at < end)
    return times[len(times) * 9 // 10] if times else float("inf")


def fill(keys, value_bytes):
    """Writes the keys at node a, and repeats each batch until none of its writes is rejected."""
    with network.connect("a", "redis") as stream:
        for first in range(0, keys, 128):
            batch = [f"SET key{i} {'v' * value_bytes}" for i in range(first, min(first + 128, keys))]
            wait_for("writes", lambda: {ask(stream, "\r\n".join(batch)), *(stream.readline() for _ in batch[1:])} == {b"+OK\r\n"})


# Each measure yields (description, value, largest value that meets the target or None).


def slow_leader():
    seconds = options.seconds or 40
    with running("lan") as cluster:
        leader, follower = cluster.roles()
        with writing(follower) as writes:
            cluster.delay_syncs(leader, 500)
            started = now()
            time.sleep(seconds)
    last = max((i + 1 for i in range(seconds) if ninth_decile(writes, started + i, started + i + 1) >= 0.1), default=0)
    yield "seconds until writes stay fast", last if last < seconds else float("inf"), 30


def cut(links):
    network.shape(0, 100, links)


FAULTS = {
    "kill": lambda cluster, leader, _: cluster.kill(leader),
    "freeze": lambda cluster, leader, _: cluster.processes[leader].send_signal(signal.SIGSTOP),
    "disk": lambda cluster, leader, _: cluster.delay_syncs(leader, 10**8),
    "client-disk": lambda cluster, _, follower: cluster.delay_syncs(follower, 10**8),
    "silent": lambda _, leader, __: cut([link for link in itertools.permutations(NUMBERS, 2) if leader in link]),
    "deaf": lambda _, leader, __: cut([(node, leader) for node in NUMBERS]),
    "link": lambda _, leader, follower: cut([(leader, follower), (follower, leader)]),
    "reset": lambda _, leader, __: network.run(leader, "ss", "-K", "-t"),
}


def longest_pause(inject, writes, seconds):
    """Returns the longest interval without a successful write after `inject`, which is infinite unless the writes resume."""
    inject()
    started = now()
    time.sleep(seconds)
    times = sorted([started, *(at for at, took in writes if at > started and took < float("inf")), now()])
    pauses = [end - start for start, end in zip(times, times[1:])]
    return max(pauses) if pauses[-1] < 1 else float("inf")


def faults():
    for profile, pattern, fault in itertools.product(options.profiles or ROUND_TRIP_MS, options.patterns or PATTERNS[:1], options.faults):
        with running(profile, pattern) as cluster:
            leader, follower = cluster.roles() if pattern == "leader-follower" else "ab"
            with writing(follower) as writes:
                pause = longest_pause(lambda: FAULTS[fault](cluster, leader, follower), writes,
                                      options.seconds or 1.5 * REQUEST_TIMEOUT_S[profile])
        yield f"{profile}, {pattern}, {fault}: longest pause in s", pause, 1.1 * REQUEST_TIMEOUT_S[profile]


def call_etcd(node, path, body):
    """Returns the JSON of a successful response, or None. Gives up after 100 ms, because a member that has forwarded a write to a
    dead leader waits for 7 s, however soon a new leader is elected."""
    connection = http.client.HTTPConnection(host(node))
    with contextlib.suppress(OSError, http.client.HTTPException), network.socket(node) as connection.sock:
        connection.sock.settimeout(0.1)
        connection.sock.connect((host(node), PORTS["admin"]))
        connection.request("POST", path, json.dumps(body))
        response = connection.getresponse()
        return json.load(response) if response.status == 200 else None


def etcd():
    url = lambda node, port: f"http://{host(node)}:{PORTS[port]}"
    is_leader = lambda node: (status := call_etcd(node, "/v3/maintenance/status", {})) and status.get("leader") == status["header"]["member_id"]
    put = {"key": base64.b64encode(b"key").decode(), "value": base64.b64encode(bytes(1024)).decode()}
    for fault in (each for each in options.faults if each in ("kill", "freeze", "silent")):
        network.shape(round_trip_ms("lan"))
        with Machines("etcd", "") as cluster:
            for node in NUMBERS:
                cluster.processes[node] = subprocess.Popen(
                    [*network.wrapper(node), "etcd", "--name", node, "--listen-peer-urls", url(node, "address"),
                     "--initial-advertise-peer-urls", url(node, "address"), "--listen-client-urls", url(node, "admin"),
                     "--advertise-client-urls", url(node, "admin"), "--initial-cluster",
                     ",".join(f"{each}={url(each, 'address')}" for each in NUMBERS)], cwd=cluster.directory, stderr=subprocess.DEVNULL)
            leader = cluster.wait_until("a leader", lambda: list(filter(is_leader, NUMBERS)))[0]
            follower = next(node for node in NUMBERS if node != leader)
            time.sleep(options.settle)
            with repeating(lambda: contextlib.nullcontext(lambda _: call_etcd(follower, "/v3/kv/put", put))) as writes:
                pause = longest_pause(lambda: FAULTS[fault](cluster, leader, follower), writes, options.seconds or 7.5)
        yield f"{fault}: longest pause in s", pause, None


def catch_up_once(pattern, round_trip):
    """Returns the seconds until node c lags by at most a second, and the ninth decile of the writes meanwhile."""
    size = options.mib << 20
    retained = 8 * size if options.from_log else size // 8
    with running("wan", pattern, tables=f"[log]\nsnapshot_bytes = {size // 4}\nretain_bytes = {retained}\nsegment_bytes = {size // 16}") as cluster:
        cluster.kill("c")
        network.shape(1)
        fill(size // 4096, 4096)
        network.shape(round_trip)
        time.sleep(options.settle)
        with writing("a") as writes:
            started, counts = now(), [(0, cluster.records("a"))]

            def has_caught_up():
                counts.append((now(), cluster.records("a")))
                return cluster.records("c") >= max(count for at, count in counts if at < now() - 1) and cluster.get("c", "/readyz")

            cluster.boot("c")
            cluster.wait_until("node c to catch up", has_caught_up, limit_s=600, interval_s=0.1)
            if ("a snapshot" in cluster.output("c")) == options.from_log:
                print("note: node c caught up", "by a snapshot" if options.from_log else "from the log")
            return now() - started, ninth_decile(writes, started, now())


def catch_up():
    far = round_trip_ms("wan")
    network.shape(far)
    yield f"{options.mib} MiB over one TCP stream in s", (stream := network.stream_seconds(options.mib)), None
    for pattern in options.patterns or PATTERNS:
        yield f"{pattern} at 1 ms in s", (near := catch_up_once(pattern, 1)[0]), None
        seconds, write_seconds = catch_up_once(pattern, far)
        yield f"{pattern} at {far} ms in s", seconds, 1.5 * max(stream, near)
        yield f"{pattern}: nine of ten writes meanwhile in ms", 1000 * write_seconds, None


def overload(_, seconds):
    """Keeps 32,000 writes in flight."""
    deadline = now() + seconds

    def flood(number):
        batch = "\r\n".join(f"SET {number}:{i} {'v' * 256}" for i in range(1000))
        while now() < deadline:
            with contextlib.suppress(OSError), network.connect("abc"[number % 3], "redis") as stream:
                while now() < deadline and ask(stream, batch):
                    for _ in range(999):
                        stream.readline()

    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        list(pool.map(flood, range(32)))


def loss(profile, seconds):
    network.shape(round_trip_ms(profile), 1)
    with writing("b"):
        time.sleep(seconds)


STRESSES = {"overload": overload, "loss": loss}


def stability():
    for profile, stress in itertools.product(options.profiles or ["lan"], options.stresses):
        with running(profile, partitions=12) as cluster:
            cluster.wait_until("even leaders", lambda: all(cluster.metric("leader_partitions", node) == 4 for node in NUMBERS), interval_s=1)
            before = cluster.metric("elections_won_total")
            STRESSES[stress](profile, options.seconds or 300)
            yield f"{profile}, {stress}: changes of leader", cluster.metric("elections_won_total") - before, 0


def memory():
    """Each short command rewrites a value of 70 kB, so only the logs hold the bytes."""
    limits = dict.fromkeys(NUMBERS, 'memory_max = "128MiB"')
    batch = [f"SETRANGE key{i % 200} 70000 x" for i in range(1000)]
    for pattern, (partitions, nodes, ms) in itertools.product(options.patterns or PATTERNS, [(64, "c", 10**8), (1, "abc", 3000)]):
        tables = "" if pattern == "leader-follower" else "[kv]\nallow_two_winners = true"
        with running("lan", pattern, partitions, tables, limits) as cluster, network.connect("a", "redis") as stream:
            for node in nodes:
                cluster.delay_syncs(node, ms)
            deadline = now() + (options.seconds or 20)
            while now() < deadline and ask(stream, "\r\n".join(batch)):
                for _ in batch[1:]:
                    stream.readline()
            statuses = "".join(pathlib.Path(f"/proc/{each.pid}/status").read_text() for each in cluster.processes.values())
        yield (f"{pattern}, {partitions} partitions, slow disks on {nodes}: peak MiB",
               max(map(int, re.findall(r"VmHWM:\s*(\d+)", statuses))) / 1024, 128)


def idle():
    for profile, pattern in itertools.product(options.profiles or ["lan"], options.patterns or ["leaderless"]):
        with running(profile, pattern, partitions=63):
            fill(256, 16)
            time.sleep(4 * options.settle)
            before, started = network.sent_bytes(), now()
            time.sleep(options.seconds or 20)
            yield f"{profile}, {pattern}: kB/s of all nodes", (network.sent_bytes() - before) / (now() - started) / 1000, 200


MEASURES = {"slow-leader": slow_leader, "faults": faults, "etcd": etcd, "catch-up": catch_up, "stability": stability, "memory": memory, "idle": idle}

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("bin", help="the directory of kv")
parser.add_argument("measures", nargs="+", choices=[*MEASURES, "all"])
parser.add_argument("--seconds", type=int, help="the length of each observation")
parser.add_argument("--settle", type=float, default=3, help="the seconds between a start and an observation")
parser.add_argument("--mib", type=int, default=200, help="catch-up: the size of the data")
parser.add_argument("--from-log", action="store_true", help="catch-up: retain the log, so that no snapshot is sent")
parser.add_argument("--clients", type=int, default=4, help="each writes 1 KiB at most 100 times per second")
parser.add_argument("--round-trip", type=int, help="in ms; the default is 1 with lan and 80 with wan")
parser.add_argument("--mbit", type=int, default=0, help="the bandwidth of each link")
parser.add_argument("--profiles", nargs="+", choices=ROUND_TRIP_MS, help="for faults, stability and idle")
parser.add_argument("--patterns", nargs="+", choices=PATTERNS, help="for faults, catch-up, memory and idle")
parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
parser.add_argument("--stresses", nargs="+", choices=STRESSES, default=STRESSES)
parser.add_argument("--timing", nargs="+", default=[], metavar="KEY=VALUE", help="lines of the table [timing]")
options = parser.parse_args()
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
has_missed = False
with contextlib.ExitStack() as resources:
    network = Network(resources)
    for measure in MEASURES if "all" in options.measures else options.measures:
        for description, result, bound in MEASURES[measure]():
            verdict = "" if bound is None else f" (target {bound:.1f}: {'met' if result <= bound else 'MISSED'})"
            has_missed |= bound is not None and result > bound
            print(f"{measure}: {description}: {result:.2f}{verdict}", flush=True)
sys.exit(has_missed)
