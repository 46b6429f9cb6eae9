#!/usr/bin/env python3
"""Checks with real nodes what the port `http` offers to visitors and to end users, and what it hides from them.

Usage: visitors_test.py SITE_PROGRAM [TEST...]
"""

import contextlib
import http.client
import json
import pathlib
import resource
import socket
import sys
import time
import unittest

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster, request

PROGRAM = sys.argv.pop(1)
SERVICES = "/api/v1/services"
COUNTER = SERVICES + "/site/counter"
SHOP = "http://shop.test"


class Site(Cluster):
    def __init__(self, nodes="a"):
        super().__init__(PROGRAM, f'profile = "lan"\nhttp_origins = ["{SHOP}"]\n[timing]\nrequest_timeout_ms = 2000\n[service.site]', nodes,
                         http_port=True, node_settings={node: 'memory_max = "256MiB"' for node in nodes})

    def __enter__(self):
        self.start(self.ports)
        self.wait_until_ready()
        return self

    def visit(self, method, path, body=None, **headers):
        return request(self.http_ports["a"], method, path, body, headers)

    def connect(self):
        return socket.create_connection(("127.0.0.1", self.http_ports["a"]), PATIENCE_S)


def response_of(connection):
    response = http.client.HTTPResponse(connection)
    response.begin()
    return response


class Connections(unittest.TestCase):
    def test_five_thousand_idle_visitors_stay_and_a_further_one_is_served(self):
        with Site() as site, contextlib.ExitStack() as stack:
            visitors = []
            for _ in range(5001):
                visitors.append(stack.enter_context(site.connect()))
                visitors[-1].sendall(b"GET / HTTP/1.1\r\nHost: site\r\n\r\n")
                self.assertEqual(response_of(visitors[-1]).read(), b"<p>Welcome")
            visitors[0].sendall(b"GET / HTTP/1.1\r\nHost: site\r\n\r\n")
            self.assertEqual(response_of(visitors[0]).status, 200)

    def test_slow_visitors_get_the_whole_page(self):
        with Site() as site, contextlib.ExitStack() as stack:
            visitors = [stack.enter_context(site.connect()) for _ in range(100)]
            for each in visitors:
                each.sendall(b"GET /app.js HTTP/1.1\r\nHost: site\r\n\r\n")
            responses = [response_of(each) for each in visitors]
            sizes = [sum(pieces) for pieces in zip(*([len(each.read(1 << 18)) for each in responses] for _ in range(8)))]
            self.assertEqual(sizes, [2 << 20] * 100)


class EndUsers(unittest.TestCase):
    def test_an_actor_sees_its_caller_and_acts_for_it(self):
        with Site("abc") as site:
            for node in "ab":
                path = f"{SERVICES}/home/Echo?node={node}"
                self.assertEqual(site.visit("POST", path, {}, Authorization="Bearer ann")[1]["name"], "ann/ann")
                self.assertEqual(site.visit("POST", path, {})[1]["name"], "/")

    def test_a_page_of_another_origin_cannot_use_the_cookie(self):
        with Site() as site:
            echo = lambda **headers: site.visit("POST", SERVICES + "/home/Echo", {}, **headers)[1]["name"]
            self.assertEqual(echo(Cookie="token=ann"), "ann/ann")
            self.assertEqual(echo(Cookie="token=ann", Origin=SHOP), "/")
            self.assertEqual(echo(Authorization="Bearer ann", Origin=SHOP), "ann/ann")

    def test_a_watch_ends_with_the_login(self):
        with Site() as site:
            lifetime_s = 1
            while True:  # A slow machine needs a longer time to start the watch.
                lifetime_s *= 2
                expiry = int(time.time()) + lifetime_s
                with site.connect() as watch:
                    watch.sendall(f"GET {COUNTER}/k HTTP/1.1\r\nHost: site\r\nAccept: text/event-stream\r\nCookie: token=ann:{expiry}\r\n\r\n".encode())
                    if (response := response_of(watch)).status == 200:
                        while line := response.readline():
                            self.assertLess(time.time(), expiry + PATIENCE_S, line)
                        break
            self.assertGreaterEqual(time.time(), expiry)
            self.assertEqual(site.visit("GET", COUNTER + "/k", Cookie=f"token=ann:{expiry}")[1]["code"], "expired")


class Secrecy(unittest.TestCase):
    def test_a_visitor_learns_nothing_about_the_cluster(self):
        with Site("abc") as site:
            self.assertEqual(site.request("a", "POST", COUNTER + "/ann/Add", {"amount": 1})[0], 200)
            self.assertEqual(site.request("a", "GET", COUNTER)[1]["keys"], ["ann"])
            self.assertEqual(site.visit("GET", COUNTER)[0], 403)
            self.assertEqual(len(site.request("a", "GET", SERVICES)[1]["nodes"]), 3)
            self.assertNotIn("127.0.0.1", json.dumps(site.visit("GET", SERVICES)))
            self.assertNotIn("admin", json.dumps(site.visit("GET", "/api/v1/status")))
            self.assertEqual(site.visit("POST", SERVICES + "/home/Get", {}),
                             (503, {"outcome": "rejected", "reason": "unavailable", "text": "closed for lunch"}))

            site.kill("b")
            site.kill("c")
            site.wait_until("the explanation at admin", lambda: "127.0.0.1" in site.request("a", "GET", "/readyz")[1].get("error", ""))
            unavailable = "the service is unavailable; retry later"
            self.assertEqual(site.visit("GET", "/readyz"), (503, {"error": unavailable}))
            for path in (COUNTER + "/ann/Get", SERVICES + "/home/Echo", SERVICES + "/home/Echo?node=b"):
                _, reply = site.visit("POST", path, {})
                self.assertIn(reply["text"], (unavailable, "the request may or may not have been executed"))
                self.assertLessEqual({"outcome", "reason"}, set(reply))

    def test_each_response_forbids_caching_and_has_the_cors_headers(self):
        cases = {f"POST {COUNTER}/k/Add HTTP/1.1\r\nContent-Length: 2": 200, f"GET {COUNTER}/a//b HTTP/1.1": 400,
                 f"POST {COUNTER}/k/Nope HTTP/1.1": 404,
                 f"POST {COUNTER}/k/Add HTTP/1.1\r\nContent-Length: 2000000": 413, f"GET {COUNTER}/k HTTP/1.1\r\nAuthorization: Bearer a:x": 500,
                 f"GET {COUNTER}/k HTTP/1.1\r\nUnderstudy-Caller: ann": 403}
        with Site() as site:
            for head, status in cases.items():
                with self.subTest(head), site.connect() as connection:
                    body = "{}" if status == 200 else ""
                    connection.sendall(f"{head}\r\nHost: site\r\nOrigin: {SHOP}\r\n\r\n{body}".encode())
                    response = response_of(connection)
                    self.assertEqual((response.status, response.headers["Access-Control-Allow-Origin"], response.headers["Cache-Control"]),
                                     (status, SHOP, "no-store"))


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
unittest.main(warnings="ignore")
