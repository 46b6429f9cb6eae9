#!/usr/bin/env python3
"""Checks a port of on_each_connection() with real sockets: the cost of idle connections, TLS, and a virtual address.

Usage: lines_test.py CHAT_PROGRAM [OnLoopback | InNamespaces]
"""

import contextlib
import json
import os
import pathlib
import resource
import socket
import ssl
import subprocess
import sys
import time
import unittest

sys.dont_write_bytecode = True
from lines import PATIENCE_S, ChatCluster

PROGRAM = sys.argv[1]


class OnLoopback(unittest.TestCase):
    def test_an_idle_connection_takes_at_most_8_kib(self):
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
        count = min(10_000, files // 2)
        with ChatCluster(PROGRAM, "a", node_settings='memory_max = "2GiB"') as cluster:
            def idle_cpu_ms():  # Only printed, because it depends on the machine.
                threads = list(pathlib.Path(f"/proc/{cluster.processes['a'].pid}/task").glob("*/schedstat"))
                used = lambda: sum(int(each.read_text().split()[0]) for each in threads) / 1e6
                before = used()
                time.sleep(2)
                return (used() - before) / 2

            cluster.start("a")
            cluster.post("a", "hall", "first").close()
            cpu_before, before = idle_cpu_ms(), cluster.memory_kib("a", "VmRSS")
            guests = [cluster.guest("a", None, source=f"127.0.0.{1 + i % 4}") for i in range(count)]
            each_kib = (cluster.memory_kib("a", "VmRSS") - before) / count
            print(f"{count} connections: {each_kib:.1f} KiB each; {idle_cpu_ms():.1f} ms of CPU per second, and {cpu_before:.1f} without")
            self.assertLessEqual(each_kib, 8)
            self.assertIn(f'understudy_connections{{protocol="lines"}} {len(guests)}', cluster.get("a", "/metrics"))
            for each in guests:
                each.close()
            cluster.wait_until("the connections to end", lambda: 'understudy_connections{protocol="lines"} 0' in cluster.get("a", "/metrics"))

    def test_a_client_that_closes_its_sending_side_gets_the_posts(self):
        with ChatCluster(PROGRAM, "a") as cluster:
            cluster.start("a")
            cluster.post("a", "hall", "first").close()
            for _ in range(10):
                with cluster.connect("a") as client:
                    client.sendall(b"hall bob\n")
                    client.shutdown(socket.SHUT_WR)
                    self.assertIn(b"~ann: first\n", client.makefile("rb").read())

    def test_tls_carries_more_than_the_buffers_hold_and_ends_with_a_goodbye(self):
        with ChatCluster(PROGRAM, "a", tls=True) as cluster:
            cluster.start("a")
            writer, late = cluster.post("a", "hall", "first"), cluster.guest("a", "hall")
            posts = [f"{i:04}" * 1000 for i in range(2000)]
            writer.say_many(posts)
            self.assertEqual([late.read() for _ in range(len(posts) + 1)][1:], ["~ann: " + each for each in posts])
            with cluster.connect("a") as cleartext:
                cleartext.sendall(b"hall ann\n")
                self.assertNotIn(b"Enter", cleartext.makefile("rb").read())
            cluster.processes["a"].terminate()
            self.assertEqual(late.lines.read(), b"This node stops. Connect to another.\n")


class Hosts(ChatCluster):
    """Runs each node in a network namespace of its own. The clients use the virtual address."""

    ADDRESS = "10.77.0.100"

    def __init__(self):
        script = "mount -t tmpfs none /run; ip link set lo up; ip link add br0 up type bridge; ip address add 10.77.0.50/24 dev br0"
        for node in "abc":
            script += f"""
                ip netns add {node}; ip link add to-{node} up master br0 type veth peer name e0 netns {node}
                ip -n {node} address add {self.own_address(node)}/24 dev e0; ip -n {node} link set e0 up; ip -n {node} link set lo up"""
        subprocess.run(["sh", "-ec", script], check=True)
        super().__init__(PROGRAM, tls=True, host=self.ADDRESS,
                         service=f'failover = "active-passive"\naddresses = ["{self.ADDRESS}/24"]\ninterface = "e0"')
        self.line_ports = dict.fromkeys("abc", 9000)

    @staticmethod
    def own_address(node):
        return f"10.77.0.{'abc'.index(node) + 1}"

    def _locations(self, node):
        own = self.own_address(node)
        return {**dict(super()._locations(node)), "address": own + ":7000", "admin": own + ":8000", "http": "0.0.0.0:8080",
                "lines": "0.0.0.0:9000"}.items()

    def verdict(self):
        return json.loads(self.run("status", "--json", "--config", self.config.name))["verdict"]["level"]

    def holders(self):
        return [node for node in self.processes if self.ADDRESS in subprocess.check_output(["ip", "-n", node, "address"], text=True)]


class InNamespaces(unittest.TestCase):
    @contextlib.contextmanager
    def listeners_that_must_notice(self, hosts):
        guest = hosts.guest("a", "hall")
        watch = hosts.tls.wrap_socket(socket.create_connection((hosts.ADDRESS, 8080), PATIENCE_S), server_hostname=hosts.ADDRESS)
        watch.sendall(b"GET /api/v1/services/chat/room/hall/Since HTTP/1.1\r\nHost: chat\r\nAccept: text/event-stream\r\n\r\n")
        self.assertIn(b"200", watch.recv(20))
        yield
        for listener in (guest.socket, watch):
            with contextlib.suppress(ConnectionError, ssl.SSLError):  # A timeout fails the test.
                listener.makefile("rb").read()

    def test_a_tls_client_finds_its_room_at_the_virtual_address_after_a_move_and_a_crash(self):
        with Hosts() as hosts:
            for node in "abc":
                hosts.start(node, wrapper=("ip", "netns", "exec", node))
            hosts.post("a", "hall", "before", timeout_s=2)
            # A granter with a new directory needs both other nodes until it has learned their promises.
            hosts.wait_until("a healthy cluster", lambda: hosts.verdict() == "healthy")
            with self.listeners_that_must_notice(hosts):
                hosts.run("lead", "--node", "b" if hosts.holders() == ["a"] else "a", "--config", hosts.config.name, check=True)
            hosts.wait_until("a healthy cluster", lambda: hosts.verdict() == "healthy")
            holder = hosts.wait_until("a holder", hosts.holders)[0]
            cut_off_peers = lambda verb: subprocess.run(["ip", "-n", holder, "route", verb, "blackhole", "10.77.0.0/30"], check=True)
            with self.listeners_that_must_notice(hosts):  # The lease expires.
                cut_off_peers("add")
            cut_off_peers("delete")
            hosts.wait_until("a healthy cluster", lambda: hosts.verdict() == "healthy")
            hosts.kill(hosts.wait_until("a holder", hosts.holders)[0])
            hosts.post("a", "hall", "after", timeout_s=2)
            self.assertEqual(hosts.wait_until("the room", lambda: hosts.guest("a", "hall", timeout_s=2).read()), "~ann: before")


if __name__ == "__main__":
    if "InNamespaces" in sys.argv and not os.environ.get("LINES_IS_ISOLATED"):
        unshare = ["unshare", "--map-root-user", "--net", "--mount"]
        if subprocess.run([*unshare, "true"]).returncode != 0:
            sys.exit(77)  # Skips the test.
        os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], {**os.environ, "LINES_IS_ISOLATED": "1"})
    unittest.main(argv=[sys.argv[0], *(sys.argv[2:] or ["OnLoopback"])], warnings="ignore")
