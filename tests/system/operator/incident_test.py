#!/usr/bin/env python3
"""Runs every command while the first node of the file is dead, paused, or cut off from its peers.

Usage: incident_test.py ORDERS GUARD KV [TEST...]
"""

import concurrent.futures
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True
from harness import PATIENCE_S, Cluster, SecureCluster, actions_of

ORDERS, GUARD, KV = (os.path.abspath(sys.argv.pop(1)) for _ in range(3))
FAULTS = ("dead", "paused", "cut off")
# Node a talks to its peers from this address, and to the operator from 127.0.0.1.
HOST_OF_A = "127.0.0.2"

# The actions that call no node.
LOCAL_ACTIONS = {"run", "cluster", "certs init", "certs node", "certs user", "openapi", "losses"}
# Each line is a command, its exit code, and a part of its output. A command that must refuse gives the reason of a
# node that has a majority. The lines of one list run in order, and the lists run in parallel.
SCRIPTS = [
    [("status", 0, "degraded"), ("init", 0, "exists"), ("recover --lost b,c --yes", 1, "nothing was changed")],
    [("nodes list", 0, "controller"), ("nodes list --json", 0, "controller")],
    [("nodes pause", 0, "paused"), ("nodes cancel", 0, "cancelled"), ("nodes resume", 0, "continue"),
     ("nodes token --revoke-all", 1, "is committed")],
    [("nodes revoke nobody", 2, "nobody"), ("nodes token --list", 0, "EXPIRES")],
    [("settings show", 0, "[service.orders]"), ("settings apply", 0, ""),
     ("services delete orders --yes", 1, "was not deleted")],
    [("users list", 0, "ann"), ("users export", 0, "ann")],
    # A node that has not confirmed the withdrawal of a right makes the command fail.
    [("users add eve --role read", 0, ""), ("users rotate eve", 0, ""), ("users retire eve", 1, "is committed"),
     ("users set eve --role monitor", 1, "is committed"), ("users remove eve", 1, "is committed")],
    [("dead-letters list", 0, ""), ("dead-letters replay --all", 0, ""), ("dead-letters discard --all", 0, ""),
     ("dead-letters resume", 0, "")],
    [('entities send product Restock {"count":1} --key tea', 0, ""), ("entities list product", 0, "tea"),
     ("entities inspect product tea", 0, "stock"), ("call product tea", 0, "stock")],
    [("entities fail order none --reason test", 1, "none"), ("entities cancel none", 2, "no broadcast")],
    [("pending list", 0, ""), ("pending park order --all-types --key other", 0, "parked"),
     ("pending unpark order --all-types --key other", 0, ""), ("pending retry partners", 0, "")],
    [("backup --to saved", 0, "saved to")],
]
# These run last, because they need the records of the others, or change the cluster.
LAST_SCRIPT = [("restore --from saved", 1, "no record was changed"), ("lead --node c", 0, "c leads"),
               ("nodes drain a --no-wait", 0, "a is draining"), ("nodes undrain a", 0, "a is active"),
               ("nodes remove a --no-wait", 0, "a is leaving")]


def enter_private_network():
    if "UNDERSTUDY_UNSHARED" not in os.environ:
        if not shutil.which("nft") or subprocess.call(["unshare", "--net", "true"]) != 0:
            print("skipped: needs root and nftables")
            sys.exit(77)
        os.execvpe("unshare", ["unshare", "--net", sys.executable, sys.argv[0], ORDERS, GUARD, KV, *sys.argv[1:]],
                   {**os.environ, "UNDERSTUDY_UNSHARED": "1"})
    subprocess.check_call("ip link set lo up".split())


def give_a_its_own_host(cluster):
    port = cluster.link_ports["a"]
    cluster.config.write_text(cluster.config.read_text().replace(f"127.0.0.1:{port}", f"{HOST_OF_A}:{port}"))


@contextlib.contextmanager
def fault_of_a(cluster, fault):
    if fault == "dead":
        cluster.kill("a")
    elif fault == "paused":
        cluster.processes["a"].send_signal(signal.SIGSTOP)
    else:
        rules = f"ip saddr {HOST_OF_A} drop; ip daddr {HOST_OF_A} drop;"
        subprocess.check_call(["nft", "table ip cut { chain c { type filter hook input priority 0; " + rules + " }; }"])
    try:
        yield
    finally:
        subprocess.check_call(["nft", "flush ruleset"])


