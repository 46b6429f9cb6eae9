#!/usr/bin/env python3
"""Follows one order through three real nodes, and kills its leader in between.

Checks the tree of spans that a collector receives, the header that the partners receive, and what `inspect` and the
dashboard show without a collector.

Usage: traces_test.py ORDERS_PROGRAM
"""

import contextlib
import http.server
import json
import os
import pathlib
import re
import sys
import threading

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from browser import Browser
from cluster import Cluster, wait_for

TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
ORDERS = "/api/v1/services/orders/"
spans, partner_headers = {}, {}
charge_may_end = threading.Event()


class Outside(http.server.BaseHTTPRequestHandler):
    """Plays the collector, the bank and the warehouse."""

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/v1/traces":
            assert self.headers["Content-Type"] == "application/json"
            spans.update({each["spanId"]: each for each in body["resourceSpans"][0]["scopeSpans"][0]["spans"]})
        else:
            partner_headers[self.path] = self.headers["traceparent"]
            charge_may_end.wait()
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def path_of(span):
    parent = span.get("parentSpanId")
    return span["name"] if parent == PARENT else f"{path_of(spans[parent]) if parent in spans else '?'} > {span['name']}"


def tree():
    """Omits the screening, whose spans may end with the killed node."""
    return {path_of(each) for each in list(spans.values()) if each["traceId"] == TRACE and each["name"] != "screener.Screen"}


def call(cluster, path, body, **headers):
    headers |= {"Prefer": "wait=0", "Idempotency-Key": path}
    return wait_for(path, lambda: (status := cluster.request("c", "POST", ORDERS + path, body, headers)[0]) and status < 500 and status)


def flow_lines(text):
    return re.search(r"^flow: .*^trace: \w+$", text, re.M | re.S)[0]


def inspect(cluster):
    return flow_lines(cluster.run("entities", "inspect", "order", "o1", "--config", "cluster.toml", check=True))


def requests_of_place(cluster):
    types = (cluster.overview("c") or {"requests": {"types": []}})["requests"]["types"]
    return next((each["window"] for each in types if each["type"] == "order.Place"), {})


def follow_order(cluster):
    cluster.start("abc")
    cluster.wait_until_ready()
    manager = {"Understudy-Caller": "mia", "Understudy-Groups": "managers"}
    assert call(cluster, "product/tea/Restock", {"count": 5, "price": 2000}, traceparent="not a trace", **manager) == 200
    assert call(cluster, "order/o1/Place", {"sku": "tea", "count": 1, "total": 2000}, traceparent=f"00-{TRACE}-{PARENT}-01") == 202
    wait_for("the first spans", lambda: {"order.Place", "? > order step reserve > product.Reserve"} <= tree())
    wait_for("the open request in the dashboard", lambda: (shown := requests_of_place(cluster)).get("open") == 1 and shown["percent"] < 100)
    cluster.kill(wait_for("a leader", lambda: cluster.overview("c")["services"][0]["leaders"][0]))
    assert call(cluster, "order/o1/Decide", {"approve": True}, **manager) == 200

    wait_for("a slow charge", lambda: re.search(r"charge: running, started \S+Z, \d+\.\d s so far", inspect(cluster)))
    charge_may_end.set()
    request = "order.Place > order.Place open"
    expected = {"order.Place", request} | {f"{request} > order step {each}" for each in (
        "reserve", "reserve > product.Reserve", "approve", "charge", "charge > partners.Charge", "charge > partners.Charge > POST",
        "ship", "ship > partners.Ship", "ship > partners.Ship > POST")}
    wait_for("the whole trace", lambda: tree() >= expected)
    assert tree() == expected and len({each["traceId"] for each in spans.values()}) == 1, tree()
    assert path_of(spans[partner_headers["/charge?order=o1"].split("-")[2]]).endswith("partners.Charge > POST")

    shown = inspect(cluster)
    assert re.search(r"charge: done, started \d{4}-\S+Z, took \d+\.\d s\n", shown) and shown.endswith(TRACE), shown
    wait_for("the late reply in the dashboard", lambda: (last := requests_of_place(cluster)).get("percent") == 100 and last["p99_us"] > 1e6)
    with contextlib.closing(Browser(cluster.directory)) as page:
        page.open(cluster.url("c"))
        wait_for("the entity types", lambda: page.text("#entity"))
        page.submit("#lookup", "o1")
        assert flow_lines(wait_for("the flow", lambda: "trace:" in (text := page.text("#state")) and text)) == shown


def main():
    outside = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Outside)
    threading.Thread(target=outside.serve_forever, daemon=True).start()
    url = os.environ["ORDERS_PARTNERS_URL"] = f"http://127.0.0.1:{outside.server_port}"
    settings = f'profile = "lan"\n[service.orders]\n[tracing]\nendpoint = "{url}/v1/traces"\nsample = 0'
    with Cluster(sys.argv[1], settings, node_settings={"a": "priority = 2", "b": "priority = 2"}) as cluster:
        follow_order(cluster)


if __name__ == "__main__":
    main()
