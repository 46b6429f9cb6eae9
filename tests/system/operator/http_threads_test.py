#!/usr/bin/env python3
"""Drives one node with four HTTP threads from all sides at once, and stops the node under that load.

Usage: http_threads_test.py ORDERS_PROGRAM [ROUNDS=2]

The clients walk the route table of the documentation, call, watch, log in rightly and wrongly, and leave early. Meanwhile the
users and the certificate change. The test runs with TLS and users, and then without. Run it under ThreadSanitizer after a
change to a handler: a report of the sanitizer fails the test.
"""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import ssl
import subprocess
import sys
import threading
import time

sys.dont_write_bytecode = True
ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests" / "support"))
from cluster import PATIENCE_S, Cluster, wait_for

PROGRAM, ROUNDS = sys.argv[1], int((sys.argv[2:] or [2])[0])
THREADS = 4
PRODUCT = "/api/v1/services/orders/product/"
ROUTES = re.findall(r"^\| `(GET|POST|DELETE) (/\S*)`", (ROOT / "docs/reference/commands.md").read_text(), re.M)
# These names reach the handlers, but neither remove the node nor park the work of the other clients.
NAMES = dict(service="orders", entity="product", key="walked", request="Restock", type="Restock", message="Restock", id="0-1",
             receiver="partners", name="nobody")
SETTINGS = 'profile = "lan"\n{}[timing]\nrequest_timeout_ms = 60000\n[service.orders]\npartitions = 2\n'


class Load:
    """The clients. Each method is one round of one kind of client, on new connections."""

    def __init__(self, cluster, secrets):
        self.cluster, self.secrets = cluster, secrets
        self.anonymous = self.certified = None
        if secrets:
            self.anonymous, self.certified = (ssl.create_default_context(cafile=cluster.directory / "certs/ca.crt") for _ in range(2))
            self.certified.load_cert_chain(*(next(cluster.directory.glob(f"certs/**/*shop*/tls.{each}")) for each in ("crt", "key")))

    def connect(self, tls=None):
        address = "127.0.0.1", self.cluster.ports["a"]
        return contextlib.closing(http.client.HTTPSConnection(*address, timeout=PATIENCE_S, context=tls or self.anonymous)
                                  if self.secrets else http.client.HTTPConnection(*address, timeout=PATIENCE_S))

    def start(self, connection, method, path, body=None, user="ann", **headers):
        if self.secrets and user:
            headers["Authorization"] = "Bearer " + self.secrets.get(user, "wrong")
        if not self.secrets and path.startswith(PRODUCT):
            headers |= {"Understudy-Caller": "mia", "Understudy-Groups": "managers"}
        connection.request(method, path, body, headers)

    def send(self, connection, *arguments, **options):
        """Repeats a request that the node has rejected as overloaded, which happens on a slow machine."""
        while True:
            self.start(connection, *arguments, **options)
            response = connection.getresponse()
            text = response.read().decode(errors="replace")
            if '"outcome":"rejected","reason":"overloaded"' not in text:
                return response.status, text
            time.sleep(0.1)

    def expect(self, statuses, connection, *arguments, **options):
        status, text = self.send(connection, *arguments, **options)
        assert status in statuses, f"{arguments[:2]}: {status} {text}"
        return text

    def walk_routes(self, name):
        with self.connect() as connection:
            for method, pattern in ROUTES:
                path = re.sub(r"\[.*\]", "", pattern).format(**NAMES)
                status, text = self.send(connection, method, path)
                assert status not in (401, 403, 500) and "no such path" not in text, f"{method} {path}: {status} {text}"

    def call(self, name):
        """Checks that each reply reaches its own client. The worker converts the padded requests."""
        with self.connect(self.certified) as connection:
            for stock in range(1, 21):
                self.expect([200], connection, "POST", PRODUCT + name + "/Restock", '{"count":1}' + " " * (stock % 5 * 2000), user=None)
                assert json.loads(self.expect([200], connection, "GET", PRODUCT + name, user=None))["stock"] == stock

    def watch(self, name):
        with self.connect() as watcher, self.connect() as writer:
            self.start(watcher, "GET", PRODUCT + name, Accept="text/event-stream")
            events = watcher.getresponse()
            for stock in range(1, 6):
                self.expect([200], writer, "POST", PRODUCT + name + "/Restock", '{"count":1}')
                if not any(b'"stock":%d' % stock in line for line in events):
                    raise ConnectionError("the watch has ended")
            events.close()

    def wait_for_late_reply(self, name):
        with self.connect() as connection:
            self.expect([200, 202], connection, "POST", f"/api/v1/services/orders/order/{name}/Place", '{"sku":"none","count":1,"total":1}')

    def leave_early(self, name):
        for body in '{"count":1}', " " * 100_000:
            with self.connect() as connection:
                self.start(connection, "POST", PRODUCT + name + "/Restock", body)

    def log_in(self, name):
        with self.connect() as connection:
            for user, status in ("peek", 403), ("shop", 200), ("eve", 401), (None, 401):
                self.expect([status if self.secrets else 200], connection, "POST", PRODUCT + name + "/Restock", "{}", user=user)

    def metrics(self):
        with self.connect() as connection:
            return self.expect([200], connection, "GET", "/metrics")


