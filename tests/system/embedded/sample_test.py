#!/usr/bin/env python3
"""Runs three servers of apps/samples/embedded, sends signed webhooks and API requests, kills one server, and stops another one with SIGTERM.

Usage: sample_test.py EMBEDDED_PROGRAM
"""

import base64
import hmac
import json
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
ANN = "/api/v1/services/payments/account/ann/"


def login(user, password="proxy"):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def send(node, path, body=None, secret=b"secret", user=login("ann")):
    """Returns the status and the text of the response."""
    headers = {"X-Signature": hmac.new(secret, body or b"", "sha256").hexdigest(), **user}
    try:
        with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{PORTS[node]}{path}", body, headers)) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return None, ""


def pay(nodes, event, customer):
    """Delivers one webhook to each of `nodes`, as a sender that retries would."""
    body = json.dumps({"event": event, "customer": customer, "cents": 10, "added_later": {"by": ["the sender"]}}).encode()
    for node in nodes:
        wait_for("a webhook", lambda: send(node, "/webhook", body)[0] == 200)


with Cluster(sys.argv[1], 'profile = "lan"\n[service.payments]\nreplication = "leader-follower"') as cluster:
    for name, port in PORTS.items():
        with open(cluster.directory / f"{name}.log", "ab") as log:
            cluster.processes[name] = subprocess.Popen([cluster.program, "serve", "cluster.toml", name, str(port)], stderr=log,
                                                       cwd=cluster.directory, env=os.environ | {"WEBHOOK_SECRET": "secret", "PROXY_PASSWORD": "proxy"})
    pay("abc", 1, "ann")
    assert send("a", "/webhook", b'{"customer":"ann","cents":10}', b"guessed")[0] == 401
    assert send("a", "/webhook", b'{"event":9,"customer":"","cents":10}')[0] == 400
    assert send("a", "/webhook", b'{"customer":"ann","cents":10}')[0] == 400  # Without an event, a repeat cannot be told.
    assert send("a", "/webhook", b'{"cents":10,"customer":"ann","event":1}')[0] == 200  # The id counts, not the text.
    cluster.wait_until_healthy("a")
    cluster.run("lead", "--config", "cluster.toml", "--node", "a", check=True)
    cluster.kill("a")
    pay("bc", 1, "ann")
    pay("bc", 2, "ann")
    pay("cb", 3, "bob")
    wait_for("the balance", lambda: send("b", ANN + "Balance") == (200, '{"cents":20,"count":2}'))
    for stranger in (login("bob"), login("%61nn"), login("ann", "guessed"), {"X-Forwarded-User": "ann"}, {}):
        assert send("b", ANN + "Balance", user=stranger)[0] == 403, stranger
    assert urllib.request.urlopen(f"http://127.0.0.1:{PORTS['b']}/api/v1/openapi.json").status == 200  # A visitor.
    assert send("b", ANN + "Credit", b'{"cents":10}')[0] == 404
    status, text = send("c", ANN + "Spend", b'{"cents":21}')
    assert (status, json.loads(text)["code"]) == (422, "low_balance")
    watch = urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{PORTS['b']}{ANN}Balance",
                                                          headers={"Accept": "text/event-stream", **login("ann")}))
    assert send("c", ANN + "Spend", b'{"cents":5}')[0] == 200
    assert b'data: {"cents":15,"count":2}\n' in watch  # The stream stays open while the server stops.
    assert sorted(cluster.run("entities", "list", "account", "--config", "cluster.toml").split()) == ["ann", "bob"]
    cluster.processes["b"].terminate()
    assert cluster.processes["b"].wait() == 0
    assert "b is shutting down" in cluster.output("b")
