#!/usr/bin/env python3
"""Runs three servers of apps/embedded, sends signed webhooks, kills one server, and stops another one with SIGTERM.

Usage: sample_test.py EMBEDDED_PROGRAM
"""

import hmac
import os
import pathlib
import subprocess
import sys
import urllib.error
import urllib.request

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster, free_port, wait_for

PORTS = {node: free_port() for node in "abc"}


def send(node, path, body=None, secret=b"secret"):
    """Returns the status and the text of the response."""
    headers = {"X-Signature": hmac.new(secret, body, "sha256").hexdigest()} if body else {}
    try:
        with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{PORTS[node]}{path}", body, headers)) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, ""
    except OSError:
        return None, ""


def pay(nodes, event, customer):
    """Delivers one webhook to each of `nodes`, as a sender that retries would."""
    for node in nodes:
        wait_for("a webhook", lambda: send(node, "/webhook", f"event={event}&customer={customer}&cents=10".encode())[0] == 200)


with Cluster(sys.argv[1], 'profile = "lan"\n[service.payments]\nreplication = "leader-follower"') as cluster:
    for name, port in PORTS.items():
        with open(cluster.directory / f"{name}.log", "ab") as log:
            cluster.processes[name] = subprocess.Popen([cluster.program, "serve", "cluster.toml", name, str(port)], stderr=log,
                                                       cwd=cluster.directory, env=os.environ | {"WEBHOOK_SECRET": "secret"})
    pay("abc", 1, "ann")
    assert send("a", "/webhook", b"event=2&customer=ann&cents=10", b"guessed")[0] == 401
    cluster.wait_until_healthy("a")
    cluster.run("lead", "--config", "cluster.toml", "--node", "a", check=True)
    cluster.kill("a")
    pay("bc", 1, "ann")
    pay("bc", 2, "ann")
    pay("cb", 3, "bob")
    wait_for("the page", lambda: "2 payments, 20 of 30 cents" in send("b", "/account/ann")[1])
    assert sorted(cluster.run("entities", "list", "account", "--config", "cluster.toml").split()) == ["ann", "bob"]
    cluster.processes["b"].terminate()
    assert cluster.processes["b"].wait() == 0
    assert "b is shutting down" in cluster.output("b")
