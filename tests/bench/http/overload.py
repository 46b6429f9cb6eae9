#!/usr/bin/env python3
"""Measures how three node processes behave under overload (memory_max 256 MiB, profile lan).

connections  counter's successful calls under wrk with 1,000 connections, against 64 connections.
             The goal is a ratio of at least 0.8.
handler      busy_counter computes for 1 ms per call, and is offered three times its highest rate by
             clients that time out after 1 s and retry. The goals are at least 0.7 of the highest
             rate, and normal latency 2 s after the load.

Needs wrk, and the programs counter, busy_counter and open_loop (cmake -DUNDERSTUDY_BENCHMARKS=ON).
"""
import argparse
import contextlib
import json
import os
import pathlib
import re
import resource
import statistics
import subprocess
import tempfile
import time
import urllib.request

# The requests are formatted once, so that wrk spends its time on the sockets.
WRK_SCRIPT = """
local requests, count = {}, 0
function init()
  for i = 1, 1000 do requests[i] = wrk.format("POST", %s) end
end
function request()
  count = count + 1
  return requests[count %% 1000 + 1]
end
"""
ENTITY_CALL = """"/api/v1/services/counter/counter/key:" .. i .. "/Add", nil, '{"amount":1}'"""
RECORD_CALL = """"/api/v1/services/counter/Add", nil, '{"amount":1,"name":"key:' .. i .. '"}'"""


def get(port, path):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=5) as response:
        return response.read().decode()


@contextlib.contextmanager
def cluster(program, options):
    """Runs three nodes, and yields the HTTP ports that get the load."""
    ports = [options.port + 10 + i for i in range(3)]
    with tempfile.TemporaryDirectory() as work:
        config = pathlib.Path(work, "cluster.toml")
        config.write_text(
            f'[cluster]\nname = "overload"\nprofile = "lan"\n'
            f'[service.counter]\nreplication = "{options.replication}"\n' + "".join(
                f'[[node]]\nname = "n{i}"\naddress = "127.0.0.1:{options.port + i}"\n'
                f'admin = "127.0.0.1:{ports[i]}"\ndata = "{work}/{i}"\nmemory_max = "256MiB"\n'
                for i in range(3)))
        with open(f"{work}/log", "w") as log:
            nodes = [subprocess.Popen([program, "run", "--config", config, "--node", f"n{i}"], stdout=log, stderr=log,
                                      env=os.environ | {"BUSY_COUNTER_MICROSECONDS": "1000"}) for i in range(3)]
        try:
            for _ in range(300):
                time.sleep(0.1)
                with contextlib.suppress(OSError):
                    for port in ports:
                        get(port, "/readyz")
                    break
            else:
                raise SystemExit("the nodes did not become ready:\n" + pathlib.Path(work, "log").read_text()[-2000:])
            named = re.search(r'"leader":"n(\d)"', get(ports[0], "/api/v1/status"))
            leader = int(named[1]) if named else 0
            yield {"leader": [ports[leader]], "follower": [ports[(leader + 1) % 3]], "all": ports}[options.through]
        finally:
            for node in nodes:
                node.kill()
                node.wait()


def successful_rate(ports, call, connections, seconds):
    """Runs one wrk per port, and returns the responses with status 200 per second."""
    with tempfile.NamedTemporaryFile("w", suffix=".lua") as script:
        script.write(WRK_SCRIPT % call)
        script.flush()
        loads = [subprocess.Popen(["wrk", "-t1", f"-c{connections // len(ports)}", f"-d{seconds}s", "-s", script.name,
                                   f"http://127.0.0.1:{port}"], stdout=subprocess.PIPE, text=True) for port in ports]
        rate = 0
        for load in loads:
            text = load.communicate()[0]
            total, elapsed = re.search(r"(\d+) requests in ([\d.]+)s", text).groups()
            failed = re.search(r"Non-2xx or 3xx responses: (\d+)", text)
            rate += (int(total) - (int(failed[1]) if failed else 0)) / float(elapsed)
        return rate


def measure_connections(options):
    ratios = []
    with cluster(options.build / "bin/counter", options) as ports:
        for number in range(options.rounds):
            order = (64, 1000) if number % 2 == 0 else (1000, 64)
            rates = {count: successful_rate(ports, ENTITY_CALL, count, options.wrk_seconds) for count in order}
            ratios.append(rates[1000] / rates[64])
            print(f"64 connections {rates[64]:.0f} /s   1,000 connections {rates[1000]:.0f} /s   ratio {ratios[-1]:.2f}")
    print(f"median ratio {statistics.median(ratios):.2f} (goal: 0.8)")


def measure_handler(options):
    with cluster(options.build / "tests/busy_counter", options) as ports:
        def offer(rate, seconds):
            command = [options.build / "tests/open_loop", "/api/v1/services/counter/Add", '{"amount":1,"name":"key:KEY"}', "1000",
                       str(rate), str(seconds), *map(str, ports)]
            return json.loads(subprocess.check_output(command))

        highest = successful_rate(ports, RECORD_CALL, 64, options.wrk_seconds)
        time.sleep(1)
        before = offer(50, 2)
        during = offer(3 * highest, options.seconds)
        time.sleep(2)
        after = offer(50, 2)
    print(f"highest rate {highest:.0f} /s\nbefore   {before}\noverload {during}\nafter    {after}")
    print(f"share of the highest rate {during['succeeded_per_s'] / highest:.2f} (goal: 0.7)")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--only", choices=["connections", "handler"])
    parser.add_argument("--replication", default="leader-follower", choices=["leader-follower", "leader-leader", "leaderless"])
    parser.add_argument("--through", default="leader", choices=["leader", "follower", "all"], help="the nodes that get the load")
    parser.add_argument("--seconds", type=int, default=30, help="the length of the overload")
    parser.add_argument("--wrk-seconds", type=int, default=5)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--port", type=int, default=7520, help="the first of 13 ports")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    if options.only != "handler":
        measure_connections(options)
    if options.only != "connections":
        measure_handler(options)


if __name__ == "__main__":
    main()
