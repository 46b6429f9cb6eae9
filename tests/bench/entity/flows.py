#!/usr/bin/env python3
"""Measures open requests, inspection and tables with three node processes of the test programs `flows`, `chat` and `counter`.

Usage: tests/bench/entity/flows.py BUILD_DIRECTORY [waiters] [million] [rows] [fan_out] [watchers] [rocksdb] [keys]

Requires wrk. Each measurement starts a new cluster with the profile lan and fsync.
"""
import asyncio, contextlib, http.client, json, pathlib, random, re, resource, statistics, subprocess, sys, time

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster, wait_for

BASE = "/api/v1/services/flows/"


@contextlib.contextmanager
def running(partitions=1, settings="", node_settings="", program="tests/flows", service="flows"):
    """Node a leads all partitions."""
    text = f'profile = "lan"\n[service.{service}]\nreplication = "leader-follower"\npartitions = {partitions}\n{settings}'
    with Cluster(f"{sys.argv[1]}/{program}", text,
                 node_settings={node: f"priority = {2 if node == 'a' else 1}\n{node_settings}" for node in "abc"}) as cluster:
        cluster.start("abc")
        cluster.wait_until_ready()
        leads = lambda own: own["role"] == "leader" if partitions == 1 else own["leader_partitions"] == partitions
        wait_for("node a to lead", lambda: leads(status(cluster)["services"][0]), limit_s=20)
        yield cluster


def status(cluster):
    return json.loads(cluster.get("a", "/api/v1/status"))


class Client(http.client.HTTPConnection):
    def __init__(self, cluster, node="a"):
        super().__init__("127.0.0.1", cluster.ports[node], timeout=60)

    def call(self, path, body=None):
        """Returns the JSON of the response, and appends the latency in ms to `latencies`."""
        started = time.monotonic()
        self.request("GET" if body is None else "POST", path if path[0] == "/" else BASE + path, body and json.dumps(body))
        response = self.getresponse()
        content = response.read()
        self.latencies = getattr(self, "latencies", []) + [(time.monotonic() - started) * 1000]
        if response.status != 200:
            raise RuntimeError(f"{path}: {response.status} {content.decode()}")
        return json.loads(content)


def p99(samples):
    return statistics.quantiles(samples, n=100, method="inclusive")[98]


def wrk(cluster, path, body, seconds=3, keys=1_000_000):
    """Returns the number of responses per second. KEY in `path` and `body` stands for a random number below `keys`."""
    lua = lambda text: "'" + text.replace("KEY", "' .. key .. '") + "'"
    script = cluster.directory / "load.lua"
    script.write_text(f"math.randomseed({random.getrandbits(30)})\nrequest = function() local key = math.random({keys}) - 1; "
                      f"return wrk.format('POST', {lua(BASE + path)}, nil, {lua(body)}) end\n")
    return float(re.search(r"Requests/sec:\s*(\S+)", run_wrk(cluster, script, seconds))[1])


def run_wrk(cluster, script, seconds):
    """Returns the output of wrk, or exits if a request has failed."""
    output = subprocess.run(["wrk", "-t1", "-c64", f"-d{seconds}s", "--timeout=10s", "-s", script, cluster.url("a")], stdout=subprocess.PIPE, text=True).stdout
    if re.search("Non-2xx|Socket errors", output):
        sys.exit("some requests failed:\n" + output)
    return output


def fill(client, key, count):
    for first in range(0, count, 10_000):
        client.call(f"shelf/{key}/Fill", {"from": first, "count": min(10_000, count - first)})


async def exchange(cluster, node, path, headers, body=None):
    reader, writer = await asyncio.open_connection("127.0.0.1", cluster.ports[node], limit=1 << 24)
    writer.write((f"{'POST' if body else 'GET'} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{headers}Content-Length: {len(body or '')}\r\n\r\n{body or ''}").encode())
    return reader, writer


