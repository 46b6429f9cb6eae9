#!/usr/bin/env python3
"""Usage: restarts_test.py PROGRAM...

Takes each bundled program with three nodes through a first start, a restart of each node, a restart of all, a join and `settings apply`.
After each step, the program must accept a write, and every node must give the answer that all writes so far imply. A feature that all
programs share can break just one of them, so every program in apps/ needs a row in ROWS.

A program with an address or a singleton also gets a rolling restart that only /readyz paces. No handover may wait for a lease to expire.
The nodes of kv also get SIGTERM with `--stop-wait`.
"""

import base64
import collections
import concurrent.futures
import contextlib
import hmac
import http.client
import json
import os
import pathlib
import socket
import subprocess
import sys
import time
import urllib.request

sys.dont_write_bytecode = True
ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests" / "support"))
from cluster import PATIENCE_S, Cluster, free_port, request, wait_for

PROFILE = 'profile = "lan"\n'
LONG_LEASE_S = 16  # Far longer than any handover. A new group waits for one lease, while the other rows run.


def tables_of(sample):
    """Returns the tables of the services in a configuration file of the repository."""
    text = (ROOT / sample).read_text().partition("[[node]]")[0]
    return "".join(text.partition("[service.")[1:])


class Row(Cluster):
    """The nodes of one program. Write number n counts from 1, and may be repeated until it succeeds."""

    is_elastic = True  # False if the program has neither joins nor shared settings.

    def __init__(self, program, settings, **options):
        self.own_ports = collections.defaultdict(free_port)  # For a protocol of the program.
        super().__init__(program, PROFILE + settings, joiners="d", **options)

    def write(self, node, n):
        """Returns true once write number `n` has succeeded."""
        return True

    def answer(self, node):
        raise NotImplementedError

    def expected(self, n):
        """Returns the right answer() after `n` writes."""
        raise NotImplementedError

    def edit_settings(self):
        """Changes a setting in the file that takes effect at a restart."""
        self.config.write_text(self.config.read_text() + "[log]\nretain_seconds = 3600\n")

    def call(self, node, path, body=None, key=None):
        """Returns the reply of a service, or None."""
        headers = {"Idempotency-Key": f"write-{key}"} if key else {}
        if path.startswith("house/account/") or path.endswith("/Restock"):
            headers |= {"Understudy-Caller": "mia", "Understudy-Groups": "cashiers,managers"}
        status, reply = self.request(node, "GET" if body is None else "POST", "/api/v1/services/" + path, body, headers)
        return reply if status == 200 else None


def service(sample, write, read, expected):
    """Returns the row of a program with an HTTP API. `write` maps n to a path and a body, and `read` maps a function like Row.call() to the
    answer."""

    class Service(Row):
        def __init__(self, program):
            super().__init__(program, tables_of(sample))

        def write(self, node, n):
            return write is None or self.call(node, *write(n), key=n) is not None

        def answer(self, node):
            return read(lambda *request: self.call(node, *request) or {})

        def expected(self, n):
            return expected(n)

    return Service


class Embedded(Row):
    """The first nodes run inside the sample's web server, which has no option to join."""

    def __init__(self, program):
        super().__init__(program, tables_of("apps/samples/embedded/embedded.toml"))

    def start(self, nodes):
        for node in nodes:
            if node in self.joiners:
                super().start(node)
                continue
            with open(self.directory / f"{node}.log", "ab") as log:
                self.processes[node] = subprocess.Popen([self.program, "serve", self.config.name, node, str(self.own_ports[node])], stdout=log,
                                                        stderr=log, cwd=self.directory, env=os.environ | {"WEBHOOK_SECRET": "secret", "PROXY_PASSWORD": "proxy"})

    def write(self, node, n):
        body = json.dumps({"event": n + 1, "customer": "ann", "cents": 10}).encode()
        port = self.own_ports["a" if node in self.joiners else node]
        signature = {"X-Signature": hmac.new(b"secret", body, "sha256").hexdigest()}
        with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{port}/webhook", body, signature), timeout=PATIENCE_S):
            return True

    def answer(self, node):
        by_proxy = {"Authorization": "Basic " + base64.b64encode(b"ann:proxy").decode()}
        port, login = (self.ports[node], {"Understudy-Caller": "ann"}) if node in self.joiners else (self.own_ports[node], by_proxy)
        return request(port, "GET", "/api/v1/services/payments/account/ann/Balance", headers=login)[1]

    def expected(self, n):
        return {"cents": 10 * n, "count": n}


