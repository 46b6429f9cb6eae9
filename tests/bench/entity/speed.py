"""Starts clusters of three node processes with fsync, and loads them with wrk, for report.py, load.py and messages.py.

The importing script sets `options` to its command line, which has `seconds` and `rounds`.
"""
import contextlib, itertools, json, pathlib, re, statistics, subprocess, sys

sys.dont_write_bytecode = True
HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "support"))
from cluster import Cluster

ORDERS = "/api/v1/services/orders/"
MANAGER = {"Understudy-Caller": "mia", "Understudy-Groups": "managers"}
AMOUNT, ORDER = '{"amount":1}', '{"sku":"tea","count":1,"total":20}'
prefixes = itertools.count()


@contextlib.contextmanager
def running(program, service, partitions=1, memory_max=None):
    settings = f'profile = "lan"\n[service.{service}]\nreplication = "leader-follower"\npartitions = {partitions}'
    node_settings = {node: f'memory_max = "{memory_max}"\n' if memory_max else "" for node in "abc"}
    node_settings["a"] += "priority = 2" if partitions == 1 else ""
    with Cluster(program, settings, node_settings=node_settings) as cluster:
        cluster.start("abc")
        yield cluster


def wait_for_leaders(cluster, partitions=1):
    cluster.wait_until_ready()
    own = lambda: json.loads(cluster.get("a", "/api/v1/status"))["services"][0]
    cluster.wait_until("the leaders", lambda: own()["role"] == "leader" if partitions == 1 else own()["leader_partitions"] == partitions // 3)


def drain(cluster):
    cluster.wait_until("empty outboxes", lambda: all(
        json.loads(cluster.get(node, "/api/v1/status"))["outboxes"][0]["messages"] == 0 for node in "abc"))


def wrk(cluster, path, body, clients, keys=100_000, seconds=None, *, is_keyed=False, node="a", failure_share_max=0,
        headers=None):
    """Returns the rate, and the median and p99 in ms. KEY in `path` counts up to `keys`, and then starts again. With `is_keyed`, each
    request has an Idempotency-Key of its own, as long as a UUID."""
    run = next(prefixes)
    script = cluster.directory / f"load{run}.lua"
    before, after = path.split("KEY")
    key_header = f"Idempotency-Key: ' .. string.format('{run:08}-%027d', n) .. '\\r\\n" if is_keyed else ""
    key_header += "".join(f"{name}: {value}\\r\\n" for name, value in (headers or {}).items())
    tail = f"{after} HTTP/1.1\\r\\nHost: 127.0.0.1\\r\\n{key_header}Content-Type: application/json\\r\\nContent-Length: {len(body)}\\r\\n\\r\\n{body}"
    script.write_text(f"n = 0\nrequest = function() n = n + 1; return 'POST {before}' .. n % {keys} .. '{tail}' end\n"
                      "done = function(s, l) print('result', (s.requests - s.errors.status) / s.duration * 1e6, l:percentile(50) / 1e3, l:percentile(99) / 1e3) end")
    output = subprocess.check_output(["wrk", "-t1", "--timeout=30s", f"-c{clients}", f"-d{seconds or options.seconds}s", "-s", script, cluster.url(node)], text=True)
    failures = sum(map(int, re.findall(r"Non-2xx.*: (\d+)", output)))
    if "Socket errors" in output or failures > failure_share_max * int(re.search(r"(\d+) requests in", output)[1]):
        sys.exit("some requests failed:\n" + output)
    return [float(each) for each in output.split("result")[1].split()]


def order_path(service=ORDERS):
    return f"{service}order/o{next(prefixes)}-KEY/Place"


def restock(cluster):
    assert cluster.request("a", "POST", ORDERS + "product/tea/Restock", {"count": 10**9, "price": 20}, MANAGER)[0] == 200


def print_rounds(measure):
    """Prints the median and the range of each figure that `measure` returns."""
    rounds = [measure() for _ in range(options.rounds)]
    for name in rounds[0]:
        values = [each[name] for each in rounds]
        text = lambda value: f"{value:,.0f}" if value > 100 else f"{value:.2f}"
        print(f"{name:52} {text(statistics.median(values)):>8}  ({text(min(values))} to {text(max(values))})")
