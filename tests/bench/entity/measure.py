#!/usr/bin/env python3
"""Measures entities with three node processes of the test program `courier` on loopback.

Usage: tests/bench/entity/measure.py BUILD_DIRECTORY [timers] [latency] [watchers] [backlog]

Requires wrk and the ports 7561 to 7583. Each measurement starts a new cluster, and the script stops
the processes that it has started.
"""
import contextlib, http.client, json, os, re, resource, socket, statistics, subprocess, sys, tempfile, time

NODES = (1, 2, 3)
BASE = "/api/v1/services/kv/"


def request(node, method, path, body=None, connection=None):
    connection = connection or http.client.HTTPConnection("127.0.0.1", 7570 + node, timeout=30)
    connection.request(method, path, None if body is None else json.dumps(body))
    response = connection.getresponse()
    content = response.read()
    if response.status != 200:
        raise OSError(f"{path}: {response.status} {content.decode()}")
    return json.loads(content)


def wait_for(condition, seconds=120, pause=0.02):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if result := condition():
                return result
        time.sleep(pause)
    sys.exit("timed out")


def status(node):
    return request(node, "GET", "/api/v1/status")


def outbox(node):
    return status(node)["outboxes"][0]


def leader():
    return int(wait_for(lambda: status(1)["services"][0]["leader"])[1])


