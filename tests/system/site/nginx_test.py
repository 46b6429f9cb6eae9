#!/usr/bin/env python3
"""Puts deploy/nginx/understudy.conf before three nodes with TLS. One address floods the site in several ways, and a node is killed,
while a visitor from another address counts its failures.

Usage: nginx_test.py SITE_PROGRAM
"""

import collections
import contextlib
import http.client
import json
import os
import pathlib
import re
import resource
import socket
import ssl
import subprocess
import sys
import threading

sys.dont_write_bytecode = True
ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support"))
from cluster import PATIENCE_S, Cluster, free_port, wait_for

COUNTER = "/api/v1/services/site/counter"
OFFENDER, VISITOR = "127.0.0.2", "127.0.0.3"
REQUESTS_PER_FLOOD = 60
PACE_S = 0.05  # Keeps the visitor below the rate that nginx allows an address.
port = free_port()


@contextlib.contextmanager
def running_nginx(cluster):
    """Edits only the lines that the file asks its user to edit, and the two ports."""
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site -addext subjectAltName=IP:127.0.0.1 "
                   "-keyout key.pem -out fullchain.pem".split(), cwd=cluster.directory, check=True, capture_output=True)
    text = (ROOT / "deploy/nginx/understudy.conf").read_text()
    edits = {f"10.0.0.{i}:8111": f"127.0.0.1:{cluster.http_ports[node]}" for i, node in enumerate("abc", 1)}
    edits |= {"listen 80;": f"listen 127.0.0.1:{free_port()};", "listen 443": f"listen 127.0.0.1:{port}", "/etc/ssl/site/": "", "/etc/understudy/": "certs/"}
    for old, new in edits.items():
        assert old in text, old
        text = text.replace(old, new)
    files, connections = re.search(r"`(worker_rlimit_nofile \d+;)` and `(worker_connections \d+;)`", text).groups()
    paths = "".join(f"{kind}_temp_path tmp; " for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    user = "user root;" if os.geteuid() == 0 else ""
    (cluster.directory / "nginx.conf").write_text(f"{user} daemon off; master_process off; pid nginx.pid; error_log stderr crit; {files}\n"
                                                  f"events {{ {connections} }}\nhttp {{ access_log off; {paths}\n{text}}}")
    with subprocess.Popen(["/usr/sbin/nginx", "-p", cluster.directory, "-c", "nginx.conf", "-e", "stderr"]) as nginx:
        try:
            yield
        finally:
            nginx.kill()


def connect(address):
    return http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, source_address=(address, 0), context=tls)


def ask(address, method, path, body=None, **headers):
    """Returns the status, or 0. A watch succeeds with its first event."""
    try:
        with contextlib.closing(connect(address)) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            if response.headers["Content-Type"] == "text/event-stream":
                return 200 if any(line.startswith(b"data: ") for line in response) else 0
            return response.status
    except (OSError, http.client.HTTPException):
        return 0


# -- The floods. Each lasts until `stack` is closed. --


def hold(stack, count, head):
    for _ in range(count):
        connection = stack.enter_context(contextlib.closing(connect(OFFENDER)))
        connection.connect()
        connection.sock.sendall(head.encode())


def unfinished_uploads(stack):
    hold(stack, 800, f"POST {COUNTER}/k/Add HTTP/1.1\r\nHost: site\r\nContent-Length: 100000\r\n\r\n{{")


def watches(stack):
    hold(stack, 800, f"GET {COUNTER}/k HTTP/1.1\r\nHost: site\r\nAccept: text/event-stream\r\n\r\n")


def slow_calls(stack):
    has_ended = threading.Event()

    def call(number):
        while not has_ended.is_set():
            if ask(OFFENDER, "POST", f"{COUNTER}/slow{number}/Add", {"amount": 1, "delayMillis": 5}) != 200:
                has_ended.wait(1)  # Leaves the processor of a small machine to the nodes.

    for number in range(300):
        (caller := threading.Thread(target=call, args=(number,))).start()
        stack.callback(caller.join)
    stack.callback(has_ended.set)


def unfinished_handshakes(stack):
    for _ in range(5000):
        stack.enter_context(socket.create_connection(("127.0.0.1", port), PATIENCE_S, (OFFENDER, 0))).sendall(b"\x16")


def visit(adds):
    """Returns the statuses of a visitor's requests. Counts those of the POSTs in `adds` too."""
    statuses = []
    for i in range(REQUESTS_PER_FLOOD // 3):
        statuses.append(ask(VISITOR, "POST", COUNTER + "/own/Add", {"amount": 1}, Origin=f"https://127.0.0.1:{port}"))
        adds[statuses[-1]] += 1
        statuses.append(ask(VISITOR, "GET", COUNTER + "/own", Accept="text/event-stream"))
        statuses.append(ask(VISITOR, "GET", "/"))
        threading.Event().wait(3 * PACE_S)
    return statuses


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
SETTINGS = 'profile = "lan"\nusers = "users.toml"\nanonymous = "write"\nhttp_hosts = ["nodes.example.org"]\n[service.site]'
with Cluster(sys.argv[1], SETTINGS, tls=True, http_port=True, node_settings={node: 'memory_max = "256MiB"' for node in "abc"}) as cluster:
    secret = cluster.run(*"users add ann --role operate --file users.toml".split(), check=True).split()[-1]
    operator = {"Authorization": "Bearer " + secret}
    cluster.run(*"certs init --dir certs --config cluster.toml".split(), check=True)
    for node in "abc":
        cluster.run(*f"certs node {node} --dir certs --config cluster.toml".split(), check=True)
    cluster.start("abc")
    cluster.wait_until("ready nodes", lambda: all(cluster.request(node, "GET", "/readyz")[0] == 200 for node in "abc"))
    hello = subprocess.run(f"openssl s_client -connect 127.0.0.1:{cluster.http_ports['a']}".split(), input="", capture_output=True, text=True)
    assert "Acceptable client certificate CA names" in hello.stdout, "a browser would offer any certificate"

    with running_nginx(cluster):
        tls = ssl.create_default_context(cafile=cluster.directory / "fullchain.pem")
        wait_for("nginx", lambda: ask(VISITOR, "GET", "/") == 200)
        statuses, adds = [], collections.Counter()
        for flood in (unfinished_uploads, watches, slow_calls, unfinished_handshakes):
            with contextlib.ExitStack() as stack:
                flood(stack)
                if flood is slow_calls:
                    cluster.kill(cluster.request("a", "GET", "/api/v1/status", None, operator)[1]["services"][0]["leader"])
                seen = visit(adds)
            print(flood.__name__, dict(collections.Counter(seen)), flush=True)
            statuses += seen

    assert statuses.count(200) >= 0.99 * len(statuses), collections.Counter(statuses)
    total = cluster.request(next(iter(cluster.processes)), "GET", COUNTER + "/own", None, operator)[1]["value"]
    assert adds[200] <= int(total) <= adds.total(), f"the counter is {total} after the POSTs {adds}"
