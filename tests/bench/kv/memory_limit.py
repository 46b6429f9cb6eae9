#!/usr/bin/env python3
"""Checks that no node of a kv cluster exceeds its memory limit, and prints the peak resident sizes.

Usage: tests/bench/kv/memory_limit.py BUILD_DIRECTORY [--replication PATTERN]... [options]

For each replication pattern, three processes go through these phases:
  fill      Clients write new keys to all nodes, and keep writing after the first OOM errors.
  refill    Every second key is deleted, which leaves no page empty. New keys must fit again.
  catch-up  Node c is suspended while the keys are overwritten, and then needs a snapshot.
  restart   All nodes are killed and restarted at the limit. The refill is then repeated.

Exits with 1 if a peak (VmHWM) exceeds the limit or a phase fails.
"""
import argparse, concurrent.futures, itertools, json, pathlib, re, signal, socket, sys, time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster

NODES = "abc"
PATTERNS = ["leader-follower", "leader-leader", "leaderless"]
PIPELINE_BYTES = 256 << 10


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.replies = self.socket.makefile("rb")

    def run(self, commands):
        """Sends the commands as one pipeline, and returns the first line of each reply."""
        self.socket.sendall(b"".join(
            b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
            for words in commands))
        return [self.replies.readline() for _ in commands]


class LimitedCluster(Cluster):
    def __init__(self, options, pattern):
        limits = {"a": options.limit_mib, "b": options.limit_mib, "c": options.limit_c_mib}
        super().__init__(f"{options.build}/bin/kv",
                         f'profile = "lan"\n[service.kv]\nfailover = "active-active"\nreplication = "{pattern}"\n'
                         f'partitions = {options.partitions}\n[log]\nsegment_bytes = {8 << 20}\n'
                         f'snapshot_bytes = {32 << 20}\nretain_bytes = 0', redis=True,
                         node_settings={node: f'memory_max = "{limit}MiB"' for node, limit in limits.items()})
        self.options, self.keys, self.numbers = options, [], itertools.count()
        self.value = b"v" * options.value_bytes
        self.pipeline = max(1, min(500, PIPELINE_BYTES // options.value_bytes))
        self.exceeded = False

    def client(self, node):
        return Client(self.redis_ports[node])

    def snapshot_count(self, node):
        return self.output(node).count("a snapshot of")

    def report(self, phase):
        peaks = []
        for node, process in self.processes.items():
            with open(f"/proc/{process.pid}/status") as status:
                peak = int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) << 10
            self.exceeded |= peak > json.loads(self.get(node, "/api/v1/status"))["memory"]["limit"]
            peaks.append(f"{node} {peak >> 20}")
        print(f"  {phase:9} {len(self.keys) * len(self.value) >> 20:4} MiB of values, "
              f"peak MiB: {', '.join(peaks)}", flush=True)

    def write_until_full(self, node):
        """Writes new keys until all writes have been rejected for two seconds."""
        client, last_success = self.client(node), time.monotonic()
        while True:
            keys = [b"key:%012d" % next(self.numbers) for _ in range(self.pipeline)]
            replies = client.run([[b"SET", key, self.value] for key in keys])
            self.keys.extend([key for key, reply in zip(keys, replies) if reply == b"+OK\r\n"])
            if not all(reply.startswith(b"-OOM") for reply in replies):
                last_success = time.monotonic()
            elif time.monotonic() - last_success > 2:
                return

    def fill(self):
        with concurrent.futures.ThreadPoolExecutor(self.options.clients) as pool:
            nodes = itertools.islice(itertools.cycle(NODES), self.options.clients)
            list(pool.map(self.write_until_full, nodes))

    def for_all(self, keys, command):
        """Runs a command for each key at node a. No command may be rejected for lack of memory."""
        client = self.client("a")
        for first in range(0, len(keys), self.pipeline):
            commands = [command(key) for key in keys[first:first + self.pipeline]]
            self.wait_until(f"{commands[0][0].decode()} to succeed at the limit",
                            lambda: not any(reply.startswith(b"-") for reply in client.run(commands)), limit_s=30)

    def refill(self):
        before = len(self.keys)
        self.for_all(self.keys[::2], lambda key: [b"DEL", key])
        del self.keys[::2]
        self.fill()
        if len(self.keys) < before * 3 // 4:
            sys.exit(f"after deleting half of {before} keys, only {len(self.keys)} keys fit")

    def catch_up(self):
        before = self.snapshot_count("c")
        self.processes["c"].send_signal(signal.SIGSTOP)
        for _ in range(3):  # The log is compacted after it has grown by the size of a snapshot.
            self.for_all(self.keys, lambda key: [b"SET", key, self.value])
        self.for_all(self.keys[:1], lambda key: [b"SET", key, b"last"])
        self.processes["c"].send_signal(signal.SIGCONT)
        self.wait_until("c to install a snapshot", lambda: self.snapshot_count("c") > before)
        self.wait_until("c to catch up", lambda: self.client("c").run([[b"STRLEN", self.keys[0]]]) == [b":4\r\n"])
        time.sleep(3)  # Other partitions may still be catching up.


def measure(options, pattern):
    """Returns true if all nodes have stayed within their limits."""
    print(pattern, flush=True)
    with LimitedCluster(options, pattern) as cluster:
        cluster.start(NODES)
        cluster.wait_until_ready()
        cluster.fill()
        cluster.report("fill")
        cluster.refill()
        cluster.report("refill")
        cluster.catch_up()
        cluster.report("catch-up")
        cluster.kill_all()
        cluster.start(NODES)
        cluster.wait_until_ready()
        cluster.report("restart")
        cluster.refill()
        cluster.report("refill")
        return not cluster.exceeded


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("build")
parser.add_argument("--replication", action="append", choices=PATTERNS)
parser.add_argument("--limit-mib", type=int, default=256)
parser.add_argument("--limit-c-mib", type=int, help="a different limit for node c")
parser.add_argument("--value-bytes", type=int, default=16384)
parser.add_argument("--partitions", type=int, default=1)
parser.add_argument("--clients", type=int, default=12)
arguments = parser.parse_args()
arguments.limit_c_mib = arguments.limit_c_mib or arguments.limit_mib
if not all([measure(arguments, each) for each in arguments.replication or PATTERNS]):
    sys.exit("a node has exceeded its limit")
