#!/usr/bin/python3
"""Checks a node's responses against its OpenAPI document, and calls the node from pages of two other origins in Chromium.

Usage: openapi_test.py ORDERS_PROGRAM
"""

import contextlib
import functools
import http.server
import json
import sys
import threading

sys.dont_write_bytecode = True
from orders_test import MANAGER, Cluster, check, wait_for
from browser import Browser
from cluster import free_port

import jsonschema


def test_document(cluster):
    document = json.loads(cluster.run("openapi", check=True))
    check(cluster.request("a", "GET", "/api/v1/openapi.json"), (200, document), "the node's document")

    def is_valid(value, part):
        if "$ref" in part:
            part = document["components"]["responses"][part["$ref"].rpartition("/")[2]]
        schema = part["content"]["application/json"]["schema"] | {"components": document["components"]}
        return jsonschema.Draft202012Validator(schema).is_valid(value)

    def call(path, key, body, expected, query=""):
        operation = document["paths"]["/api/v1/services/orders/" + path]["get" if body is None else "post"]
        headers = {"Prefer": "wait=0" if expected == 202 else "wait=60"} | (MANAGER if "Restock" in path else {})
        status, reply = cluster.request("a", "GET" if body is None else "POST", "/api/v1/services/orders/" + path.replace("{key}", key) + query,
                                        body, headers)
        check((status, is_valid(reply, operation["responses"][str(status)])), (expected, True), f"the response {reply} of {path}")
        check(body is None or is_valid(body, operation["requestBody"]), expected != 400, f"the validity of {body}")
        return reply

    call("product/{key}", "tea", None, 404)
    call("product/{key}/Restock", "tea", {"count": 5, "price": 1000}, 200)
    for invalid in ({"count": True}, {"count": -1}, {"amount": 1}):
        call("product/{key}/Restock", "tea", invalid, 400)
    call("product/{key}", "tea", None, 200)
    call("product", "", None, 200)
    call("order/{key}/Place", "o", {"sku": "tea", "count": 0}, 422)
    call("order/{key}/Place", "o", {"sku": "tea", "count": 1, "total": 1000}, 200)
    accepted = call("order/{key}/Place", "p", {"sku": "tea", "count": 2, "total": 2000}, 202)
    call("order/{key}/Place", "p", None, 202, "?id=" + accepted["id"])
    path = "/api/v1/services/orders/order/{key}/Place"
    status, reply = cluster.request("a", "DELETE", path.format(key="p") + "?id=" + accepted["id"], None, {"Prefer": "wait=60"})
    check((status, is_valid(reply, document["paths"][path]["delete"]["responses"]["200"])), (200, True), "a cancellation")
    path = "/api/v1/services/orders/product/{key}/Restock"
    status, error = cluster.request("a", "POST", path.format(key="tea"), {}, {"Content-Encoding": "gzip"})
    check((status, is_valid(error, document["paths"][path]["post"]["responses"]["default"])), (415, True), "an error of HTTP")
    assert "application/x-capnp" in document["paths"][path]["post"]["requestBody"]["content"], "Cap'n Proto is not described"
    assert not any("Reserve" in path or "partners" in path for path in document["paths"]), "a private message is described"


def test_origins(cluster, allowed_port, other_port):
    def fetch(page, path, options=""):
        page.run(f"""window.result = null; fetch(arguments[0], {{{options}}}).then(response => response.status, () => "blocked")
                     .then(result => window.result = result)""", cluster.url("a") + path)
        return wait_for("a response", lambda: page.run("return window.result"))

    cluster.request("a", "POST", "/api/v1/services/orders/product/jam/Restock", {"count": 2, "price": 1}, MANAGER)
    write = """method: "POST", body: '{"sku":"jam","count":1,"total":1}',
               headers: {"Idempotency-Key": location.port, "Understudy-Retry-Age": "1", Prefer: "wait=60"}"""
    with contextlib.closing(Browser(cluster.directory)) as page:
        page.open("about:blank")
        for port, is_allowed in ((allowed_port, True), (other_port, False)):
            handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=cluster.directory / "a")
            threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", port), handler).serve_forever, daemon=True).start()
            page.command("/url", {"url": f"http://127.0.0.1:{port}/"})
            check(fetch(page, f"api/v1/services/orders/order/{port}/Place", write), 200 if is_allowed else "blocked", "a write")
            check(fetch(page, "api/v1/services/orders/product/none"), 404 if is_allowed else "blocked", "an error")
            check(fetch(page, "api/v1/services/orders/order/o/Place?id=1", 'method: "DELETE"'), 404 if is_allowed else "blocked", "a DELETE")
            check(fetch(page, "api/v1/status"), "blocked", "the status")
    check(cluster.request("a", "GET", "/api/v1/services/orders/product/jam")[1], {"stock": 1, "price": 1}, "the stock")
    check(cluster.request("a", "POST", "/api/v1/nodes/pause", {}, {"Origin": f"http://127.0.0.1:{allowed_port}"})[0], 403, "an operator's path")


ports = free_port(), free_port()
with Cluster(sys.argv[1], f'http_origins = ["http://127.0.0.1:{ports[0]}"]\n[service.orders]\nreplication = "leader-follower"', "a") as running:
    running.start("a")
    running.wait_until_ready()
    test_document(running)
    test_origins(running, *ports)