class Starter(service("apps/samples/starter/shop.toml", None, lambda call: len(call("shop/customer/ann").get("tickets", [])), lambda n: n)):
    def write(self, node, n):
        return all(self.call(node, f"shop/ticket/t{n}/{step}", {"customer": "ann"}, f"{step}-{n}") is not None for step in ("Hold", "Buy"))


class Workers(Row):
    def __init__(self, program):
        super().__init__(program, "")

    def answer(self, node):
        return self.call(node, "dispatcher/CountPrimes", {"below": 1000})

    def expected(self, n):
        return {"count": 168, "nodes": sorted(self.processes)}


class Kv(Row):
    def __init__(self, program):
        super().__init__(program, tables_of("apps/demo/demo.toml"), redis=True)

    def send(self, node, command):
        with socket.create_connection(("127.0.0.1", self.redis_ports[node]), PATIENCE_S) as connection:
            connection.sendall(f"{command}\r\nQUIT\r\n".encode())
            return connection.makefile().readline().strip()

    def write(self, node, n):
        return self.send(node, f"SET key{n} x") == "+OK"

    def answer(self, node):
        return self.send(node, "DBSIZE")

    def expected(self, n):
        return f":{n}"


class Balance(Row):
    """Nodes a and b have public addresses, and the others are listed as they listen. The backend web2 is dead."""

    PUBLIC = {"a": "192.0.2.1", "b": "192.0.2.2"}

    def __init__(self, program):
        self.web_port, self.live = free_port(), ["127.0.0.1"]
        self.servers = [socket.create_server((f"127.0.0.{number}", self.web_port), backlog=4096) for number in (1, 3)]
        public = ", ".join(f'{node} = "{address}"' for node, address in self.PUBLIC.items())
        super().__init__(program, f'[zone]\nname = "example.test"\nns = {{ {public} }}\n' + self.backend(1) + self.backend(2))

    def backend(self, number):
        return f'[[backend]]\nname = "web{number}"\nserves = "www"\naddress = "127.0.0.{number}:{self.web_port}"\n'

    def _locations(self, node):
        yield from super()._locations(node)
        yield "dns", f"{'0.0.0.0' if node in self.PUBLIC else '127.0.0.1'}:{self.own_ports[node]}"

    def edit_settings(self):
        self.config.write_text(self.config.read_text().replace(self.backend(2), self.backend(3)))
        self.live.append("127.0.0.3")

    def dig(self, node, *question):
        return sorted(subprocess.run(["dig", "@127.0.0.1", "-p", str(self.own_ports[node]), "+short", *question],
                                     stdout=subprocess.PIPE, text=True).stdout.split())

    def answer(self, node):
        servers = [f"ns-{each}.example.test" for each in self.ports]
        return self.dig(node, "www.example.test"), self.dig(node, "example.test", "NS"), self.dig(node, *servers)

    def expected(self, n):
        nodes = sorted(self.processes)
        return self.live, [f"ns-{node}.example.test." for node in nodes], sorted(self.PUBLIC.get(node, "127.0.0.1") for node in nodes)


