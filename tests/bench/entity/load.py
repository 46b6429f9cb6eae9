#!/usr/bin/python3
"""Measures the program `orders` of each BIN directory on three node processes. The directories take turns.

Usage: tests/bench/entity/load.py MEASURE BIN [BIN...] [--rounds N] [--seconds S] [--open-loop PROGRAM]

  path      the log entries and the time of one order; one confirmed read follows the entries
  mixed     plain calls, calls that send, 20 orders per second and 100 watchers, with 12 partitions
  overload  the orders that finish within 1 s at 2.5 times the highest rate; requires the target open_loop
"""
import argparse, concurrent.futures, contextlib, json, pathlib, re, socket, statistics, subprocess, sys, time

sys.dont_write_bytecode = True
import speed
from speed import MANAGER, ORDER, ORDERS, order_path, wrk


def order_ms(cluster, delay_s=0):
    time.sleep(delay_s)
    started = time.monotonic()
    status, reply = cluster.request("a", "POST", order_path(), json.loads(ORDER))
    assert status == 200, reply
    return (time.monotonic() - started) * 1000


def path(cluster):
    commits = lambda: float(re.search(r'commit_duration_seconds_count\{.*"orders".*\} (\S+)', cluster.get("a", "/metrics"))[1])
    before, times = commits(), [order_ms(cluster) for _ in range(200)]
    return {"entries per order": (commits() - before) / len(times), "one order, ms": statistics.median(times)}


def watch(cluster, key):
    end = time.monotonic() + options.seconds
    with socket.create_connection(("127.0.0.1", cluster.ports["a"]), timeout=1) as stream:
        stream.sendall(f"GET {ORDERS}product/p{key} HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: text/event-stream\r\n\r\n".encode())
        while time.monotonic() < end:
            with contextlib.suppress(TimeoutError):
                assert not re.match(rb"$|HTTP/1.1 [^2]", stream.recv(65536))


def mixed(cluster):
    """A call that sends is an order of a product that is sold out: one message and its answer."""
    with concurrent.futures.ThreadPoolExecutor(1000) as pool:
        watchers = pool.map(lambda key: watch(cluster, key), range(100))
        orders = pool.map(lambda i: order_ms(cluster, i / 20), range(20 * options.seconds))
        sending = pool.submit(wrk, cluster, order_path(), ORDER.replace("tea", "none"), 32, 10**9)
        plain = wrk(cluster, ORDERS + "product/pKEY/Restock", '{"count":1}', 32, 1000, headers=MANAGER)
        list(watchers)
        return {"plain calls/s": plain[0], "sending calls/s": sending.result()[0], "one order, ms": statistics.median(orders)}


def overload(cluster):
    peak = wrk(cluster, order_path(), ORDER, 64, 10**9)[0]
    load = [options.open_loop, order_path(), ORDER, 10**9, 2.5 * peak, 2 * options.seconds, cluster.ports["a"]]
    result = json.loads(subprocess.check_output(list(map(str, load))))
    return {"peak orders/s": peak, "share of the peak": result["succeeded_per_s"] / peak} | result


def measure(directory):
    partitions = 12 if options.measure == "mixed" else 1
    with speed.running(directory / "orders", "orders", partitions) as cluster:
        speed.wait_for_leaders(cluster, partitions)
        speed.restock(cluster)
        time.sleep(1)  # A new leader starts no effect for one election timeout.
        return {f"{name} ({directory})": value for name, value in globals()[options.measure](cluster).items()}


parser = argparse.ArgumentParser(usage=__doc__)
parser.add_argument("measure", choices=["path", "mixed", "overload"])
parser.add_argument("directories", type=pathlib.Path, nargs="+")
parser.add_argument("--rounds", type=int, default=3)
parser.add_argument("--seconds", type=int, default=4)
parser.add_argument("--open-loop", default="build/tests/open_loop")
options = speed.options = parser.parse_args()
speed.print_rounds(lambda: dict(sorted(figure for each in options.directories for figure in measure(each).items())))
