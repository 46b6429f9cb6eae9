#!/usr/bin/python3
"""Measures what a message between entities costs, on three node processes. The programs take turns.

Usage: tests/bench/entity/messages.py PROGRAM [PROGRAM...] [--partitions N] [--sender near|far] [--rounds N] [--seconds S]

Each PROGRAM is a build of entity_messages.cpp, such as build/tests/entity_messages. 64 clients first make plain calls, and then
calls that also send one message of 8 bytes. The cost of a message is the difference between the two kinds of call.
The sender `near` sends within its partition, and the sender `far` to any partition.
"""
import argparse, re, sys

sys.dont_write_bytecode = True
import speed

CLIENTS = 64


def totals(cluster):
    """Returns the number of calls, and their costs by name, of all nodes since their start."""
    text = "".join(cluster.get(node, "/metrics") for node in "abc")
    total = lambda series: sum(map(float, re.findall(rf"^understudy_{series}.* (\S+)$", text, re.MULTILINE)))
    return total('requests_total.*Add'), {
        "bytes on the links": total("link_sent_bytes_total"),
        "log entries": total('commit_duration_seconds_count.*"counters"'),
        "CPU time, µs": sum(map(cluster.cpu_seconds, "abc")) * 1e6}


def run_calls(cluster, entity, seconds):
    """Returns the rate of the calls, and the costs of one call, which include the delivery and the erasure of its message."""
    calls_before, before = totals(cluster)
    rate = speed.wrk(cluster, f"/api/v1/services/counters/{entity}/KEY/Add", speed.AMOUNT, CLIENTS, seconds=seconds)[0]
    speed.drain(cluster)
    calls, after = totals(cluster)
    return rate, {name: (after[name] - before[name]) / (calls - calls_before) for name in after}


def measure(program, partitions, sender, seconds):
    with speed.running(program, "counters", partitions) as cluster:
        speed.wait_for_leaders(cluster, partitions)
        run_calls(cluster, sender, 1)  # Opens the sessions of all gateways.
        plain_rate, plain = run_calls(cluster, "plain", seconds)
        sending_rate, sending = run_calls(cluster, sender, seconds)
    rates = {"calls that send, per second": sending_rate, "plain calls per second": plain_rate}
    return rates | {name: sending[name] - plain[name] for name in sending}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("programs", nargs="+")
    parser.add_argument("--partitions", type=int, default=12, help="1, or a multiple of 3")
    parser.add_argument("--sender", choices=["near", "far"], default="far")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=4)
    options = speed.options = parser.parse_args()
    figures = lambda program: measure(program, options.partitions, options.sender, options.seconds).items()
    speed.print_rounds(lambda: dict(sorted((f"{name} ({each})", value) for each in options.programs for name, value in figures(each))))