class Guard(Row):
    """Without addresses, the nodes need no privileges. The write puts node c into maintenance, which must outlast each restart."""

    is_elastic = False

    def __init__(self, program):
        super().__init__(program, '[vip]\naddresses = []\nsafety = "lease"\n', node_settings={"c": "priority = 200"})

    def write(self, node, n):
        return n > 1 or self.get("c", "/readyz") and self.request("c", "POST", "/api/v1/maintenance/on")[0] == 202

    def wait_until_ready(self):
        for node in "ab":
            self.wait_until(f"node {node} to be ready", lambda: self.get(node, "/readyz"))

    def answer(self, node):
        """Returns the roles of all nodes, and the role of the node that `node` takes for the active one."""
        def group(at):
            return (self.request(at, "GET", "/api/v1/status")[1] or {}).get("services", [{}])[0]

        active = group(node).get("leader")
        return sorted(group(each).get("role", "") for each in "abc"), active and group(active).get("role")

    def expected(self, n):
        return ["active", "ineligible", "passive"], "active"


ROWS = {
    "auction": service("apps/samples/auction/auction.toml", lambda n: ("house/account/ann/Deposit", {"amount": 10}),
                       lambda call: call("house/account/ann"), lambda n: {"balance": 10 * n}),
    "balance": Balance,
    "chat": service("apps/samples/chat/chat.toml", lambda n: ("chat/room/hall/Say", {"text": str(n)}),
                    lambda call: [post["text"] for post in call("chat/room/hall/Since", {}).get("posts", [])],
                    lambda n: [str(i + 1) for i in range(n)]),
    "counter": service("apps/samples/counter/counter.toml", lambda n: ("counter/counter/visits/Add", {"amount": 1}),
                       lambda call: call("counter/counter/visits"), lambda n: {"value": n}),
    "embedded": Embedded,
    "guard": Guard,
    "kv": Kv,
    "orders": service("apps/samples/orders/orders.toml", lambda n: ("orders/product/tea/Restock", {"count": 5}),
                      lambda call: call("orders/product/tea"), lambda n: {"stock": 5 * n, "price": 0}),
    "serials": service("apps/samples/serials/serials.toml", None, lambda call: sorted(call("dispenser/Next", {})), lambda n: ["node", "number"]),
    "starter": Starter,
    "tags": service("apps/samples/tags/tags.toml", lambda n: ("tags/item/hat/Tag", {"add": [f"{n:02}"]}),
                    lambda call: sorted(call("tags/item/hat").get("tags", [])), lambda n: [f"{i + 1:02}" for i in range(n)]),
    "throttle": service("apps/samples/throttle/throttle.toml", None, lambda call: list(call("throttle/Acquire", {})), lambda n: ["waitedMs"]),
    "workers": Workers,
}
# The group that has a lease, and its table.
LEASES = {
    "guard": ("vip", '[vip]\naddresses = []\nsafety = "lease"\n'),
    "throttle": ("throttle", "[singleton.throttle]\n"),
    "workers": ("dispatcher", "[singleton.dispatcher]\n"),
}
WITHOUT_NODES = {"cli", "demo", "lab", "samples"}


class Walk:
    """Takes the nodes of one row through the steps."""

    def __init__(self, row):
        self.row, self.writes = row, 0

    def check(self, step, writer):
        row, answers = self.row, {}
        self.writes += 1
        try:
            row.wait_until("a write", lambda: row.write(writer, self.writes))
            for node in row.processes:
                row.wait_until(f"the right answer of node {node}",
                               lambda: answers.update({node: row.answer(node)}) or answers[node] == row.expected(self.writes))
            row.wait_until_ready()
        except (RuntimeError, TimeoutError) as error:
            raise AssertionError(f"{row.program.name}, after {step}: {error}; expected {row.expected(self.writes)}, got {answers}") from None

    def restart(self, nodes):
        stopping = {node: self.row.processes.pop(node) for node in nodes}
        for process in stopping.values():
            process.terminate()
        codes = {node: process.wait(PATIENCE_S) for node, process in stopping.items()}
        assert not any(codes.values()), f"{self.row.program.name} exited with {codes}"
        self.row.start(nodes)

    def run(self):
        row = self.row
        row.start("abc")
        self.check("the first start", "a")
        if row.is_elastic:  # A node that restarts without the stored settings would only read its file again.
            row.wait_until("the stored settings", lambda: all((row.directory / node / "cluster-view").exists() for node in "abc"))
        for node in "abc":
            self.restart(node)
            self.check(f"a restart of node {node}", node)
        self.restart("abc")
        self.check("a restart of all nodes", "b")
        if not row.is_elastic:
            return
        row.start("d")
        self.check("a join", "d")
        row.edit_settings()
        row.wait_until("the settings to be applied", lambda: subprocess.run(
            [row.program, "settings", "apply", "--config", row.config], capture_output=True).returncode == 0)
        for node in "abcd":
            row.wait_until(f"the settings to reach node {node}",
                           lambda: (row.request(node, "GET", "/api/v1/status")[1] or {}).get("settings_outdated"))
        self.restart("abcd")
        self.check("settings apply and a restart", "c")
        row.wait_until_healthy("d")


