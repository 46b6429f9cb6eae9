#!/usr/bin/env python3
"""Finds, cancels and fails flows on a real node, as an operator and as an HTTP client.

Usage: repair_test.py ORDERS_PROGRAM FLOWS_PROGRAM
"""

import concurrent.futures
import os
import pathlib
import re
import sys
import urllib.request

sys.dont_write_bytecode = True
from operator_test import command, shows, start_command
from orders_test import Cluster, check, restart, wait_for

ORDERS, FLOWS = (pathlib.Path(each).resolve() for each in sys.argv[1:3])
SETTINGS = 'profile = "lan"\n[service.{}]\nreplication = "leader-follower"\npartitions = 2\n'


def send(cluster, method, path, body=None, waits=True):
    """Repeats a request until its outcome is known, and with `waits` until the request is no longer open."""
    headers = {"Prefer": f"wait={5 * waits}"} | ({"Idempotency-Key": path} if method == "POST" else {})
    if path.endswith(("/Decide", "/Restock")):
        headers |= {"Understudy-Caller": "mia", "Understudy-Groups": "managers"}

    def attempt():
        status, reply = cluster.request("a", method, "/api/v1/" + path, body, headers)
        return status in range(500) and not (waits and status == 202) and (status, reply)

    return wait_for(f"the outcome of {method} {path}", attempt)


def open_request(cluster, path, body):
    """Returns the location of a new open request."""
    return f"{path}?id=" + send(cluster, "POST", path, body, waits=False)[1]["id"]


def place(cluster, key):
    location = open_request(cluster, f"services/orders/order/{key}/Place", {"sku": "tea", "count": 1, "total": 2000})
    shows(cluster, f"entities inspect order {key}", "at step approve for ", "awaits the timer Timeout")
    wait_for("the end of the screening", lambda: not send(cluster, "GET", f"entities/orders/order?key={key}")[1].get("awaited"))
    return location


def lists(cluster, options, *keys):
    wait_for(f"{options} to list {keys}", lambda: sorted(command(cluster, "entities", "list", "order", *options.split()).split()) == list(keys))


def gauge_reaches(cluster, count):
    def values():
        with urllib.request.urlopen(cluster.url("a") + "metrics") as page:
            return re.findall(r'^understudy_unfinished_flows\{.*step="approve".*\} (\S+)', page.read().decode(), re.M)

    cluster.wait_until(f"a gauge of {count}", lambda: list(map(float, values())) == [count])


def test_search_cancel_and_fail(cluster):
    cancelled, failed, shipped = (place(cluster, key) for key in ("o1", "o2", "p"))
    for options in ("--unfinished", "--step approve", "--needs-step reserve", "--stuck 0s"):
        lists(cluster, options, "o1", "o2", "p")
    for options in ("--step reserve", "--needs-step charge", "--stuck 1d"):
        lists(cluster, options)
    lists(cluster, "--unfinished --prefix o", "o1", "o2")
    shows(cluster, "entities list order --step aprove", "has no step aprove")
    keys, page = [], {"cursor": ""}
    while "cursor" in page:
        page = send(cluster, "GET", "entities/orders/order?unfinished=true&limit=1" + (page["cursor"] and "&cursor=" + page["cursor"]))[1]
        keys += page["keys"]
    check(sorted(keys), ["o1", "o2", "p"], "the keys of all pages")
    gauge_reaches(cluster, 3)

    check(send(cluster, "DELETE", "services/orders/order/o1/Place")[0], 400, "a DELETE without an id")
    check(send(cluster, "DELETE", cancelled + "0")[0], 404, "a DELETE with a wrong id")
    for method in ("DELETE", "DELETE", "GET"):
        status, reply = send(cluster, method, cancelled)
        check((status, reply["outcome"]), (200, "cancelled"), f"the response to {method}")

    shows(cluster, "entities fail order o2 --reason fraud", "accepted")
    check(send(cluster, "GET", failed)[1]["outcome"], "cancelled", "the outcome of the failed order")
    shows(cluster, "entities inspect order o2", "flow: failed", "fraud", "reserve: undone")
    shows(cluster, "entities fail order o2 --reason fraud", "nothing to fail")
    wait_for("the audit line", lambda: "action=POST /api/v1/entities/orders/order/fail?key=o2&reason=fraud" in cluster.output("a"))

    send(cluster, "POST", "services/orders/order/p/Decide", {"approve": True})
    for method in ("GET", "DELETE"):
        check(send(cluster, method, shipped)[1]["outcome"], "shipped", f"the response to {method} after the reply")
    check(send(cluster, "GET", "services/orders/product/tea")[1]["stock"], 9, "the stock")
    lists(cluster, "--unfinished")
    gauge_reaches(cluster, 0)


