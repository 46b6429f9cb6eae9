#!/usr/bin/env python3
"""Checks the port `http` with real nodes, and in Chromium that a script on a page cannot change the cluster.

Usage: ports_test.py AUCTION_PROGRAM
"""

import contextlib
import sys
import unittest

sys.dont_write_bytecode = True
from harness import Browser, Cluster, request

PROGRAM = sys.argv.pop(1)
SETTINGS = 'profile = "lan"\n[service.house]'
PAUSE = "/api/v1/nodes/pause"
POST = """return fetch(new URL(arguments[0], location.origin), {method: "POST", credentials: "include", ...arguments[1]})
            .then(response => response.status, () => 0)"""
SUBMIT = """const frame = Object.assign(document.createElement("iframe"), {name: "result"});
            const form = Object.assign(document.createElement("form"), {method: "POST", action: arguments[0], target: "result"});
            document.body.append(frame, form);
            return new Promise(resolve => { frame.onload = () => resolve(); form.submit(); });"""


class Scripts(unittest.TestCase):
    def attack(self, cluster, login=""):
        cluster.start("a")
        cluster.wait_until_ready()
        logged_in = lambda url: url.replace("//", "//" + login)
        with contextlib.closing(Browser(cluster.directory)) as page:
            page.open(logged_in(cluster.url("a")))
            page.command("/url", {"url": logged_in(cluster.page_url("a", "/auction"))})
            self.assertEqual(page.run(POST, "/api/v1/services/house/auction/vase/Open", {"body": '{"lastsMs":1}'}), 200)
            self.assertEqual(page.run(POST, PAUSE, {}), 404)
            at_admin = cluster.url("a") + PAUSE[1:]
            for options in ({}, {"mode": "no-cors"}, {"mode": "no-cors", "referrerPolicy": "no-referrer"}):
                page.run(POST, at_admin, options)
            page.run(SUBMIT, at_admin)

            # The browser has the rights of an operator, but only on the dashboard.
            page.command("/url", {"url": cluster.url("a")})
            self.assertEqual(page.run(POST, "/api/v1/nodes/resume", {}), 200)
            cluster.wait_until("the audit line", lambda: "/api/v1/nodes/resume" in cluster.output("a"))
            self.assertNotIn(PAUSE, cluster.output("a"))

    def test_fail_on_loopback_without_users(self):
        with Cluster(PROGRAM, SETTINGS, "a", http_port=True) as cluster:
            self.attack(cluster)

    def test_fail_with_an_operator_who_is_logged_in(self):
        with Cluster(PROGRAM, 'users = "users.toml"\n' + SETTINGS, "a", http_port=True) as cluster:
            secret = cluster.run(*"users add ann --role operate --file users.toml".split(), check=True).split()[-1]
            self.attack(cluster, f"ann:{secret}@")


class Ports(unittest.TestCase):
    def test_each_port_lists_its_kind_also_for_further_processes_and_joiners(self):
        with Cluster(PROGRAM, 'users = "users.toml"\nanonymous = "operate"\n' + SETTINGS, "a", joiners="b", http_port=True,
                     ports_per_address=2) as cluster:
            secret = cluster.run(*"users add ann --role operate --file users.toml".split(), check=True).split()[-1]
            cluster.start("a")
            cluster.wait_until_ready()
            cluster.start("b", "--processes=2")
            for ports in (cluster.http_ports, cluster.ports):
                expected = {f"127.0.0.1:{port}" for port in (ports["a"], ports["b"], ports["b"] + 1)}
                listed = lambda: (request(ports["b"] + 1, "GET", "/api/v1/services", None, {"Authorization": "Bearer " + secret})[1] or {}).get("nodes", [])
                cluster.wait_until("all addresses", lambda: {each["admin"] for each in listed()} == expected)

    def test_a_program_with_pages_asks_for_the_port(self):
        with Cluster(PROGRAM, SETTINGS, "a") as cluster:
            cluster.start("a")
            cluster.wait_until_ready()
            self.assertIn("which only the port http serves", cluster.output("a"))
            self.assertEqual(cluster.request("a", "GET", "/auction")[0], 404)


unittest.main(warnings="ignore")
