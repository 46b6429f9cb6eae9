"""Saturates all nodes with pipelined requests under TLS, as redis-benchmark does, but continues after errors.

The load is a closed loop with thousands of requests in flight, so it saturates a machine of any speed. Each client sends the same
bytes again and again, which leaves the CPU to the nodes.
"""

import collections
import concurrent.futures
import contextlib
import random
import re
import threading

from bank import ACCOUNTS

KEYS = 10000
REDIS_CLIENTS, REDIS_PIPELINE = 24, 500  # For each node.
HTTP_CLIENTS, HTTP_PIPELINE = 8, 10
# The load ends by itself, because a command need not succeed on a saturated machine, and must get its chance afterwards.
SECONDS_MAX = 30
SUCCESSES = {b"+OK", b"200"}
OVERLOAD_ERRORS = {b"-BUSY", b"-TRYAGAIN", b"-UNKNOWN", b"503", b"504"}


def redis_pipeline(draw):
    """Returns the requests, their number, and a pattern that captures the status of each reply."""
    commands = (b"*3\r\n$3\r\nSET\r\n$8\r\n%08d\r\n$3\r\nxxx\r\n" % draw.randrange(KEYS) for _ in range(REDIS_PIPELINE))
    return b"".join(commands), REDIS_PIPELINE, re.compile(rb"(\S+).*\n")


def http_pipeline(draw):
    """Like redis_pipeline(). Writes to kv and reads of the bank take turns."""
    text = ""
    for _ in range(HTTP_PIPELINE // 2):
        body = f'{{"arguments":["SET","{draw.randrange(KEYS):08}","xxx"]}}'
        text += (f"POST /api/v1/services/kv/Command HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n\r\n{body}"
                 f"GET /api/v1/services/bank/account/{draw.choice(ACCOUNTS)} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
    return text.encode(), HTTP_PIPELINE, re.compile(rb"HTTP/1.1 (\d+) ")


def run_client(cluster, port, pipeline, stop):
    """Repeats `pipeline` until `stop` is set, and then leaves with requests in flight. Returns the counts of the statuses."""
    requests, count, status = pipeline
    statuses = collections.Counter()
    while not stop.wait(0.1):
        with contextlib.suppress(OSError), cluster.connect(port) as connection:
            awaited, rest = 0, b""
            while not stop.is_set():
                if awaited == 0:
                    connection.sendall(requests)
                    awaited = count
                if not (received := connection.recv(1 << 16)):
                    break
                lines, end, rest = (rest + received).rpartition(b"\n")
                statuses.update(found := status.findall(lines + end))
                awaited -= len(found)
    return statuses


@contextlib.contextmanager
def flood(cluster, draw, report):
    """Saturates the running nodes during a `with` block. Fails for any error that overload does not explain."""
    stop = threading.Event()
    kinds = [(cluster.redis_ports, redis_pipeline)] * REDIS_CLIENTS + [(cluster.ports, http_pipeline)] * HTTP_CLIENTS
    with concurrent.futures.ThreadPoolExecutor(len(kinds) * len(cluster.processes) + 1) as pool:
        pool.submit(lambda: stop.wait(SECONDS_MAX) or stop.set())
        clients = [pool.submit(run_client, cluster, ports[node], pipeline(draw), stop)
                   for node in sorted(cluster.processes) for ports, pipeline in kinds]
        try:
            yield
        finally:
            stop.set()
    statuses = sum((each.result() for each in clients), collections.Counter())
    report("  " + ", ".join(f"{count} times {status.decode()}" for status, count in statuses.most_common()))
    assert set(statuses) <= SUCCESSES | OVERLOAD_ERRORS, f"unexpected replies: {statuses}"