@contextlib.contextmanager
def cluster(partitions, profile="local", memory_max=None):
    with tempfile.TemporaryDirectory() as work:
        with open(f"{work}/c.toml", "w") as out:
            out.write(f'[cluster]\nname = "bench"\nprofile = "{profile}"\n[service.kv]\nreplication = "leader-follower"\npartitions = {partitions}\n')
            for n in NODES:
                out.write(f'[[node]]\nname = "n{n}"\naddress = "127.0.0.1:756{n}"\nadmin = "127.0.0.1:757{n}"\ndata = "{work}/{n}"\n')
                out.write(f'memory_max = "{memory_max}"\n' if memory_max else "")
        program = [f"{sys.argv[1]}/tests/courier", "run", "--config", f"{work}/c.toml", "--node"]
        nodes = {n: subprocess.Popen(program + [f"n{n}"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for n in NODES}
        try:
            wait_for(lambda: all(request(n, "GET", "/readyz") for n in NODES))
            time.sleep(1)
            yield nodes
        finally:
            for each in nodes.values():
                each.kill()
                each.wait()


def start_load(node, path, body, seconds=4, clients=64, keys=100_000, delay_ms=0):
    """Starts wrk. KEY in `path` and `body` stands for a random number up to `keys`."""
    script = tempfile.NamedTemporaryFile("w", suffix=".lua")
    lua = lambda text: "'" + text.replace("KEY", "' .. key .. '") + "'"
    script.write(f"request = function() local key = math.random({keys}); return wrk.format('POST', {lua(BASE + path)}, nil, {lua(body)}) end\n")
    script.write(f"delay = function() return {delay_ms} end\n" if delay_ms else "")
    script.flush()
    command = ["wrk", "-t1", f"-c{clients}", f"-d{seconds}s", "-s", script.name, f"http://127.0.0.1:757{node}"]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True), script


def rate_of(load):
    output = load[0].communicate()[0]
    if re.search("Non-2xx|Socket errors", output):
        sys.exit("some requests failed:\n" + output)
    return float(re.search(r"Requests/sec:\s*(\S+)", output)[1])


ADD = ("sink/kKEY/Add", '{"amount":1}')


def cpu_percent(nodes, seconds=10):
    ticks = lambda each: sum(map(int, open(f"/proc/{each.pid}/stat").read().split()[13:15]))
    before = [ticks(each) for each in nodes.values()]
    time.sleep(seconds)
    return max(ticks(each) - start for each, start in zip(nodes.values(), before)) * 100 / os.sysconf("SC_CLK_TCK") / seconds


def memory_mib(process, field="VmRSS"):
    return int(re.search(field + r":\s*(\d+)", open(f"/proc/{process.pid}/status").read())[1]) // 1024


def timers():
    with cluster(1) as nodes:
        idle = cpu_percent(nodes)
        for key in range(1000):
            request(1, "POST", f"{BASE}source/k{key}/Arm", {"delayMs": 3_600_000, "count": 1000})
        wait_for(lambda: all(outbox(n)["timers"] == 1_000_000 for n in NODES))
        time.sleep(8)  # Lets the snapshot finish.
        print(f"busiest idle node: {idle:.1f} % of a core without timers, {cpu_percent(nodes):.1f} % with a million;",
              memory_mib(nodes[1]), "MiB")
        old = leader()
        other = old % 3 + 1
        request(other, "POST", f"{BASE}source/due/Arm", {"delayMs": 30, "count": 1000})
        nodes[old].kill()
        state = wait_for(lambda: (found := request(other, "GET", f"{BASE}source/due"))["rings"] == 1000 and found)
        print(f"1,000 timers that were due during a failover fired at most {state['lateMs']} ms late")


def open_watch(node, key, receive_buffer=None):
    stream = socket.socket()
    if receive_buffer:
        stream.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
    stream.connect(("127.0.0.1", 7570 + node))
    stream.sendall(f"GET {BASE}sink/{key} HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n".encode())
    return stream


def latency():
    with cluster(1):
        first = leader()
        full = rate_of(start_load(first, *ADD))
        # Pauses between the requests of 64 clients bring the rate to about half of the maximum.
        load = start_load(first, *ADD, seconds=12, delay_ms=max(1, round(64_000 / full * 1.3)))
        stream, connection = open_watch(first % 3 + 1, "watched"), http.client.HTTPConnection("127.0.0.1", 7570 + first)
        delays, received = [], b""
        while load[0].poll() is None:
            count = request(first, "POST", f"{BASE}sink/watched/Add", {"amount": 1}, connection)["count"]
            acknowledged = time.monotonic()
            while b'"count":%d,' % count not in received:
                received = received[-200:] + stream.recv(4096)
            delays.append((time.monotonic() - acknowledged) * 1000)
            time.sleep(0.005)
        print(f"watcher on a follower, at {rate_of(load):.0f} of {full:.0f} calls/s: median {statistics.median(delays):.1f} ms,",
              f"p99 {statistics.quantiles(delays, n=100)[98]:.1f} ms after the acknowledgement ({len(delays)} writes)")


def watchers():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for keys in (1, 1000):
        with cluster(1) as nodes:
            first, ratios = leader(), []
            for _ in range(5):
                alone = rate_of(start_load(first, *ADD, seconds=3, keys=keys))
                streams = [open_watch(first, f"k{i % keys + 1}", receive_buffer=4096) for i in range(1000)]
                before = memory_mib(nodes[first])
                ratios.append(rate_of(start_load(first, *ADD, seconds=3, keys=keys)) / alone)
                after = memory_mib(nodes[first])
                for each in streams:
                    each.close()
                time.sleep(1.2)
            print(f"1,000 watchers of {keys} entities that never read: writes at {statistics.median(ratios):.2f}",
                  f"({min(ratios):.2f} to {max(ratios):.2f}); {before} MiB before and {after} MiB after the last round")


def backlog():
    """Runs a light client beside backlogs of handlers that compute for 40 ms each."""
    slow = {"behavior": "compute"}
    cases = (("1,000 messages", 1, [("source/k/Emit", {"to": "hot", "count": 1000, "asNote": True, **slow})]),
             ("250 timers", 1, [("source/k/Arm", {"count": 250, **slow})]),
             ("480 messages in 12 partitions", 12,
              [(f"source/k{i}/Emit", {"to": f"hot{i % 7}", "count": 10, "asNote": True, **slow}) for i in range(48)]))
    for name, partitions, calls in cases:
        with cluster(partitions, "lan", "256MiB") as nodes:
            time.sleep(12 if partitions > 1 else 0)  # Lets the leaders balance.
            epochs = lambda: sum(each["epoch"] for each in status(1)["services"])
            first_epochs, started, latencies, failures = epochs(), time.monotonic(), [], 0
            for path, body in calls:
                request(1, "POST", BASE + path, body)
            while len(latencies) % 10 or any(outbox(n)["messages"] + outbox(n)["timers"] for n in NODES):
                sent = time.monotonic()
                try:
                    request(NODES[len(latencies) % 3], "POST", f"{BASE}sink/light{len(latencies) % 16}/Add", {"amount": 1})
                except OSError:
                    failures += 1
                latencies.append((time.monotonic() - sent) * 1000)
                time.sleep(0.01)
            print(f"{name}: worked off in {time.monotonic() - started:.0f} s; {failures} of {len(latencies)} light calls failed,",
                  f"p99 {statistics.quantiles(latencies, n=100, method='inclusive')[98]:.0f} ms; {epochs() - first_epochs} elections;",
                  f"at most {max(memory_mib(each, 'VmHWM') for each in nodes.values())} MiB")


if __name__ == "__main__":
    measurements = {each.__name__: each for each in (timers, latency, watchers, backlog)}
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(measurements):
        sys.exit(__doc__)
    for name in sys.argv[2:] or measurements:
        measurements[name]()