def waiters():
    """1,000 clients wait for open requests while the leader is killed."""
    async def wait(cluster, number):
        for attempt in range(100):
            with contextlib.suppress(OSError):
                reader, writer = await exchange(cluster, "abc"[(number + attempt) % 3], f"{BASE}desk/d{number % 10}/Ask",
                                                f"Idempotency-Key: {number}\r\nPrefer: wait=60\r\nConnection: close\r\n", "{}")
                response = await reader.read()
                writer.close()
                if response.startswith(b"HTTP/1.1 200"):
                    return b'"released"' in response

    async def run(cluster):
        replies = asyncio.gather(*(wait(cluster, number) for number in range(1000)))
        handled = lambda: sum((cluster.request("b", "GET", f"{BASE}desk/d{i}")[1] or {}).get("count", 0) for i in range(10))
        await asyncio.to_thread(wait_for, "the requests", lambda: handled() >= 1000)
        cluster.kill("a")
        await asyncio.sleep(2)
        started = time.monotonic()
        for i in range(10):
            await asyncio.to_thread(Client(cluster, "b").call, f"desk/d{i}/Release", {"text": "released"})
        count = sum(map(bool, await replies))
        print(f"{count} of 1,000 clients had their reply {time.monotonic() - started:.2f} s after the release; {handled()} handlers have run")

    with running() as cluster:
        asyncio.run(run(cluster))


def idle_percent(cluster, seconds=8):
    before = {node: cluster.cpu_seconds(node) for node in "abc"}
    time.sleep(seconds)
    return max(cluster.cpu_seconds(node) - start for node, start in before.items()) * 100 / seconds


def million():
    """A million entities with one open request each. A fan-out sends the requests, because that is faster than HTTP."""
    with running() as cluster:
        idle, client = idle_percent(cluster), Client(cluster)
        fill(client, "s", 1_000_000)
        client.call("shelf/s/Change", {"operations": [{"kind": "askEach"}]})
        wait_for("the requests", lambda: cluster.request("a", "GET", BASE + "desk/r999999")[0] == 200, limit_s=900, interval_s=1)
        wait_for("the snapshots to end", lambda: idle_percent(cluster, 3) < 20, limit_s=300)
        print(f"busiest idle node: {idle:.1f} % of a core without open requests, {idle_percent(cluster):.1f} % with a million")
        client, cursor, count = Client(cluster, "b"), "", 0
        for _ in range(20):
            page = client.call(f"desk?limit=1000{cursor}")
            cursor, count = "&cursor=" + page["cursor"], count + len(page["keys"])
        print(f"20 pages with {count} keys: median {statistics.median(client.latencies):.0f} ms, worst {max(client.latencies):.0f} ms")
        client = Client(cluster, "b")
        for number in range(20):
            client.call(f"/api/v1/entities/flows/desk?key=r{number}")
        print(f"inspect: median {statistics.median(client.latencies):.1f} ms, worst {max(client.latencies):.1f} ms")


def log_bytes(cluster):
    """Returns the bytes that node a has sent to one of its two followers."""
    return sum(float(value) for value in re.findall(r"^understudy_link_sent_bytes_total\S* (\S+)", cluster.get("a", "/metrics"), re.M)) / 2


def rows():
    with running() as cluster:
        fill(Client(cluster), "s", 1_000_000)
        wait_for("the snapshots to end", lambda: idle_percent(cluster, 2) < 20, limit_s=300)
        ratios = []
        for _ in range(5):
            small, before = wrk(cluster, "follower/f/Reset", "{}"), log_bytes(cluster)
            row = wrk(cluster, "shelf/s/Change", '{"operations":[{"kind":"put","key":"rKEY","value":1}]}')
            ratios.append(row / small)
            size = (log_bytes(cluster) - before) / (3 * row)
        print(f"editing one of a million rows: {row:.0f}/s, {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) of a small state;",
              f"{size:.0f} bytes to a follower for each call")
        wait_for("the snapshots to end", lambda: idle_percent(cluster, 2) < 20, limit_s=300)
        client = Client(cluster)
        for _ in range(1000):
            client.call("shelf/s/Page", {"key": f"r{random.randrange(900_000)}", "limit": 100})
        print(f"reading 100 rows: median {statistics.median(client.latencies):.1f} ms, p99 {p99(client.latencies):.1f} ms")
        client.call("shelf/s/Change", {"operations": [{"kind": "eraseEntity"}]})
        print(f"erasing the entity: {client.latencies[-1]:.1f} ms")


def fan_out():
    with running(12) as cluster:
        client, light = Client(cluster), Client(cluster, "b")
        fill(client, "s", 100_000)
        started = time.monotonic()
        client.call("shelf/s/Change", {"operations": [{"kind": "fanOut"}]})
        handled = lambda: sum(float(value) for node in "abc" for value in re.findall(r"^understudy_handled_total\S*follower\S* (\S+)", cluster.get(node, "/metrics"), re.M))
        while len(getattr(light, "latencies", [])) % 10 or handled() < 100_000:
            light.call(f"shelf/light{random.randrange(100)}/Fill", {"count": 1})
            time.sleep(0.01)
        print(f"100,000 followers had the post after {time.monotonic() - started:.1f} s; other calls had a p99 of {p99(light.latencies):.0f} ms")


