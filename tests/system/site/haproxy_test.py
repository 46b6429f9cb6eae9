#!/usr/bin/env python3
"""Puts deploy/haproxy/haproxy.cfg before three nodes with TLS, each in a network namespace of its own.

A visitor counts its failures while other addresses flood the site, and while nodes die, fall silent, are cut off, or stop.

Usage: haproxy_test.py SITE_PROGRAM
"""

import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import re
import resource
import select
import socket
import ssl
import subprocess
import sys
import threading
import time

sys.dont_write_bytecode = True
ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support"))
from cluster import PATIENCE_S, Cluster, wait_for

COUNTER = "/api/v1/services/site/counter"
ADDRESSES = {"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3"}
PROXY = "10.0.0.50"
SETTINGS = """profile = "lan"
auto_init = true
users = "users.toml"
anonymous = "write"
http_hosts = ["nodes.example.org"]
[service.site]"""
WATCH = {"Accept": "text/event-stream"}
ADD = b'{"amount": 1}'
LARGE_ADD = ADD.rjust(40_000)  # Exceeds the proxy's buffer.
FAILOVER_S = 5  # What the docs promise.
PACE_S = 0.05  # Keeps a visitor below the rate that the proxy allows an address.
new_addresses = (f"127.0.1.{number}" for number in itertools.count(1))


class Site(Cluster):
    """The nodes at the addresses of the shipped file, and the proxy."""

    def __init__(self, program):
        script = f"mount -t tmpfs none /run; ip link set lo up; ip link add br0 up type bridge; ip address add {PROXY}/24 dev br0"
        for node, address in ADDRESSES.items():
            script += f"""
                ip netns add {node}; ip link add to-{node} up master br0 type veth peer name e0 netns {node}
                ip -n {node} address add {address}/24 dev e0; ip -n {node} link set e0 up; ip -n {node} link set lo up"""
        subprocess.run(["sh", "-ec", script], check=True)
        super().__init__(program, SETTINGS, tls=True, node_settings=dict.fromkeys("abc", 'memory_max = "256MiB"'))
        self.secret = self.run(*"users add ann --role operate --file users.toml".split(), check=True).split()[-1]
        self.run(*"certs init --dir certs --config cluster.toml".split(), check=True)
        for node in "abc":
            self.run(*f"certs node {node} --dir certs --config cluster.toml".split(), check=True)
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site -keyout key.pem "
                       "-out public.pem -addext subjectAltName=IP:127.0.0.1 && cat public.pem key.pem >site.pem",
                       shell=True, cwd=self.directory, check=True, capture_output=True)
        self.browser_tls = ssl.create_default_context(cafile=self.directory / "public.pem")
        self.adds = collections.Counter()  # The statuses of the POSTs to the counter "own".

    def _locations(self, node):
        own = ADDRESSES[node]
        return {**dict(super()._locations(node)), "address": own + ":7101", "admin": own + ":8101", "http": own + ":8111"}.items()

    def start_node(self, node):
        self.start(node, "--stop-wait", "60", wrapper=("ip", "netns", "exec", node))

    @contextlib.contextmanager
    def running_proxy(self):
        """Edits only the paths, and drops the change of the user, for which the namespace has no id."""
        text = (ROOT / "deploy/haproxy/haproxy.cfg").read_text()
        edits = {"/etc/ssl/site/": "", "/etc/understudy/": "certs/", "log /dev/log": "log stdout format raw",
                 "chroot /var/lib/haproxy": "", "user haproxy": "", "group haproxy": ""}
        for old, new in edits.items():
            assert old in text, old
            text = text.replace(old, new)
        (self.directory / "haproxy.cfg").write_text(text)
        command = ["/usr/sbin/haproxy", "-dW", "-db", "-f", "haproxy.cfg"]
        with open(self.directory / "haproxy.log", "ab") as log:
            proxy = subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log)
        with proxy:
            try:
                yield
            except BaseException:
                print(self.output("haproxy")[-6000:])
                raise
            finally:
                proxy.kill()

    def is_in_use(self, node, backend="ready_nodes"):
        """Returns True unless the proxy's last word about the node is DOWN."""
        return re.findall(rf"Server {backend}/{node} is (UP|DOWN)", self.output("haproxy"))[-1:] != ["DOWN"]

    def admin(self, node, path):
        """Returns the JSON of a GET at the node's address `admin`, or None unless the status is 200."""
        connection = http.client.HTTPSConnection(ADDRESSES[node], 8101, timeout=PATIENCE_S, context=self._tls_context)
        with contextlib.closing(connection):
            connection.request("GET", path, headers={"Authorization": "Bearer " + self.secret})
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else None

    def await_all_nodes(self):
        self.wait_until("ready nodes", lambda: all(self.admin(node, "/readyz") and self.is_in_use(node) for node in "abc"))
        self.wait_until("the proxy", lambda: self.ask(next(new_addresses), "GET", "/") == 200, interval_s=1)

    def leader(self):
        return self.wait_until("a leader", lambda: self.admin("a", "/api/v1/status")["services"][0].get("leader"))

    @contextlib.contextmanager
    def dropping(self, node, addresses):
        """Drops all packets between `node` and `addresses`, without a reset."""
        others = ", ".join(addresses)
        rules = f"""table ip fault {{
            chain in {{ type filter hook input priority 0; ip saddr {{ {others} }} drop; }}
            chain out {{ type filter hook output priority 0; ip daddr {{ {others} }} drop; }}
        }}"""
        subprocess.run(["ip", "netns", "exec", node, "nft", "-f", "-"], input=rules, text=True, check=True)
        yield
        subprocess.run(["ip", "netns", "exec", node, "nft", "delete table ip fault"], check=True)

    def connect(self, address):
        connection = http.client.HTTPSConnection("127.0.0.1", timeout=PATIENCE_S, source_address=(address, 0), context=self.browser_tls)
        return contextlib.closing(connection)

    def ask(self, address, method, path, body=None, headers=None):
        """Sends a request on a new connection. Returns the status, or 0."""
        with self.connect(address) as connection:
            return status_of(connection, method, path, body, headers)

    def visit(self, rounds):
        """Returns the statuses of a new visitor's requests, and the servers that the proxy has chosen for them."""
        address, statuses = next(new_addresses), []
        for _, body in zip(range(rounds), itertools.cycle((ADD, LARGE_ADD))):
            statuses.append(self.ask(address, "POST", COUNTER + "/own/Add", body, {"Origin": "https://127.0.0.1"}))
            self.adds[statuses[-1]] += 1
            statuses.append(self.ask(address, "GET", COUNTER + "/own", headers=WATCH))
            statuses.append(self.ask(address, "GET", "/"))
            statuses.append(self.ask(address, "GET", COUNTER + "/own"))
            time.sleep(4 * PACE_S)
        return statuses, self.routes_of(address)

    def routes_of(self, address):
        """Returns the logged servers of the requests from `address`, with the number of retries, such as ("ready_nodes/a", "0")."""
        return set(re.findall(rf"^{re.escape(address)}:.* router (\S+) .* \d+/\d+/\d+/\d+/\+?(\d+) \d+/\d+ ", self.output("haproxy"), re.M))


