"""The floods of `hostile_test.py --floods`, each beside a quiet client on every port of the flooded node."""

import concurrent.futures
import contextlib
import functools
import itertools
import multiprocessing
import resource
import socket
import time
import uuid

from cluster import PATIENCE_S, Cluster, free_port, request

OFFENDER = "127.0.0.2"
TARGET = "b"  # A follower of all partitions.
USERS = {"quiet": "write", "eve": "write --prefix eve:", "web": "write --impersonate"}


class FloodedCluster(Cluster):
    def __init__(self, program, partitions, memory_max):
        self.line_ports = {key: free_port() for key in ("lines", "other")}
        settings = dict.fromkeys("abc", f'memory_max = "{memory_max}"\n')
        settings["a"] += "priority = 2"
        settings[TARGET] += "".join(f'{key} = "127.0.0.1:{port}"\n' for key, port in self.line_ports.items())
        # With the long timeout, a slow machine fails no request.
        super().__init__(program, 'profile = "lan"\nusers = "users.toml"\nanonymous = "read"\n[timing]\nrequest_timeout_ms = 60000\n'
                         + "".join(f"[service.{name}]\npartitions = {partitions}\n" for name in ("kv", "tallies")),
                         redis=True, http_port=True, node_settings=settings)
        self.secrets = {user: self.run(*f"users add {user} --role {role} --file users.toml".split(), check=True).split()[-1]
                        for user, role in USERS.items()}

    def write(self, user, path, body, *, ports=None, key_prefix="", headers={}):
        """Sends a write with a new idempotency key. Returns the error, or "" after a success."""
        headers = {"Authorization": "Bearer " + self.secrets[user], "Idempotency-Key": key_prefix + uuid.uuid4().hex, **headers}
        status, reply = request((ports or self.http_ports)[TARGET], "POST", "/api/v1/services/" + path, body, headers)
        return "" if status == 200 else f"{status} {reply}"

    def connect(self, source=OFFENDER):
        return socket.create_connection(("127.0.0.1", self.line_ports["lines"]), PATIENCE_S, (source, 0))

    def await_tally(self, key, expected):
        def count():
            return int(self.request(TARGET, "GET", "/api/v1/services/tallies/tally/" + key)[1].get("count", 0))
        self.wait_until(f"{expected} calls to {key}", lambda: count() == expected)


def exchange(port, sent, expected):
    try:
        with socket.create_connection(("127.0.0.1", port), PATIENCE_S) as client, client.makefile("rb") as replies:
            client.sendall(sent.encode())
            received = b"".join(replies.readline() for _ in expected.splitlines()).decode()
            return "" if received == expected else received or "closed"
    except OSError as error:
        return str(error)


def quiet_requests(cluster):
    """Returns the quiet client's request for each port, as a function that returns an error or ""."""
    def probe(ports):
        status = request(ports[TARGET], "GET", "/healthz")[0]
        return "" if status == 200 else f"status {status}"

    login = f"AUTH {cluster.secrets['quiet']}\r\n"
    requests = {"redis": functools.partial(exchange, cluster.redis_ports[TARGET], login + "SET quiet 1\r\n", "+OK\r\n" * 2)}
    for key, ports in (("admin", cluster.ports), ("http", cluster.http_ports)):
        requests[key] = functools.partial(cluster.write, "quiet", "tallies/tally/quiet/Runs", {}, ports=ports)
        requests[key + " /healthz"] = functools.partial(probe, ports)
    for key, port in cluster.line_ports.items():
        requests[key] = functools.partial(exchange, port, "q", "done\n")
    return requests


def quiet_client(cluster, stop, results):
    """Sends (latency, error) of all requests, by port. Goes on for a moment, because idempotency keys outlast their flood."""
    def repeat(send):
        samples = []
        for _ in itertools.chain(iter(stop.is_set, True), range(10)):
            started = time.monotonic()
            error = send()
            samples.append((time.monotonic() - started, error))
            time.sleep(0.02)
        return samples

    requests = quiet_requests(cluster)
    with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
        results.send(dict(zip(requests, pool.map(repeat, requests.values()))))


def repeat_writes(count, write):
    """Returns the errors of `count` writes, of which 16 run at a time."""
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        return list(filter(None, pool.map(write, range(count))))


def require_full_share(errors):
    assert any("idempotency keys" in each for each in errors), f"the flood has not filled its share: {errors[:1]}"


def keys_of_one_user(cluster):
    command = lambda *words: cluster.write("eve", "kv/Command", {"arguments": words})
    for i in range(48):
        command("SET", f"eve:{i}", "v" * 130_000)
    require_full_share(repeat_writes(900, lambda i: command("GETEX", f"eve:{i % 48 if i > 500 else 0}", "EX", "9000")))


def keys_of_visitors(cluster):
    require_full_share(repeat_writes(700, lambda i: cluster.write(
        "web", f"tallies/tally/{i}/Runs", {"count": 130_000}, headers={"Understudy-Caller": f"visitor{i}"})))


def temporary_keys(cluster):
    errors = repeat_writes(2500, lambda i: cluster.write("web", f"tallies/tally/{i}/Runs", {"count": 32 << 10}, key_prefix="understudy-300-"))
    assert not errors, f"{len(errors)} writes like those of the C++ client have failed: {errors[0]}"


def many_callers(cluster):
    clients = [cluster.connect() for _ in range(1000)]
    for each in clients:
        each.sendall(b"abcdefghij" * 15)
    cluster.await_tally("j", 15 * len(clients))


def hang_ups(cluster):
    for _ in range(5):
        with cluster.connect() as client:
            client.sendall(b"h     " * 2000)
    cluster.await_tally("h", 10_000)


def mass_departure(cluster):
    count = min(11_000, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 8)
    calls_each = 33_000 // count  # More than a gateway admits, even if few files may be open.
    with contextlib.ExitStack() as clients:
        for _ in range(count):
            clients.enter_context(cluster.connect()).sendall(b"!" * calls_each + b"c")
        cluster.await_tally("c", count)
    cluster.await_tally("departures", calls_each * count)


FLOODS = {flood.__name__.replace("_", "-"): (flood, memory_max) for flood, memory_max in (
    (keys_of_one_user, "256MiB"), (keys_of_visitors, "256MiB"), (temporary_keys, "256MiB"),
    (many_callers, "1GiB"), (hang_ups, "256MiB"), (mass_departure, "2GiB"))}


def run_flood(program, name, partitions):
    """Prints one row. Returns True if 99 % of the quiet requests at each port have succeeded, and all probes got an answer."""
    flood, memory_max = FLOODS[name]
    with FloodedCluster(program, partitions, memory_max) as cluster:
        cluster.start("abc")
        cluster.wait_until_ready()
        cluster.wait_until_healthy(TARGET)
        forked = multiprocessing.get_context("fork")
        stop, (results, results_input) = forked.Event(), forked.Pipe(duplex=False)
        forked.Process(target=quiet_client, args=(cluster, stop, results_input), daemon=True).start()
        results_input.close()
        flood(cluster)
        stop.set()
        by_port = results.recv()
    violations = []
    for port, samples in by_port.items():
        errors = [error for _, error in samples if error]
        if len(errors) > (0 if "healthz" in port else len(samples) // 100):
            violations.append(f"{port}: {errors[0][:160]}")
    samples = sum(by_port.values(), [])
    print(f"{name}, {partitions} partitions: {sum(bool(error) for _, error in samples)} of {len(samples)} quiet requests failed,",
          f"the slowest took {max(samples)[0] * 1000:.0f} ms", *violations, flush=True)
    return not violations
