#!/usr/bin/python3
"""Measures calls, messages and orders on three node processes with fsync, and prints them relative to each other.

Usage: tests/bench/entity/speed.py BUILD_DIRECTORY [--rounds N] [--seconds S] [--no-build] [MODE]

The entities are those of race/, which the script builds against an installation of BUILD_DIRECTORY. All clusters run during
the whole measurement, and take turns. Node a leads every partition of the clusters with one partition, and gets the load.
Requires wrk and redis-benchmark. A MODE selects another measurement:

  --kv PROGRAM          compares kv with the kv of another commit
  --http-threads N      compares the CPU time of counter's calls with N HTTP threads and with one
  --tracing SAMPLE      compares calls with tracing at SAMPLE, such as 0.01, and without; the target is a ratio of 0.9
"""
import argparse, contextlib, http.server, itertools, json, pathlib, re, statistics, subprocess, sys, threading, time

sys.dont_write_bytecode = True
HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "support"))
from cluster import Cluster

RUNNER, ORDERS = "/api/v1/services/race/runner/", "/api/v1/services/orders/"
AMOUNT, ORDER = '{"amount":1}', '{"sku":"tea","count":1,"total":20}'
prefixes = itertools.count()


def build_race():
    work = options.build / "race"
    for command in () if options.no_build else (
            ["--install", options.build, "--prefix", work / "installed"],
            ["-S", HERE / "race", "-B", work, "-G", "Ninja", "-DCMAKE_BUILD_TYPE=Release", f"-DCMAKE_PREFIX_PATH={work}/installed"],
            ["--build", work]):
        subprocess.run(["cmake", *command], check=True, stdout=subprocess.DEVNULL)
    return work / "race"