def status_of(connection, method, path, body=None, headers=None):
    """Returns the status, or 0 without a response. A watch succeeds with its first event."""
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        if response.headers["Content-Type"] == "text/event-stream":
            return 200 if any(line.startswith(b"data: ") for line in response) else 0
        response.read()
        return response.status
    except (OSError, http.client.HTTPException):
        return 0


def open_watch(site, stack, address):
    """Returns the response to a watch that stays open until `stack` is closed."""
    connection = stack.enter_context(site.connect(address))
    connection.request("GET", COUNTER + "/own", headers=WATCH)
    return stack.enter_context(connection.getresponse())


def start_large_add(site, stack, address, key):
    """Returns a connection that has sent all but the last byte of a call, which is thus in progress at a node."""
    connection = stack.enter_context(site.connect(address))
    connection.request("POST", f"{COUNTER}/{key}/Add", LARGE_ADD[:-1], {"Content-Length": str(len(LARGE_ADD))})
    return connection


# -- What passes the proxy


def check_requests(site):
    address = next(new_addresses)
    curl = ["curl", "-sS", "--noproxy", "*", "--cacert", site.directory / "public.pem", "-o", os.devnull, "-w"]
    assert subprocess.check_output([*curl, "%{http_version} %{http_code}", "https://127.0.0.1/app.js"], text=True) == "2 200"
    redirect = subprocess.check_output([*curl, "%{http_code} %{redirect_url}", "http://127.0.0.1/a?b"], text=True)
    assert redirect == "308 https://127.0.0.1/a?b", redirect

    assert site.ask(address, "POST", COUNTER + "/x%2Fy/Add", ADD) == 200
    assert site.admin("a", COUNTER + "/x%2Fy")["value"] == 1
    assert site.ask(address, "POST", COUNTER + "/k/Add", ADD, {"Origin": "https://other.example.org"}) == 403
    assert site.ask(address, "POST", COUNTER + "/k/Add", None, {"Content-Length": str(2**20 + 1)}) == 413
    assert site.ask(address, "POST", COUNTER + "/k/Add", ADD.rjust(2**20)) == 200
    with site.connect(address) as connection:
        impostor = {"Authorization": "Bearer bob", "Understudy-Caller": "eve", "Understudy-Groups": "admins"}
        connection.request("POST", "/api/v1/services/site/note/n/Echo", "{}", impostor)
        assert json.load(connection.getresponse())["name"] == "bob"

    with contextlib.ExitStack() as stack:
        statuses = [open_watch(site, stack, address).status for _ in range(21)]
        assert statuses == [200] * 20 + [429], statuses
    wait_for("room for a watch", lambda: site.ask(address, "GET", COUNTER + "/own", headers=WATCH) == 200)

    with contextlib.ExitStack() as stack:
        uploads = [start_large_add(site, stack, address, "k") for _ in range(9)]
        first = wait_for("a refusal", lambda: [each for each in uploads if has_ended(each.sock)])[0]
        assert first.getresponse().status == 429

    hello = subprocess.run(f"openssl s_client -connect {ADDRESSES['a']}:8111".split(), input="", capture_output=True, text=True)
    assert "Acceptable client certificate CA names" in hello.stdout, "a browser would offer any certificate"