def watchers():
    room, count = "/api/v1/services/chat/room/hall/", 500

    async def watch(cluster, number, delays):
        reader, writer = await exchange(cluster, "abc"[number % 3], room + "Since", "Accept: text/event-stream\r\n")
        numbers = []
        while len(numbers) < count:
            for found, sent in re.findall(rb'"text":"(\d+) ([\d.]+)"', await reader.readuntil(b"\n\n")):
                numbers.append(int(found))
                delays.append((time.monotonic() - float(sent)) * 1000)
        return numbers == list(range(count))

    def say(cluster):
        client, started = Client(cluster), time.monotonic() + 1
        for number in range(count):
            time.sleep(max(0, started + number / 50 - time.monotonic()))
            client.call(room + "Say", {"text": f"{number} {started + number / 50:.4f}"})

    async def run(cluster):
        delays = []
        _, *complete = await asyncio.gather(asyncio.to_thread(say, cluster), *(watch(cluster, number, delays) for number in range(200)))
        print(f"{sum(complete)} of 200 watchers got all {count} posts in order; median {statistics.median(delays):.0f} ms, p99 {p99(delays):.0f} ms")

    with running(program="bin/chat", service="chat") as cluster:
        asyncio.run(run(cluster))


def rocksdb():
    """Appends rows of 10 KB until the table has ten times memory_max."""
    with running(settings='state = "rocksdb"', node_settings='memory_max = "256MiB"') as cluster:
        client, batch, count, started = Client(cluster), 100, 270_000, time.monotonic()
        for first in range(0, count, batch):
            operations = [{"kind": "put", "key": f"{number:07}", "bytes": 10_000} for number in range(first, first + batch)]
            wait_for("room", lambda: cluster.request("a", "POST", BASE + "shelf/s/Change", {"operations": operations})[0] == 200)
        print(f"{count} rows of 10 KB: {count / (time.monotonic() - started):.0f} rows/s")
        print("appends of small rows: %.0f/s" % wrk(cluster, "shelf/s/Change", '{"operations":[{"kind":"append"}]}'))
        for _ in range(200):
            client.call("shelf/s/Change", {"operations": [{"kind": "after", "key": f"{random.randrange(count):07}", "value": 100}]})
        peaks = [int(re.search(r"VmHWM:\s*(\d+)", open(f"/proc/{each.pid}/status").read())[1]) >> 10 for each in cluster.processes.values()]
        print(f"reading 100 such rows: median {statistics.median(client.latencies):.1f} ms, p99 {p99(client.latencies):.1f} ms; at most {max(peaks)} MiB resident")


def keys():
    """Up to 3,200 calls per second with idempotency keys go to one partition for 12 minutes, which is longer than a key lasts."""
    with running(1, node_settings='memory_max = "2GiB"', program="bin/counter", service="counter") as cluster:
        path, script = "/api/v1/services/counter/counter/", cluster.directory / "keys.lua"
        for minute in range(12):
            script.write_text(f"local n = 0\nrequest = function() n = n + 1; return wrk.format('POST', '{path}' .. n % 1000 .. '/Add', "
                              f"""{{['Idempotency-Key'] = '{minute}-' .. n}}, '{{"amount":1}}') end\n"""
                              "delay = function() return 20 end\n")
            output = run_wrk(cluster, script, 60)
            calls, slowest = int(re.search(r"(\d+) requests in", output)[1]), re.search(r"Latency +\S+ +\S+ +(\S+)", output)[1]
            used = [json.loads(cluster.get(node, "/api/v1/status"))["memory"]["used"] >> 20 for node in "abc"]
            own = status(cluster)["services"][0]
            print(f"{calls // 60} keyed calls per second, none refused, the slowest {slowest}: {used} MiB used, {own['idempotency_bytes'] >> 20} MiB of keys, "
                  f"the oldest {own['idempotency_oldest_ms']} ms", flush=True)


if __name__ == "__main__":
    measurements = {each.__name__: each for each in (waiters, million, rows, fan_out, watchers, rocksdb, keys)}
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(measurements):
        sys.exit(__doc__)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for name in sys.argv[2:] or measurements:
        measurements[name]()
