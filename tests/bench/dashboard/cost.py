#!/usr/bin/env python3
"""Measures the cost of the metrics and the dashboard.

throughput: SET requests per second of three kv nodes, plain and pipelined. Each round measures BASELINE without any
observer, and KV with an open dashboard and a scraper that reads /metrics of every node once per second. The order
alternates. With --poll, a loop that fetches /api/v1/cluster replaces Chromium, which otherwise shares the cores.

draw: the time from a response of /api/v1/cluster to the painted page, and from the navigation to the first painted page.
"""

import argparse
import pathlib
import statistics
import subprocess
import sys
import threading
import urllib.request

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "system" / "dashboard"))
from harness import request, running, shown_state, wait_for

LOADS = {"plain": 1, "pipelined": 16}


def redis_benchmark(cluster, pipeline, requests):
    """Returns the requests per second at the leader."""
    output = subprocess.run(["redis-benchmark", "-p", str(cluster.redis_ports["a"]), "-t", "set", "-c", "50", "-r", "100000",
                             "-P", str(pipeline), "-n", str(requests), "--csv"], capture_output=True, text=True, check=True).stdout
    return float(output.splitlines()[-1].split(",")[1].strip('"'))


def fetch_each_second(urls, stopped, fetched):
    while not stopped.wait(1):
        for url in urls:
            with urllib.request.urlopen(url) as response:
                fetched.append(len(response.read()))


def measure(options, program, is_observed):
    """Returns the rate of each load on a new cluster."""
    with running(program, 'profile = "lan"\n[service.kv]', redis=True) as (cluster, page):
        cluster.start("abc")
        wait_for("node a to lead", lambda: (status := request(cluster.ports["a"], "GET", "/api/v1/status")[1])
                 and status.get("services", [{}])[0].get("role") == "leader")
        urls = [cluster.url(node) + "metrics" for node in "abc"] if is_observed else []
        if is_observed and options.poll:
            urls.append(cluster.url("a") + "api/v1/cluster")
        elif is_observed:
            page.open(cluster.url("a"))
            wait_for("the dashboard", lambda: shown_state(page)["level"] == "healthy")
        stopped, fetched = threading.Event(), []
        observer = threading.Thread(target=fetch_each_second, args=(urls, stopped, fetched), daemon=True)
        observer.start()
        rates = {}
        for load, pipeline in LOADS.items():
            estimate = redis_benchmark(cluster, pipeline, options.warm_up * pipeline)
            rates[load] = redis_benchmark(cluster, pipeline, int(estimate * options.seconds))
        assert observer.is_alive() and bool(fetched) == is_observed, "the scraper has failed"
        stopped.set()
        observer.join()
        return rates


def throughput(options):
    ratios = {load: [] for load in LOADS}
    for number in range(options.rounds):
        turns = [("baseline", options.baseline, False), ("observed", options.kv, True)]
        rates = {name: measure(options, *rest) for name, *rest in (turns if number % 2 == 0 else reversed(turns))}
        for load in LOADS:
            ratios[load].append(rates["observed"][load] / rates["baseline"][load])
            print(f"round {number + 1}, {load}: baseline {rates['baseline'][load]:.0f}/s, observed {rates['observed'][load]:.0f}/s", flush=True)
    for load, values in ratios.items():
        print(f"{load}: median ratio {statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})")


def draw(options):
    with running(options.kv, f'profile = "wan"\n[service.kv]\npartitions = {options.partitions}') as (cluster, page):
        cluster.start("abc")
        cluster.wait_until_healthy("a")
        page.open("about:blank")
        page.emulate(1280, 1000)
        page.command("/url", {"url": cluster.url("a")})
        script = "return performance.getEntriesByName('draw').map(each => [each.startTime, each.duration])"
        draws = wait_for("ten updates", lambda: len(entries := page.run(script)) >= 10 and entries)
        assert page.run("return document.querySelectorAll('.cells i').length") == 3 * options.partitions
        print(f"{options.partitions} partitions: first page {sum(draws[0]):.0f} ms after the navigation, first draw "
              f"{draws[0][1]:.0f} ms, median update {statistics.median(each[1] for each in draws[1:]):.0f} ms")
        if options.screenshot:
            options.screenshot.write_bytes(page.screenshot())


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
commands = parser.add_subparsers(required=True)
command = commands.add_parser("throughput")
command.add_argument("baseline", metavar="BASELINE")
command.add_argument("kv", metavar="KV")
command.add_argument("--rounds", type=int, default=7)
command.add_argument("--seconds", type=float, default=4, help="the length of each measurement")
command.add_argument("--warm-up", type=int, default=20000, help="the round trips before each measurement")
command.add_argument("--poll", action="store_true")
command.set_defaults(run=throughput)
command = commands.add_parser("draw")
command.add_argument("kv", metavar="KV")
command.add_argument("--partitions", type=int, default=1000)
command.add_argument("--screenshot", type=pathlib.Path)
command.set_defaults(run=draw)
arguments = parser.parse_args()
arguments.run(arguments)
