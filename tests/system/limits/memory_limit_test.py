#!/usr/bin/env python3
"""Checks that no node of a kv cluster exceeds its memory limit, and prints the peak resident sizes.

Usage: memory_limit_test.py KV_PROGRAM [--replication PATTERN]... [options]

For each replication pattern, three processes go through these phases:
  flood     Unfinished HTTP requests take the last room of a node. Once they have gone, writes must fit again.
  fill      Clients write new keys to all nodes, and keep writing after the first OOM errors.
  refill    Every second key is deleted, which leaves no page empty. New keys must fit again.
  catch-up  Node c is suspended while the keys are overwritten, and then needs a snapshot.
  restart   All nodes are killed and restarted at the limit. The refill is then repeated.

Exits with 1 if a peak (VmHWM) exceeds the limit or a phase fails.
"""
import argparse, concurrent.futures, contextlib, itertools, json, pathlib, re, signal, socket, sys, time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster

NODES = "abc"
PATTERNS = ["leader-follower", "leader-leader", "leaderless"]
PIPELINE_BYTES = 256 << 10


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S)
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
        super().__init__(options.program,
                         f'profile = "lan"\n[service.kv]\nfailover = "active-active"\nreplication = "{pattern}"\n'
                         f'partitions = {options.partitions}\n[log]\nsegment_bytes = {8 << 20}\n'
                         f'snapshot_bytes = {32 << 20}\nretain_bytes = 0', redis=True,
                         node_settings={node: f'memory_max = "{limit}MiB"' for node, limit in limits.items()})
        self.options, self.keys, self.numbers = options, [], itertools.count()
        self.value = b"v" * options.value_bytes
        self.pipeline = max(1, min(500, PIPELINE_BYTES // options.value_bytes))
        self.limits, self.exceeded = limits, False

    def client(self, node):
        return Client(self.redis_ports[node])

    def snapshot_count(self, node):
        return self.output(node).count("a snapshot of")

    def memory_bytes(self, node, field):
        """Returns the resident size (VmRSS) or its peak (VmHWM)."""
        with open(f"/proc/{self.processes[node].pid}/status") as status:
            return int(re.search(field + r":\s*(\d+)", status.read())[1]) << 10

    def room_bytes(self, node):
        """Returns by how much `node` may grow until only the headroom is left."""
        limit = self.limits[node] << 20
        return limit - (48 << 20) - limit // 8 - self.memory_bytes(node, "VmRSS")

    def report(self, phase):
        peaks = []
        for node in self.processes:
            peak = self.memory_bytes(node, "VmHWM")
            self.exceeded |= peak > json.loads(self.get(node, "/api/v1/status"))["memory"]["limit"]
            peaks.append(f"{node} {peak >> 20}")
        print(f"  {phase:9} {len(self.keys) * len(self.value) >> 20:4} MiB of values, "
              f"peak MiB: {', '.join(peaks)}", flush=True)

    def write_new_keys(self, client):
        """Sends one pipeline, and returns the replies."""
        keys = [b"key:%012d" % next(self.numbers) for _ in range(self.pipeline)]
        replies = client.run([[b"SET", key, self.value] for key in keys])
        self.keys.extend([key for key, reply in zip(keys, replies) if reply == b"+OK\r\n"])
        return replies

    def flood(self):
        client = self.client("a")
        self.wait_until("a node to be nearly full", lambda: min(map(self.room_bytes, NODES)) < 6 << 20
                        or self.write_new_keys(client)[0].startswith(b"-OOM"), interval_s=0)
        node = min(NODES, key=self.room_bytes)
        request = b"POST /api/v1/services/kv/Command HTTP/1.1\r\nHost: localhost\r\nX: %s\r\nContent-Length: 100000\r\n\r\n" % (b"x" * 15000)
        with contextlib.ExitStack() as connections:
            for _ in range(500):
                with contextlib.suppress(ConnectionError):
                    connection = connections.enter_context(socket.create_connection(("127.0.0.1", self.ports[node])))
                    connection.sendall(request + b" " * 20000)
            self.wait_until("the node to read the requests", lambda: self.get(node, "/healthz"))
        self.wait_until(f"node {node} to release the memory of the flood", lambda: self.room_bytes(node) > 0)
        self.wait_until("a write after the flood", lambda: b"+OK\r\n" in self.write_new_keys(client))

    def write_until_full(self, node):
        """Writes new keys until all writes have been rejected for two seconds."""
        client, last_success = self.client(node), time.monotonic()
        while True:
            if not all(reply.startswith(b"-OOM") for reply in self.write_new_keys(client)):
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
                            lambda: not any(reply.startswith(b"-") for reply in client.run(commands)))

    def refill(self):
        before = len(self.keys)
        self.for_all(self.keys[::2], lambda key: [b"DEL", key])
        del self.keys[::2]
        # A slow node may need more than one round to free the memory. Without reuse, only half of the keys would fit.
        # All of them need not, because a leader's buffers can take half of what was freed under a small limit.
        self.wait_until(f"two thirds of the former {before} keys to fit",
                        lambda: self.fill() or len(self.keys) >= before * 2 // 3)

    def catch_up(self):
        # If c has been the leader, the entries that its successor has queued for it may suffice.
        before = self.snapshot_count("c")
        self.wait_until("c to install a snapshot", lambda: self.fall_behind_and_return() or self.snapshot_count("c") > before)

    def fall_behind_and_return(self):
        self.processes["c"].send_signal(signal.SIGSTOP)
        for _ in range(3):  # The log is compacted after it has grown by the size of a snapshot.
            self.for_all(self.keys, lambda key: [b"SET", key, self.value])
        marked = self.keys[:20 * self.options.partitions]  # Enough to reach each partition.
        self.for_all(marked, lambda key: [b"SET", key, b"last"])
        self.processes["c"].send_signal(signal.SIGCONT)
        # Without local reads, the leader would answer, and c would be stopped again before it has the snapshot.
        reads = [[b"CLIENT", b"READS", b"local"], *([b"STRLEN", key] for key in marked)]
        self.wait_until("c to catch up", lambda: set(self.client("c").run(reads)[1:]) == {b":4\r\n"})


def measure(options, pattern):
    """Returns true if all nodes have stayed within their limits."""
    print(pattern, flush=True)
    with LimitedCluster(options, pattern) as cluster:
        cluster.start(NODES)
        cluster.wait_until_ready()
        cluster.flood()
        cluster.report("flood")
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
parser.add_argument("program")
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