# -- The floods. Each comes from `address`, and lasts until `stack` is closed.


def hold(site, stack, address, start):
    for _ in range(200):
        with contextlib.suppress(OSError):  # The proxy refuses the connections beyond its limit.
            connection = stack.enter_context(site.connect(address))
            connection.connect()
            connection.sock.sendall(start.encode())


def unfinished_uploads(site, stack, address):
    hold(site, stack, address, f"POST {COUNTER}/k/Add HTTP/1.1\r\nHost: site\r\nContent-Length: 10000\r\n\r\n{{")


def unfinished_large_uploads(site, stack, address):
    hold(site, stack, address, f"POST {COUNTER}/k/Add HTTP/1.1\r\nHost: site\r\nContent-Length: {2**20}\r\n\r\n" + " " * 1_000_000)


def watches(site, stack, address):
    hold(site, stack, address, f"GET {COUNTER}/k HTTP/1.1\r\nHost: site\r\nAccept: text/event-stream\r\n\r\n")


@contextlib.contextmanager
def closing_on_error(connection):
    """Lets the next request of a failed connection connect again."""
    try:
        yield
    except (OSError, http.client.HTTPException):
        connection.close()


def slow_calls_and_a_dead_leader(site, stack, address):
    has_ended = threading.Event()

    # A thread for each call would take the processors of a small machine from the proxy and the nodes.
    def call(connections):
        while not has_ended.wait(PACE_S):
            sent = []
            for number, each in enumerate(connections):
                with closing_on_error(each):
                    each.request("POST", f"{COUNTER}/slow{number}/Add", b'{"amount": 1, "delayMillis": 5}')
                    sent.append(each)
            for each in sent:
                with closing_on_error(each):
                    each.getresponse().read()

    leader = site.leader()
    connections = [stack.enter_context(site.connect(address)) for _ in range(300)]
    calling = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1)).submit(call, connections)
    stack.callback(calling.result)
    stack.callback(has_ended.set)
    site.kill(leader)
    stack.callback(site.start_node, leader)


def unfinished_handshakes(site, stack, address):
    for _ in range(5000):
        with contextlib.suppress(ConnectionError):
            stack.enter_context(socket.create_connection(("127.0.0.1", 443), PATIENCE_S, (address, 0))).sendall(b"\x16")


def check_floods(site):
    statuses = []
    for flood in (unfinished_uploads, unfinished_large_uploads, watches, slow_calls_and_a_dead_leader, unfinished_handshakes):
        with contextlib.ExitStack() as stack:
            flood(site, stack, next(new_addresses))
            seen, _ = site.visit(rounds=15)
        print(flood.__name__, dict(collections.Counter(seen)), flush=True)
        statuses += seen
        site.await_all_nodes()
    assert statuses.count(200) >= 0.99 * len(statuses), collections.Counter(statuses)