def test_missing_step(cluster):
    """Rolls back to a version without the step `screen`, which one order has passed."""
    def switch_to(program):
        cluster.program = program
        restart(cluster, "a")

    switch_to(FLOWS)
    location = place(cluster, "new")
    switch_to(ORDERS)
    shows(cluster, "status", "lacks the step screen of order, which 1 unfinished flow needs", '.formerly("screen")')
    lists(cluster, "--needs-step screen", "new")
    send(cluster, "POST", "entities/orders/order/Decide?key=new&id=one", {"approve": True})
    shows(cluster, "entities inspect order new", "awaits a version of the program with the step screen", "set aside")
    shows(cluster, "pending list order Decide", "set aside")
    wait_for("one pending message", lambda: send(cluster, "GET", "status")[1]["outboxes"][0]["messages"] == 1)
    switch_to(FLOWS)
    check(send(cluster, "GET", location)[1]["outcome"], "shipped", "the outcome after the upgrade")


def test_request_without_reply(cluster):
    path = "services/flows/desk/d/Ask"
    location = open_request(cluster, path, {})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(send, cluster, "GET", location)
        responses = [send(cluster, "DELETE", location), waiting.result(), send(cluster, "GET", location), send(cluster, "POST", path, {})]
    check([(status, reply["outcome"]) for status, reply in responses], [(200, "cancelled")] + [(410, "cancelled")] * 3, "the responses")


def test_child_that_refuses(cluster):
    for key in ("kept", "lost"):
        send(cluster, "POST", f"services/flows/parcel/{key}/Start", {})
        shows(cluster, f"entities inspect courier {key}", "awaits a signal")
        shows(cluster, f"entities fail parcel {key} --reason fraud", "accepted", "unless a child flow refuses")
        shows(cluster, f"entities inspect parcel {key}", "may still succeed", f"run `entities inspect` on courier[{key}]")
        check("a signal" in command(cluster, "entities", "inspect", "parcel", key), False, "whether the parent awaits a signal")
    send(cluster, "POST", "services/flows/courier/kept/Release", {})
    shows(cluster, "entities inspect parcel kept", "flow: succeeded")

    shows(cluster, "entities fail parcel lost --reason fraud --abandon", "accepted")
    shows(cluster, "dead-letters", "has 2 dead letters", "its parent parcel[lost]")
    replay = start_command(cluster, "dead-letters", "replay", "--all")
    check((replay.communicate()[0].splitlines()[-1], replay.returncode), ("flows: 0 replayed, 0 failed, 2 skipped", 0), "the replay of reports")
    shows(cluster, "dead-letters discard --all", "2 discarded")


if __name__ == "__main__":
    os.environ["UNDERSTUDY_TEST_SERVICE"] = "orders"
    with Cluster(ORDERS, SETTINGS.format("orders"), "a") as running:
        running.start("a")
        send(running, "POST", "services/orders/product/tea/Restock", {"count": 10, "price": 2000})
        test_search_cancel_and_fail(running)
        test_missing_step(running)
    os.environ["UNDERSTUDY_TEST_SERVICE"] = "flows"
    with Cluster(FLOWS, SETTINGS.format("flows"), "a") as running:
        running.start("a")
        test_request_without_reply(running)
        test_child_that_refuses(running)