def walk(program):
    with ROWS["starter" if program.name == "shop" else program.name](program) as row:
        Walk(row).run()


def restart_in_turn(program):
    group, table = LEASES[program.name]
    with Row(program, f"{table}lease_ms = {LONG_LEASE_S * 1000}\n") as row:
        def holder():
            for node in row.processes:
                services = (row.request(node, "GET", "/api/v1/status")[1] or {}).get("services", [])
                if any(each["name"] == group and each["role"] == "active" for each in services):
                    return node

        row.start("abc")
        first = row.wait_until("the first holder", holder)
        row.wait_until_healthy("a")
        # The first holder stops first. If its election was contested, a granter may have stored a newer epoch than the holder's,
        # and would have to outwait that epoch after a restart.
        for node in first + "abccba":
            row.wait_until_ready()
            stopped_at, process = time.monotonic(), row.processes.pop(node)
            process.terminate()
            process.wait(PATIENCE_S)
            row.wait_until("a holder", holder)
            assert time.monotonic() - stopped_at < LONG_LEASE_S / 2, f"after the stop of node {node}, {group} waited for a lease to expire"
            row.start(node)


def stop_when_dispensable(program):
    with ROWS[program.name](program) as row:
        def exited():
            return [node for node, process in row.processes.items() if process.poll() is not None]

        def start(nodes):
            row.start(nodes, "--stop-wait", "3600")

        def await_waiting(node):
            wait_for(f"node {node} to wait", lambda: f"{node} waits for a caught-up quorum" in row.output(node))

        start("abc")
        row.wait_until_ready()
        row.wait_until_healthy("c")
        row.processes["b"].terminate()
        wait_for("node b to be unready", lambda: row.request("b", "GET", "/readyz")[0] == 503)
        row.processes["a"].terminate()
        await_waiting("a")
        assert ["a", "stopping"] in [line.split()[:2] for line in row.run("status", "--config", row.config.name).splitlines()]
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", row.ports["a"])) as client:
            client.request("GET", "/healthz")
            assert client.getresponse().getheader("Connection") == "close"
        assert wait_for("a node to stop", exited) == ["b"]
        wait_for("a write through the waiting node", lambda: row.write("a", 1))
        start("b")
        assert wait_for("the second node to stop", exited) == ["a"]
        row.processes["c"].terminate()
        await_waiting("c")
        row.processes["b"].terminate()  # No node stays.
        assert not any(process.wait(PATIENCE_S) for process in row.processes.values())


folders = {each.name for each in [*ROOT.glob("apps/*"), *ROOT.glob("apps/samples/*")] if each.is_dir()} - WITHOUT_NODES
assert folders == set(ROWS), f"these programs need a row, or no longer exist: {folders ^ set(ROWS)}"
programs = [path for each in sys.argv[1:] if (path := pathlib.Path(each)).name not in WITHOUT_NODES]
jobs = [(walk, each) for each in programs] + [(restart_in_turn, each) for each in programs if each.name in LEASES]
jobs += [(stop_when_dispensable, each) for each in programs if each.name == "kv"]
with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:  # The rows mostly wait for elections and leases.
    walks = [pool.submit(*each) for each in jobs]
failures = [f"{program.name}: {each.exception()!r}" for (_, program), each in zip(jobs, walks) if each.exception()]
sys.exit("\n".join(failures) or 0)
