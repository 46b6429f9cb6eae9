"""What the tests of this folder share: a cluster with an operator's commands, and a Redis client.

Each test program takes the arguments KV AUCTION [TEST...]. UNDERSTUDY_PATIENCE_S shortens the wait for a failure.
"""

import contextlib
import os
import pathlib
import random
import re
import shutil
import socket
import subprocess
import sys
import time
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster, request

KV, AUCTION = sys.argv[1:3]
LIMIT_S = int(os.environ.get("UNDERSTUDY_PATIENCE_S", PATIENCE_S))
KEYS_PER_MIB = 64
SMALL_LOG = "[log]\nsegment_bytes = 1048576\nsnapshot_bytes = 8388608\nretain_bytes = 2097152\n"
TINY_LOG = "[log]\nsegment_bytes = 65536\nsnapshot_bytes = 65536\nretain_bytes = 0\n"
LEADER_LEADER, LEADERLESS, ROCKSDB = 'replication = "leader-leader"\n', 'replication = "leaderless"\n', 'state = "rocksdb"\n'
only_in_soak = unittest.skipUnless(os.environ.get("UNDERSTUDY_SOAK"), "runs only in a soak")


def with_fast_writes(pattern):
    """Returns the service's keys `pattern`, without a sync for each write if the replication allows that."""
    return pattern if LEADER_LEADER in pattern or LEADERLESS in pattern else pattern + 'durability = "interval"\n'


def main():
    unittest.main(argv=[sys.argv[0], "-v", *sys.argv[3:]])


def value_of(key):
    """Returns a value that RocksDB cannot compress."""
    return random.Random(key).randbytes((1 << 20) // KEYS_PER_MIB)


@contextlib.contextmanager
def measure(what):
    """Prints the duration of a `with` block. No test checks a duration, because it depends on the machine."""
    start = time.monotonic()
    yield
    print(f"measure: {what} after {time.monotonic() - start:.1f} s", flush=True)


def enter_private_namespaces():
    unshare = ["unshare", "--mount", "--net"]
    if "UNDERSTUDY_UNSHARED" not in os.environ:
        if not shutil.which("ip") or subprocess.call([*unshare, "true"]) != 0:
            print("skipped: needs root and iproute2")
            sys.exit(77)
        os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], {**os.environ, "UNDERSTUDY_UNSHARED": "1"})
    subprocess.check_call("ip link set lo up".split())