def command(cluster, words, secret=""):
    return subprocess.run([cluster.program, *words.split()], cwd=cluster.directory, env=os.environ | {"UNDERSTUDY_SECRET": secret},
                          check=True, stdout=subprocess.PIPE, text=True).stdout


def create_users(cluster):
    secrets = {user: command(cluster, f"users add {user} --role {role} --group managers --file users.toml").split()[-1]
               for user, role in (("ann", "operate"), ("shop", "write"), ("peek", "read"))}
    command(cluster, "certs init --dir certs")
    command(cluster, "certs node a --dir certs --config cluster.toml")
    command(cluster, "certs user shop --dir certs --config cluster.toml")
    return secrets


def change_users_and_certificate(cluster, secrets):
    command(cluster, "users add late --role read --config cluster.toml", secrets["ann"])
    command(cluster, "certs node a --dir certs --config cluster.toml")
    cluster.wait_until("the new certificate", lambda: "has loaded new certificate files" in cluster.output("a"))


def run(uses_tls):
    with Cluster(PROGRAM, SETTINGS.format('users = "users.toml"\n' * uses_tls), "a", tls=uses_tls,
                 node_settings={"a": f"http_threads = {THREADS}"}) as cluster:
        secrets = create_users(cluster) if uses_tls else {}
        load, rounds, is_stopping = Load(cluster, secrets), collections.Counter(), threading.Event()
        cluster.start("a")
        cluster.wait_until("the node", lambda: cluster.request("a", "GET", "/readyz")[0] == 200)

        def repeat(number, client):
            try:
                while True:
                    client(f"{number}-{rounds[number]}")
                    rounds[number] += 1
            except (OSError, http.client.HTTPException, AssertionError):
                if not is_stopping.is_set():
                    raise

        clients = [load.walk_routes, load.call, load.watch, load.wait_for_late_reply, load.leave_early, load.log_in] * 2 + [load.call] * 4
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            running = [pool.submit(repeat, *each) for each in enumerate(clients)]
            try:
                if uses_tls:
                    change_users_and_certificate(cluster, secrets)
                before = rounds.copy()
                wait_for("the rounds of all clients", lambda: any(each.done() for each in running) or all(
                    rounds[number] >= before[number] + ROUNDS for number in range(len(clients))), limit_s=ROUNDS * PATIENCE_S)
                seconds = dict(re.findall(r'^understudy_thread_cpu_seconds_total\{thread="(\w+)"\} (\S+)', load.metrics(), re.M))
                is_stopping.set()
                cluster.processes["a"].terminate()
                code = cluster.processes["a"].wait(PATIENCE_S)
            finally:
                cluster.kill_all()
        for each in running:
            each.result()
        assert code == 0, f"the node has exited with {code}"
        assert seconds.keys() == {"event_loop", "http_worker", *["http_tls"] * uses_tls, *(f"http_{i}" for i in range(THREADS))}, seconds
        assert all(float(each) > 0 for each in seconds.values()), seconds


assert len(ROUTES) > 50, "the route table was not found"
run(uses_tls=True)
run(uses_tls=False)