@contextlib.contextmanager
def running(program, service, partitions=1, embeds=False, leader_settings="", tables=""):
    settings = f'profile = "lan"\n[service.{service}]\nreplication = "leader-follower"\npartitions = {partitions}\n{tables}'
    with Cluster(program, settings, redis=service == "kv", node_settings={"a": "priority = 2\n" + leader_settings} if partitions == 1 else {}) as cluster:
        cluster.start("bc" if embeds else "abc")
        if embeds:
            cluster.processes["a"] = subprocess.Popen([program, "embed", cluster.config, "a", str(options.seconds)], text=True,
                                                      cwd=cluster.directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        yield cluster


def wait_for_leaders(cluster, partitions=1):
    cluster.wait_until_ready()
    own = lambda: json.loads(cluster.get("a", "/api/v1/status"))["services"][0]
    cluster.wait_until("the leaders", lambda: own()["role"] == "leader" if partitions == 1 else own()["leader_partitions"] == partitions // 3)


def drain(cluster):
    cluster.wait_until("empty outboxes", lambda: all(
        json.loads(cluster.get(node, "/api/v1/status"))["outboxes"][0]["messages"] == 0 for node in "abc"))


def wrk(cluster, path, body, clients, keys=100_000, seconds=None):
    """Returns the rate, and the median and p99 in ms. KEY in `path` counts up to `keys`, and then starts again."""
    script = cluster.directory / f"load{next(prefixes)}.lua"
    before, after = path.split("KEY")
    tail = f"{after} HTTP/1.1\\r\\nHost: 127.0.0.1\\r\\nContent-Type: application/json\\r\\nContent-Length: {len(body)}\\r\\n\\r\\n{body}"
    script.write_text(f"n = 0\nrequest = function() n = n + 1; return 'POST {before}' .. n % {keys} .. '{tail}' end\n"
                      "done = function(s, l) print('result', s.requests / s.duration * 1e6, l:percentile(50) / 1e3, l:percentile(99) / 1e3) end")
    output = subprocess.check_output(["wrk", "-t1", "--timeout=30s", f"-c{clients}", f"-d{seconds or options.seconds}s", "-s", script, cluster.url("a")], text=True)
    if re.search("Non-2xx|Socket errors", output):
        sys.exit("some requests failed:\n" + output)
    return [float(each) for each in output.split("result")[1].split()]


def redis_rate(cluster, command, clients, pipeline, count):
    output = subprocess.check_output(f"redis-benchmark -p {cluster.redis_ports['a']} -c {clients} -P {pipeline} -n {count * options.seconds} "
                                     f"-t {command} -d 128 -r 100000 --csv".split(), text=True, stderr=subprocess.DEVNULL)
    return float(re.search(r'ET","([\d.]+)"', output)[1])


def race_seconds(cluster, chains, hops):
    started = time.monotonic()
    status, reply = cluster.request("a", "POST", "/api/v1/services/race/judge/judge/Start", {"chains": chains, "hops": hops}, {"Prefer": "wait=60"})
    assert status == 200, reply
    return time.monotonic() - started


def embedded_rate(cluster):
    print(file=cluster.processes["a"].stdin, flush=True)
    return float(cluster.processes["a"].stdout.readline())


def order_path(service=ORDERS):
    return f"{service}order/o{next(prefixes)}-KEY/Place"


def restock(cluster):
    assert cluster.request("a", "POST", ORDERS + "product/tea/Restock", {"count": 10**9})[0] == 200


def measure_round(one, twelve, kv, embedded, orders):
    """Returns the figures by their names."""
    _, call_ms, call_p99_ms = wrk(one, RUNNER + "KEY/Add", AMOUNT, 1)
    hop_ms, hop_of_twelve_ms = (race_seconds(cluster, 1, 1000) for cluster in (one, twelve))
    calls = wrk(one, RUNNER + "KEY/Add", AMOUNT, 64)[0]
    sets = redis_rate(kv, "set", 64, 1, 40_000)
    messages = 100_000 / race_seconds(twelve, 1000, 100)
    plain = wrk(twelve, RUNNER + "KEY/Add", AMOUNT, 64)[0]
    sending = wrk(twelve, RUNNER + "KEY/Pay", AMOUNT, 64)[0]
    drain(twelve)
    pipelined, embedded_calls = redis_rate(kv, "set", 50, 16, 150_000), embedded_rate(embedded)
    return {"one client's call, median, ms": call_ms, "its p99, relative to the median": call_p99_ms / call_ms,
            "one hop, 1 partition, ms": hop_ms, "  relative to a call": hop_ms / call_ms,
            "one hop, 12 partitions, ms": hop_of_twelve_ms, "  relative to a call ": hop_of_twelve_ms / call_ms,
            "kv's SET, 64 clients, per second": sets,
            "calls over HTTP, 64 clients, per second": calls, "  relative to SET": calls / sets,
            "messages in 1,000 chains, 12 partitions, per second": messages, "  relative to SET ": messages / sets,
            "calls that also send, 12 partitions, per second": sending, "  relative to plain calls": sending / plain,
            "calls through an embedded node, per second": embedded_calls, "  relative to pipelined SET": embedded_calls / pipelined,
            "one order, median, ms": wrk(orders, order_path(), ORDER, 1, 10**9)[1],
            "orders, 64 clients, per second": wrk(orders, order_path(), ORDER, 64, 10**9)[0]}


def print_table(race, stack):
    clusters = [stack.enter_context(each) for each in (
        running(race, "race"), running(race, "race", 12), running(options.build / "bin/kv", "kv"), running(race, "race", embeds=True),
        running(options.build / "bin/orders", "orders"))]
    for cluster in clusters:
        wait_for_leaders(cluster, 12 if cluster is clusters[1] else 1)
    restock(clusters[-1])
    before = clusters[1].cpu_seconds("a")
    time.sleep(5)
    print(f"an idle node with 12 partitions uses {(clusters[1].cpu_seconds('a') - before) * 20:.1f} % of a core")
    print_rounds(lambda: measure_round(*clusters))


def compared(name, own, other):
    return {name: own, name + ", the other": other, name + ", ratio": own / other}


def compare_with_kv(stack):
    clusters = [stack.enter_context(running(program, "kv")) for program in (options.build / "bin/kv", options.kv)]
    for cluster in clusters:
        wait_for_leaders(cluster)
    # One load after the other, because a cluster goes on writing snapshots after its turn of SETs.
    for name, *load in (("SET, 64 clients", "set", 64, 1, 15_000), ("pipelined SET", "set", 50, 16, 60_000),
                        ("pipelined GET", "get", 50, 16, 150_000)):
        print_rounds(lambda: compared(name + ", per second", *(redis_rate(cluster, *load) for cluster in clusters)))


def cpu_us_per_call(cluster):
    """Returns the CPU time of the leader's busiest thread, of the leader, and of all nodes, for one call of 192 clients."""
    def sample():
        calls = re.search(r'requests_total\{outcome="done".*"counter.Add"\} (\S+)', cluster.get("a", "/metrics"))[1]
        return float(calls), {(node, task.name): int((task / "schedstat").read_text().split()[0])
                              for node, process in cluster.processes.items() for task in pathlib.Path(f"/proc/{process.pid}/task").iterdir()}

    calls_before, before = sample()
    wrk(cluster, "/api/v1/services/counter/counter/KEY/Add", AMOUNT, 192, 1000)
    calls, after = sample()
    spent = {thread: (ns - before.get(thread, 0)) / 1000 / (calls - calls_before) for thread, ns in after.items()}
    leader = [us for (node, _), us in spent.items() if node == "a"]
    return max(leader), sum(leader), sum(spent.values())


def compare_http_threads(stack):
    clusters = [stack.enter_context(running(options.build / "bin/counter", "counter", leader_settings=f"http_threads = {count}"))
                for count in (options.http_threads, 1)]
    for cluster in clusters:
        wait_for_leaders(cluster)
    names = "the busiest thread, us per call", "the leader, us per call", "all nodes, us per call"
    print(f'{options.http_threads} HTTP threads, and "the other" with one')
    print_rounds(lambda: {name: value for each in zip(names, *map(cpu_us_per_call, clusters)) for name, value in compared(*each).items()})


class Collector(http.server.BaseHTTPRequestHandler):
    spans = 0

    def do_POST(self):
        Collector.spans += self.rfile.read(int(self.headers["Content-Length"])).count(b'"spanId"')
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def compare_with_tracing(race, stack):
    collector = http.server.HTTPServer(("127.0.0.1", 0), Collector)
    threading.Thread(target=collector.serve_forever, daemon=True).start()
    table = f'[tracing]\nendpoint = "http://127.0.0.1:{collector.server_port}/v1/traces"\nsample = {options.tracing}'
    clusters = [stack.enter_context(running(race, "race", tables=tables)) for tables in (table, "")]
    for cluster in clusters:
        wait_for_leaders(cluster)

    def rate(cluster, request):
        per_second = wrk(cluster, RUNNER + "KEY/" + request, AMOUNT, 64)[0]
        drain(cluster)
        return per_second

    for name, request in ("traced calls", "Add"), ("traced calls that send", "Pay"):
        print_rounds(lambda: compared(name + ", per second", *(rate(cluster, request) for cluster in clusters)))
    print(f"the collector has received {Collector.spans:,} spans")


def print_rounds(measure):
    """Prints the median and the range of each figure that `measure` returns."""
    rounds = [measure() for _ in range(options.rounds)]
    for name in rounds[0]:
        values = [each[name] for each in rounds]
        text = lambda value: f"{value:,.0f}" if value > 100 else f"{value:.2f}"
        print(f"{name:52} {text(statistics.median(values)):>8}  ({text(min(values))} to {text(max(values))})")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    for name in "build", "--kv":
        parser.add_argument(name, type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--http-threads", type=int)
    parser.add_argument("--tracing", type=float)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument("--no-build", action="store_true")
    options = parser.parse_args()
    with contextlib.ExitStack() as exits:
        if options.kv:
            compare_with_kv(exits)
        elif options.http_threads:
            compare_http_threads(exits)
        elif options.tracing is not None:
            compare_with_tracing(build_race(), exits)
        else:
            print_table(build_race(), exits)
