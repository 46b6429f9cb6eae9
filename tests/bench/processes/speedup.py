#!/usr/bin/env python3
"""Measures the gain of `run --processes` for a handler that takes 100 us of CPU, with one replica.

Usage: tests/bench/processes/speedup.py BUILD_DIRECTORY [options]

`make benchmarks` builds the program. The load comes from wrk, over HTTP, to all processes, and needs CPU
on the same machine. Exits with 1 if a request fails. Needs the ports 7500 to 7699.
"""
import argparse, json, pathlib, re, statistics, subprocess, sys, tempfile, time, urllib.request

CONFIG = """[cluster]
name = "speedup"
profile = "lan"
[service.counter]
partitions = {partitions}
replicas = 1
[[node]]
name = "a"
address = "127.0.0.1:7500"
admin = "127.0.0.1:7600"
data = "data"
"""
LOAD = """request = function()
  return wrk.format("POST", nil, nil, '{"name":"' .. math.random(1000) .. '","amount":1}')
end
"""


def led_partitions(port):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/status", timeout=10) as reply:
        service, = json.load(reply)["services"]
    return service["leader_partitions"]


def wait_until_spread(processes, partitions):
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        time.sleep(0.5)
        try:
            counts = [led_partitions(7600 + index) for index in range(processes)]
        except OSError:
            continue
        if sum(counts) == partitions and max(counts) - min(counts) <= 1:
            return time.sleep(2)  # The last move may still be deleting its old replica.
    sys.exit("the partitions have not spread over the processes within 120 s")


def measure(options, processes):
    """Returns the requests per second."""
    program = options.build.resolve() / "tests/busy_counter"
    with tempfile.TemporaryDirectory() as directory:
        work = pathlib.Path(directory)
        (work / "counter.toml").write_text(CONFIG.format(partitions=options.partitions))
        (work / "load.lua").write_text(LOAD)
        node = subprocess.Popen([program, "run", "--node", "a", "--processes", str(processes), "--log-level", "error"],
                                cwd=work, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            wait_until_spread(processes, options.partitions)
            loads = [subprocess.Popen(
                ["wrk", "-t1", f"-c{options.clients // processes}", f"-d{options.seconds}s", "-s", work / "load.lua",
                 f"http://127.0.0.1:{7600 + index}/api/v1/services/counter/Add"], stdout=subprocess.PIPE, text=True)
                for index in range(processes)]
            reports = [load.communicate()[0] for load in loads]
        finally:
            node.terminate()
            node.wait()
    if any("Non-2xx" in report or "Socket errors" in report for report in reports):
        sys.exit("requests have failed:\n" + "".join(reports))
    return sum(float(re.search(r"Requests/sec:\s*([\d.]+)", report)[1]) for report in reports)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    for name, default in (("processes", 2), ("partitions", 4), ("clients", 128), ("seconds", 10), ("rounds", 3)):
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    ratios = []
    for _ in range(options.rounds):
        one, many = measure(options, 1), measure(options, options.processes)
        ratios.append(many / one)
        print(f"1 process: {one:.0f} requests/s; {options.processes} processes: {many:.0f} requests/s", flush=True)
    print(f"ratio: median {statistics.median(ratios):.2f}, from {min(ratios):.2f} to {max(ratios):.2f}")


if __name__ == "__main__":
    main()
