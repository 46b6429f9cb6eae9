#!/usr/bin/env python3
"""Checks with real processes that a bad change of the settings can be undone, and that a pause ends no `--stop-wait`.

Usage: undo_test.py KV_PROGRAM [TEST...]
"""

import os
import pathlib
import signal
import subprocess
import sys
import time
import unittest

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster

PROGRAM = sys.argv.pop(1)
SETTINGS = 'profile = "lan"\ninsecure = true\n[service.kv]'
ADDRESS = '[service.kv]\nfailover = "active-passive"\naddresses = ["10.9.9.9/24"]\ninterface = "missing0"\nreplication = "leader-follower"'


def restart(cluster, nodes, text):
    for node in set(nodes) & set(cluster.processes):
        cluster.kill(node)
    cluster.config.write_text(text)
    cluster.start(nodes, "--apply-settings")


class Settings(unittest.TestCase):
    def test_a_dry_run_has_the_checks_of_a_start(self):
        with Cluster(PROGRAM, SETTINGS, "a") as cluster:
            cluster.start("a")
            cluster.wait_until_ready()
            cluster.config.write_text(cluster.config.read_text().replace("[service.kv]", ADDRESS))
            result = subprocess.run([cluster.program, "settings", "apply", "--dry-run", "--config", cluster.config], capture_output=True, text=True)
            self.assertIn("no client port of node a listens at 10.9.9.9", result.stderr)

    def test_the_previous_file_brings_the_nodes_back(self):
        with Cluster(PROGRAM, "auto_init = true\n" + SETTINGS, redis=True) as cluster:
            good = cluster.config.read_text().replace('redis = "127.0.0.1', 'redis = "0.0.0.0')
            restart(cluster, "abc", good)
            cluster.wait_until_ready()
            restart(cluster, "c", good.replace("[service.kv]", ADDRESS))
            self.assertNotEqual(cluster.processes["c"].wait(PATIENCE_S), 0)
            restart(cluster, "bc", good)
            cluster.wait_until_ready()
            cluster.wait_until_healthy("a")
            self.assertIn("c has started with the settings of cluster.toml", cluster.output("c"))
            self.assertNotIn("missing0", cluster.get("c", "/api/v1/settings"))

    def test_a_joining_node_only_records_its_file(self):
        with Cluster(PROGRAM, SETTINGS, "a", joiners="b") as cluster:
            old = cluster.config.read_text()
            for text in (old, old.replace("profile", 'http_hosts = ["new.example"]\nprofile')):
                restart(cluster, "a", text)
                cluster.wait_until_ready()
            cluster.config.write_text(old)
            cluster.start("b", "--apply-settings", "--config", cluster.config.name)
            cluster.wait_until_ready()
            self.assertIn("new.example", cluster.get("b", "/api/v1/settings"))

    def test_tls_and_users_come_and_go_with_one_restart(self):
        with Cluster(PROGRAM, "auto_init = true\n" + SETTINGS, redis=True, tls=True) as cluster:
            text = cluster.config.read_text().replace('redis = "127.0.0.1', 'redis = "0.0.0.0')
            plain, secure = text.replace("tls = ", "# "), text.replace("insecure = true", 'users = "users.toml"')
            for command in ("init", *(f"node {each} --host 127.0.0.1" for each in "abc")):
                cluster.run("certs", *command.split(), "--config", cluster.config.name, check=True)
            secret = cluster.run(*"users add ann --role operate --file users.toml".split(), check=True).split()[-1]
            restart(cluster, "abc", plain)
            cluster.wait_until_ready()

            restart(cluster, "abc", secure)
            cluster.wait_until("ready nodes", lambda: all(cluster.request(each, "GET", "/readyz")[0] == 200 for each in "abc"))
            self.assertEqual(cluster.request("a", "GET", "/api/v1/users")[0], 401)
            self.assertEqual(cluster.request("a", "GET", "/api/v1/users", None, {"Authorization": "Bearer " + secret})[0], 200)

            restart(cluster, "abc", plain)
            cluster.wait_until_ready()
            self.assertIn("insecure", cluster.get("a", "/api/v1/settings"))


class IdleNode(unittest.TestCase):
    def test_notices_that_its_log_is_gone(self):
        with Cluster(PROGRAM, SETTINGS) as cluster:
            cluster.start("abc")
            cluster.wait_until_healthy("a")
            time.sleep(3)  # Lets the checks of the last writes pass.
            for segment in cluster.directory.glob("c/kv/log/*.log"):
                segment.unlink()
            cluster.wait_until("the report", lambda: "was deleted while the log was open" in cluster.output("c"))


class StopWait(unittest.TestCase):
    def test_outlasts_the_pause_of_another_node(self):
        with Cluster(PROGRAM, SETTINGS) as cluster:
            cluster.start("abc", "--stop-wait=600")
            cluster.wait_until_healthy("b")
            cluster.kill("a")
            cluster.processes["b"].terminate()
            cluster.wait_until("the wait", lambda: "b waits for a caught-up quorum" in cluster.output("b"))
            cluster.processes["c"].send_signal(signal.SIGSTOP)
            self.assertRaises(subprocess.TimeoutExpired, cluster.processes["b"].wait, 8)
            cluster.processes["c"].send_signal(signal.SIGCONT)
            cluster.wait_until("the majority", lambda: cluster.get("c", "/readyz"))
            cluster.processes["c"].terminate()
            for node in "bc":
                self.assertEqual(cluster.processes[node].wait(PATIENCE_S), 0)


# Some nodes listen on 0.0.0.0, so the test makes a network of its own.
if not os.environ.get("UNDO_IS_ISOLATED"):
    unshare = ["unshare", "--map-root-user", "--net"]
    if subprocess.run([*unshare, "true"]).returncode != 0:
        sys.exit(77)  # Skips the test.
    os.execvpe("unshare", [*unshare, sys.executable, sys.argv[0], PROGRAM, *sys.argv[1:]], {**os.environ, "UNDO_IS_ISOLATED": "1"})
subprocess.run("ip link set lo up".split(), check=True)
unittest.main(warnings="ignore")