class Incident(unittest.TestCase):
    def test_the_scripts_have_every_action(self):
        lines = [line + " " for script in (*SCRIPTS, LAST_SCRIPT) for line, _, _ in script]
        for action in {" ".join(words) for words, _ in actions_of(ORDERS)} - LOCAL_ACTIONS:
            self.assertTrue(any(line.startswith(action + " ") for line in lines), action)

    def run_script(self, cluster, script):
        for line, code, text in script:
            output = cluster.command(*line.split(), code=code)
            self.assertIn(text, output, line)
            self.assertNotIn("command recover", output, line)

    def await_failover(self, cluster, fault):
        def is_noticed():
            seen = cluster.api_of("b", "cluster")
            has_controller = seen["membership"]["controller"] not in ("", "a")
            is_a_gone = seen["nodes"][0]["state"] == "unreachable"
            return has_controller and is_a_gone and seen["verdict"]["level"] == "degraded"

        cluster.wait_until("the failover", is_noticed)
        if fault == "cut off":
            cluster.wait_until("node a to notice", lambda: "no majority" in cluster.api_of("a", "nodes")["pause_reason"])

    def test_every_command_uses_the_majority(self):
        for fault in FAULTS:
            with self.subTest(fault), OrdersCluster() as cluster:
                cluster.start("abc")
                cluster.wait_until_ready()
                with fault_of_a(cluster, fault):
                    self.await_failover(cluster, fault)
                    with concurrent.futures.ThreadPoolExecutor(len(SCRIPTS)) as pool:
                        list(pool.map(lambda script: self.run_script(cluster, script), SCRIPTS))
                    if fault == "cut off":
                        self.expect_majority_behind_seed(cluster)
                    self.run_script(cluster, LAST_SCRIPT)

    def expect_majority_behind_seed(self, cluster):
        seed = ("--admin", f"127.0.0.1:{cluster.ports['a']}")
        self.assertNotIn("command recover", cluster.command("nodes", "list", *seed))
        self.assertIn("stock", cluster.command("call", "product", "tea", *seed))

    def test_a_backup_needs_no_write_that_only_the_minority_has(self):
        settings = 'profile = "lan"\n[service.kv]\nreplication = "leader-leader"\nacknowledge = "quorum"'
        with Cluster(KV, settings, redis=True) as cluster:
            give_a_its_own_host(cluster)
            cluster.start("abc")
            cluster.wait_until_ready()
            with fault_of_a(cluster, "cut off"):
                for node in "ab":
                    subprocess.run(["redis-cli", "-p", str(cluster.redis_ports[node]), "SET", node, "1"], capture_output=True)
                cluster.wait_until("node a to notice", lambda: "no majority" in cluster.get("a", "/api/v1/nodes"))
                self.assertIn("1 record", cluster.run("backup", "--config", cluster.config, "--to", "saved", check=True))

    def test_guard_hands_over_between_the_other_nodes(self):
        for fault in FAULTS:
            with self.subTest(fault), GuardCluster() as cluster:
                cluster.start("abc")
                cluster.wait_until("an active node", cluster.has_one_active_node)
                with fault_of_a(cluster, fault):
                    cluster.wait_until("a standby", lambda: "because a is unreachable" in (rows := cluster.rows_of("bc"))
                                       and "took over" in rows)
                    self.assertEqual(cluster.command("status", "--json").returncode, 0)
                    self.assertRegex(cluster.command("handover").stdout, "[bc] took over from [bc]")
                    for words in ("on --node b", "off --node b"):
                        self.assertEqual(cluster.command("maintenance", *words.split()).returncode, 0, words)


class OrdersCluster(SecureCluster):
    def __init__(self):
        super().__init__(ORDERS, "[service.orders]\npartitions = 2\n", "abc")
        give_a_its_own_host(self)

    def api_of(self, node, path):
        status, document = self.request(node, "GET", "/api/v1/" + path)
        if status != 200:
            raise ConnectionError(f"{node} has responded with {status}")
        return document


class GuardCluster(Cluster):
    def __init__(self):
        super().__init__(GUARD, "[vip]\nsafety = 'lease'\naddresses = []\nheartbeat_ms = 200\n[hook]\nactive = ['true']")
        give_a_its_own_host(self)

    def command(self, *words):
        return subprocess.run([self.program, *words, "--config", self.config], stdout=subprocess.PIPE, text=True,
                              timeout=PATIENCE_S)

    def has_one_active_node(self):
        return self.command("status").returncode == 0

    def rows_of(self, nodes):
        return "\n".join(row for row in self.command("status").stdout.splitlines() if row.split()[0] in nodes)


if __name__ == "__main__":
    enter_private_network()
    unittest.main()
