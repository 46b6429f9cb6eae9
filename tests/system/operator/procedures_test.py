#!/usr/bin/env python3
"""Runs the procedures of docs/operate with real processes, TLS and users, and with keys and names of the greatest valid length.

Each command must succeed at its first attempt. Usage: procedures_test.py ORDERS_PROGRAM PARTITIONS
"""

import os
import shutil
import sys
import time
import urllib.parse

sys.dont_write_bytecode = True
from harness import PATIENCE_S, SecureCluster

PROGRAM, PARTITIONS = sys.argv[1], int(sys.argv[2])
NODES = A, B, C = [letter * 63 for letter in "abc"]
PREFIX = "é" * 510
KEYS = [f"{PREFIX}{number:04}" for number in range(40)]
PACE = {"limit_s": 5 * PATIENCE_S, "interval_s": 1}


def new_cluster(keys="", partitions=PARTITIONS):
    settings = f"{keys}[service.orders]\npartitions = {partitions}\nreplicas = 3\n"
    return SecureCluster(PROGRAM, settings, NODES, operator="o" * 63, name="n" * 63, joiners=set())


def settle(cluster):
    cluster.wait_until_ready(**PACE)
    cluster.wait_until("a healthy cluster without moves", lambda: (found := cluster.overview(A))
                       and found["verdict"]["level"] == "healthy" and not found["membership"]["moves"], **PACE)


def call(cluster, entity, key, request="", body=None):
    path = f"services/orders/{entity}/{urllib.parse.quote(key)}{request}"
    method, headers = ("POST", {"Idempotency-Key": request, "Prefer": "wait=0"}) if request else ("GET", {})
    return cluster.wait_until(f"the reply of {entity} {key[-4:]}",
                              lambda: (reply := cluster.api(method, path, body, headers))[0] in (200, 202) and reply)[1]


def shows(cluster, text, *words):
    cluster.wait_until(f"{words[:2]} to show {text[-40:]}", lambda: text in cluster.command(*words), interval_s=1)


def check_data(cluster):
    assert [call(cluster, "product", key)["stock"] for key in KEYS] == [6] + [7] * 39
    assert sorted(cluster.command("entities", "list", "product", "--prefix", PREFIX).split()) == KEYS


def start(cluster):
    cluster.start(NODES)
    settle(cluster)


def repair_a_flow(cluster):
    for key in KEYS:
        call(cluster, "product", key, "/Restock", {"count": 5, "price": 2000})
    key = KEYS[0]
    call(cluster, "order", key, "/Place", {"sku": key, "count": 1, "total": 2000})
    shows(cluster, "Timeout", "entities", "inspect", "order", key)
    shows(cluster, key, "entities", "list", "order", "--stuck", "1s", "--prefix", key)
    shows(cluster, "Timeout", "pending", "list", "order", "--key", key)
    cluster.command("entities", "send", "order", "Decide", '{"approve":true}', "--key", key, "--id", "i" * 64)
    shows(cluster, "flow: succeeded", "entities", "inspect", "order", key)
    cluster.command("pending", "park", "product", "Restock", "--key", key)
    assert "delivered to 40 " in cluster.command("entities", "send", "product", "Restock", '{"count":2}', "--prefix", PREFIX)
    shows(cluster, "has 1 dead letter", "dead-letters")
    cluster.command("pending", "unpark", "product", "Restock", "--key", key)
    cluster.command("dead-letters", "replay", "--all")
    shows(cluster, '"stock":6', "call", "product", key)


def change_settings(cluster):
    cluster.config.write_text(cluster.config.read_text() + "[log]\nretain_seconds = 3600\n")
    cluster.command("settings", "apply", "--dry-run")
    assert "needs a restart" in cluster.command("settings", "apply")
    for node in NODES:
        cluster.processes[node].terminate()
        assert cluster.processes.pop(node).wait() == 0
        cluster.start([node])
        cluster.wait_until_ready(**PACE)
    settle(cluster)


def rotate_the_authority(cluster):
    certs, new = cluster.directory / "certs", cluster.directory / "new"

    def install(files_of):
        for node in NODES:
            loads = lambda: cluster.output(node).count("has loaded new certificate files")
            before = loads()
            for each in files_of(node):
                shutil.copy(each, certs / node)
            cluster.wait_until("the new files", lambda: loads() > before)

    cluster.command("certs", "init", "--dir", "new")
    (certs / "ca.crt").write_text((certs / "ca.crt").read_text() + (new / "ca.crt").read_text())
    install(lambda _: [certs / "ca.crt"])
    for node in NODES:
        cluster.command("certs", "node", node, "--dir", "new")
    install(lambda node: [new / node / "tls.crt", new / node / "tls.key"])
    install(lambda _: [new / "ca.crt"])
    for name in ("ca.crt", "ca.key"):
        shutil.copy(new / name, certs)
    del cluster._tls_context


def replace_a_node(cluster):
    cluster.kill(C)
    for directory in (C, f"certs/{C}"):
        shutil.rmtree(cluster.directory / directory)
    cluster.joiners.add(C)
    token = cluster.command("nodes", "token", "--authority", "certs", "--replace", C).split()[-1]
    cluster.start([C], "--replace", env={**os.environ, "UNDERSTUDY_JOIN_TOKEN": token})
    settle(cluster)


def back_up(cluster):
    cluster.command("backup", "--to", "backup")


def recover(cluster):
    for node in (B, C):
        cluster.kill(node)
    cluster.wait_until("the verdict", lambda: "unavailable" in cluster.command("status", code=None), **PACE)
    assert "check `users list`" in cluster.command("recover", "--lost", f"{B},{C}", "--yes")
    assert f"recover:orders:{PARTITIONS}" in cluster.output(A)


def is_held(cluster):
    return "holds its effects" in cluster.command("status", code=None)


def restore(cluster):
    cluster.kill_all()
    with new_cluster("auto_init = false\n", PARTITIONS - 1) as unfit:
        unfit.start(NODES)
        unfit.wait_until("the nodes", lambda: all(unfit.overview(node) for node in NODES), **PACE)
        assert "not a multiple" in unfit.command("restore", "--from", cluster.directory / "backup", code=1)
        assert "created" in unfit.command("init"), "the refused restore has left the nodes as they were"
    with new_cluster("auto_init = false\n") as restored:
        restored.start(NODES)
        restored.wait_until("the nodes", lambda: all(restored.overview(node) for node in NODES), **PACE)
        assert "--resume" in restored.command("restore", "--from", cluster.directory / "backup")
        restored.wait_until("the finding", lambda: is_held(restored), **PACE)
        assert "has resumed" in restored.command("restore", "--resume")
        check_data(restored)


if __name__ == "__main__":
    with new_cluster() as running:
        for procedure in (start, repair_a_flow, change_settings, rotate_the_authority, replace_a_node, back_up, recover, restore):
            began = time.monotonic()
            procedure(running)
            if procedure not in (start, restore):
                check_data(running)
            print(f"{procedure.__name__}: {time.monotonic() - began:.1f} s", flush=True)