# -- The faults of a node


def check_failover(site, victim, is_silent):
    """Makes the machine of `victim` silent, or only cuts it off from its peers."""
    lost = [address for node, address in ADDRESSES.items() if node != victim] + ([PROXY] if is_silent else [])
    address = next(new_addresses)
    with contextlib.ExitStack() as stack:
        # The nodes take turns. A node that has just returned shifts the first round, so only two rounds give each node a watch.
        early_watches = [open_watch(site, stack, address) for _ in "abc" * 2]
        used = [stack.enter_context(site.connect(address)) for _ in "abc"]
        assert [status_of(each, "GET", "/") for each in used] == [200] * 3
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(6))
        with site.dropping(victim, lost):
            early_calls = [pool.submit(status_of, each, "POST", COUNTER + "/own/Add", ADD) for each in used]
            time.sleep(FAILOVER_S)
            print(victim, "is silent:" if is_silent else "is cut off:", sum(each.done() for each in early_calls), "of 3 calls have ended")
            statuses, routes = site.visit(rounds=6)
            assert set(statuses) == {200}, statuses
            assert routes == {(f"ready_nodes/{node}", "0") for node in "abc" if node != victim}, routes

            # A client whose used connection is closed without a response would repeat its POST.
            early_statuses = [each.result() for each in early_calls]
            assert 0 not in early_statuses, early_statuses
            site.adds.update(early_statuses)
            if is_silent:
                wait_for("the end of the victim's watch", lambda: any(has_ended(each) for each in early_watches))
    site.await_all_nodes()


def has_ended(stream):
    """Returns True if the proxy has closed the connection, even if unread bytes remain."""
    poller = select.poll()
    poller.register(stream, select.POLLRDHUP)
    return bool(poller.poll(0))


def check_no_node_is_ready(site):
    with site.dropping("a", [ADDRESSES["b"], ADDRESSES["c"]]), site.dropping("b", [ADDRESSES["c"]]):
        wait_for("unready nodes", lambda: not any(site.is_in_use(node) for node in "abc"))
        address = next(new_addresses)
        assert [site.ask(address, "GET", "/") for _ in range(6)] == [200] * 6
        wait_for("all nodes to serve", lambda: site.routes_of(address) == {(f"running_nodes/{node}", "0") for node in "abc"})
    site.await_all_nodes()


def check_stopping_node(site):
    """Each node has a call in progress while the proxy gives up node a."""
    address = next(new_addresses)
    with contextlib.ExitStack() as stack:
        calls = [start_large_add(site, stack, address, "own") for _ in "abc"]
        assert [site.ask(address, "GET", "/") for _ in "abc"] == [200] * 3
        site.processes["a"].terminate()
        wait_for("the proxy to notice the stop", lambda: not site.is_in_use("a"))
        for each in calls:
            each.send(LARGE_ADD[-1:])
        statuses = [each.getresponse().status for each in calls]
        site.adds.update(statuses)
    assert statuses == [200] * 3, statuses
    while site.processes["a"].poll() is None:
        statuses, _ = site.visit(rounds=2)
        assert set(statuses) == {200}, statuses
    assert ("ready_nodes/a", "0") in site.routes_of(address)


def main(program):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with Site(program) as site, site.running_proxy():
        for node in "abc":
            site.start_node(node)
        site.await_all_nodes()
        check_requests(site)
        check_floods(site)
        for is_silent in (True, False):
            check_failover(site, min(set("abc") - {site.leader()}), is_silent)
            check_failover(site, site.leader(), is_silent)
        check_no_node_is_ready(site)
        check_stopping_node(site)
        total = site.admin("b", COUNTER + "/own")["value"]
        assert site.adds[200] <= total <= site.adds.total(), f"the counter is {total} after the POSTs {site.adds}"


if __name__ == "__main__":
    if not os.environ.get("SITE_IS_ISOLATED"):
        unshare = ["unshare", "--map-root-user", "--net", "--mount"]
        if subprocess.run([*unshare, "true"]).returncode != 0:
            sys.exit(77)  # Skips the test.
        os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], {**os.environ, "SITE_IS_ISOLATED": "1"})
    main(sys.argv[1])