def mount_disks(cluster, nodes, mebibytes):
    for node in nodes:
        (path := cluster.directory / node).mkdir(exist_ok=True)
        subprocess.check_call(["mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "tmpfs", path])
        cluster.cleanups.callback(subprocess.call, ["umount", "--lazy", path])


def fill_disk(cluster, node):
    """Takes every free block, as another program might."""
    with contextlib.suppress(OSError), open(cluster.directory / node / "filler", "ab", buffering=0) as filler:
        while True:
            filler.write(bytes(1 << 20))


class OperatedCluster(Cluster):
    """A cluster with the profile `lan`. `settings` continues the table of the program's service."""

    def __init__(self, settings, nodes="abc", program=KV, partitions=6, **options):
        replicas = "" if LEADER_LEADER in settings or len(nodes) < 3 else "replicas = 3\n"
        table = f'[service.{"kv" if program == KV else "house"}]\npartitions = {partitions}\n{replicas}'
        super().__init__(program, f'profile = "lan"\n{table}{settings}', nodes, redis=program == KV, **options)
        self.cleanups, self.connections = contextlib.ExitStack(), {}

    def __exit__(self, error, *details):
        with self.cleanups:
            try:
                if error:
                    print(self.command("status", code=None), self.command("nodes list", code=None))
            finally:
                self.kill_all()
        super().__exit__(error, *details)

    def skip_if_sanitized(self):
        """Skips a test with a low memory limit."""
        if re.search(rb"__[at]san_init", self.program.read_bytes()):
            raise unittest.SkipTest("a sanitizer needs more memory")

    def kill(self, node):
        self.connections.pop(node, None)
        super().kill(node)

    def wait_until(self, what, condition):
        return super().wait_until(what, condition, limit_s=LIMIT_S, interval_s=0.1)

    def command(self, words, code=0, stdin=b""):
        """Runs a command, checks its exit code unless `code` is None, and returns all its output."""
        ran = subprocess.run([self.program, *words.split(), "--config", self.config], cwd=self.directory, input=stdin,
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=LIMIT_S)
        assert code in (None, ran.returncode), f"`{words}` exited with {ran.returncode}: {ran.stdout.decode()}"
        return ran.stdout.decode()

    def node_list(self, node="a"):
        status, listed = request(self.ports[node], "GET", "/api/v1/nodes")
        if status != 200:
            raise ConnectionError(f"{node} does not list the nodes")
        return listed

    def replica_counts(self):
        return {each["name"]: each["replicas"] for each in self.node_list()["nodes"]}

    def wait_until_settled(self):
        """Waits until all running nodes are ready and have replicas, and no replica moves."""
        self.wait_until_ready()
        self.wait_until("the end of the moves", lambda: all(map(self.replica_counts().get, self.processes))
                        and (listed := self.node_list())["controller"] and not listed["moves"] and not listed["pause_reason"])

    def wait_for_finding(self, level, text, node="a"):
        """Returns the first finding with `level` whose reason contains `text`."""
        return self.wait_until(f"the finding `{level}: {text}`", lambda: [
            each for each in (self.overview(node) or {}).get("findings", ()) if each["level"] == level and text in each["reason"]])[0]

    def redis(self, *words, node="a"):
        """Returns a bulk reply as bytes, and any other reply as its line, such as "+OK". Repeats a request that times out."""
        if node not in self.connections:
            with socket.create_connection(("127.0.0.1", self.redis_ports[node]), LIMIT_S) as connection:
                self.connections[node] = self.cleanups.enter_context(connection.makefile("rwb"))
        stream, words = self.connections[node], [each if isinstance(each, bytes) else str(each).encode() for each in words]

        def attempt():
            stream.write(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(each), each) for each in words))
            stream.flush()
            line = stream.readline().decode().strip()
            if line.startswith("$") and line != "$-1":
                return stream.read(int(line[1:]) + 2)[:-2]
            return print(line) if line.startswith(("-UNKNOWN", "-TRYAGAIN", "-CLUSTERDOWN")) else line

        return self.wait_until(f"the outcome of {words[:2]}", attempt)

    def write(self, keys):
        """Writes `keys`, and repeats the writes that are refused."""
        for key in keys:
            self.wait_until(f"the write of key {key}", lambda: self.redis("SET", key, value_of(key)) == "+OK")

    def fill(self, error):
        """Writes the keys 0, 1, ... until one is refused with `error` for two seconds, and returns the written keys.
        A shorter refusal may end with a compaction."""
        key, refusals = 0, 0
        while refusals < 20:
            reply = self.redis("SET", key, value_of(key))
            assert reply.startswith(("+OK", error)), reply
            key, refusals = (key + 1, 0) if reply == "+OK" else (key, refusals + 1)
            time.sleep(0.1 if refusals else 0)
        return range(key)

    def check_values(self, keys, node="a"):
        for key in keys:
            self.wait_until(f"the value of key {key} on {node}", lambda: self.redis("GET", key, node=node) == value_of(key))

    def call(self, node, path, body=None, caller=None):
        """Reads an entity of the auction house, or sends `body` exactly once."""
        method, headers = ("GET", {}) if body is None else ("POST", {"Idempotency-Key": path})
        if caller:
            headers |= {"Understudy-Caller": caller, "Understudy-Groups": "cashiers"}
        return self.wait_until(f"the reply to {path}", lambda: (reply := request(
            self.ports[node], method, "/api/v1/services/house/" + path, body, headers))[0] in range(200, 500) and reply)[1]
