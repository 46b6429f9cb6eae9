#!/usr/bin/env python3
"""Checks with real processes that a bad change of the settings can be undone, and that a pause ends no `--stop-wait`.

Usage: undo_test.py KV_PROGRAM WORKERS_PROGRAM [TEST...]
"""

import os
import pathlib
import signal
import socket
import subprocess
import sys
import time
import unittest
import urllib.request

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster

PROGRAM, WORKERS = sys.argv.pop(1), sys.argv.pop(1)
SETTINGS = 'profile = "lan"\ninsecure = true\n[service.kv]'
ADDRESS = '[service.kv]\nfailover = "active-passive"\naddresses = ["10.9.9.9/24"]\ninterface = "missing0"\nreplication = "leader-follower"'


def restart(cluster, nodes, text):
    for node in set(nodes) & set(cluster.processes):
        cluster.kill(node)
    cluster.config.write_text(text)
    cluster.start(nodes, "--apply-settings")


def redis(cluster, node, *command):
    return subprocess.check_output(["redis-cli", "-p", str(cluster.redis_ports[node]), *command], text=True).strip()


class Settings(unittest.TestCase):
    def test_a_dry_run_has_the_checks_of_a_start(self):
        with Cluster(PROGRAM, SETTINGS, "a") as cluster:
            cluster.start("a")
            cluster.wait_until_ready()
            cluster.config.write_text(cluster.config.read_text().replace("[service.kv]", ADDRESS))
            result = subprocess.run([cluster.program, "settings", "apply", "--dry-run", "--config", cluster.config], capture_output=True, text=True)
            self.assertIn("no client port of node a listens at 10.9.9.9", result.stderr)

    def test_a_file_for_a_missing_interface_stops_only_its_rollout(self):
        with Cluster(PROGRAM, "auto_init = true\n" + SETTINGS, redis=True) as cluster:
            good = cluster.config.read_text().replace('redis = "127.0.0.1', 'redis = "0.0.0.0')
            restart(cluster, "abc", good)
            cluster.wait_until_ready()
            restart(cluster, "c", good.replace("[service.kv]", ADDRESS))
            cluster.wait_until("the finding", lambda: "its start with the file has failed" in str(cluster.overview("a")))
            self.assertNotIn("missing0", cluster.get("a", "/api/v1/settings"))
            restart(cluster, "bc", good)
            cluster.wait_until_ready()
            cluster.wait_until_healthy("a")

    def test_an_endless_election_timeout_is_refused_on_five_nodes(self):
        with Cluster(PROGRAM, "auto_init = true\n" + SETTINGS, "abcde", redis=True) as cluster:
            good = cluster.config.read_text()
            restart(cluster, "abcde", good)
            cluster.wait_until_ready()
            restart(cluster, "abcde", good.replace("[service.kv]", "[timing]\nelection_timeout_min_ms = 700000\n[service.kv]"))
            cluster.wait_until("the finding", lambda: "must be from 1 to 60000" in str(cluster.overview("a")))
            cluster.wait_until("a write", lambda: redis(cluster, "d", "SET", "k", "v") == "OK")
            self.assertNotIn("700000", cluster.get("a", "/api/v1/settings"))
            restart(cluster, "abcde", good)
            cluster.wait_until_ready()

    def test_a_late_interface_lets_systemd_start_the_node_again(self):
        with Cluster(PROGRAM, "auto_init = true\n" + SETTINGS.replace("[service.kv]", ADDRESS), "a", redis=True) as cluster:
            text = cluster.config.read_text().replace('redis = "127.0.0.1', 'redis = "0.0.0.0').replace("missing0", "late0")
            subprocess.run("ip link add late0 up type veth peer name late1".split(), check=True)
            restart(cluster, "a", text)
            cluster.wait_until_ready()
            subprocess.run("ip link delete late0".split(), check=True)
            restart(cluster, "a", text)
            self.assertEqual(cluster.processes["a"].wait(PATIENCE_S), 1)

    def test_a_rollback_from_rocksdb_is_refused(self):
        with Cluster(PROGRAM, SETTINGS.replace("[service.kv]", "[log]\nsnapshot_bytes = 65536\n[service.kv]"), redis=True) as cluster:
            memory = cluster.config.read_text()
            rocks = memory.replace("[service.kv]", '[service.kv]\nstate = "rocksdb"')
            for nodes, text in (("abc", memory), ("c", rocks), ("b", rocks), ("a", rocks)):
                restart(cluster, nodes, text)
                cluster.wait_until_ready()
            for number in range(8):
                self.assertEqual(redis(cluster, "a", "SET", f"key{number}", "v" * 50000), "OK")
            cluster.wait_until("a snapshot", lambda: "snapshot_taken" in cluster.output("c"))

            restart(cluster, "cb", memory)
            cluster.wait_until("the finding", lambda: "b and c cannot add" in str(cluster.overview("a")))
            cluster.wait_until("node b", lambda: cluster.get("b", "/readyz"))
            self.assertEqual(redis(cluster, "b", "DBSIZE"), "8")

            # The command asks for the change on purpose. A node then keeps its records until it is reset.
            cluster.run("settings", "apply", "--config", cluster.config.name, check=True)
            cluster.wait_until("the restart", lambda: "the records of kv in RocksDB" in str(cluster.overview("a")))
            cluster.wait_until_ready()
            self.assertEqual(redis(cluster, "c", "DBSIZE"), "8")

    def test_a_stranger_cannot_use_the_port_that_a_file_with_users_opens(self):
        with Cluster(PROGRAM, SETTINGS) as cluster:
            old = cluster.config.read_text()
            secret = cluster.run(*"users add ann --role operate --file users.toml".split(), check=True).split()[-1]
            new = old.replace("insecure", 'users = "users.toml"\ninsecure').replace('admin = "127.0.0.1', 'admin = "0.0.0.0')
            restart(cluster, "abc", old)
            cluster.wait_until_ready()
            cluster.kill_all()

            def stranger():
                """Returns the status at an address that only a node on 0.0.0.0 serves."""
                try:
                    return urllib.request.urlopen(f"http://127.0.0.2:{cluster.ports['a']}/api/v1/users").status
                except urllib.error.HTTPError as error:
                    return error.code

            restart(cluster, "a", new.replace("profile", "profil"))
            cluster.wait_until("the previous port", lambda: cluster.get("a", "/healthz"))
            self.assertRaises(OSError, stranger)
            restart(cluster, "a", new)
            self.assertIn(cluster.wait_until("the new port", stranger), (401, 503))
            restart(cluster, "bc", new)
            cluster.wait_until_ready()
            self.assertEqual(stranger(), 401)
            self.assertEqual(cluster.request("a", "GET", "/api/v1/users", None, {"Authorization": "Bearer " + secret})[0], 200)

            # Node a keeps its new address until its own turn in the rollback.
            restart(cluster, "b", old)
            cluster.wait_until("the rollback", lambda: cluster.get("b", "/api/v1/users"))
            cluster.wait_until("the finding", lambda: "file_differs" in str(cluster.overview("b")))
            self.assertEqual(stranger(), 401)
            restart(cluster, "a", old)
            cluster.wait_until("the rollback", lambda: cluster.get("a", "/api/v1/users"))

    def test_a_stranger_cannot_use_the_port_of_a_node_that_joins_with_users(self):
        with Cluster(PROGRAM, SETTINGS, "a", joiners="b") as cluster:
            cluster.start("a")
            cluster.wait_until_ready()
            (cluster.directory / "new.toml").write_text('[cluster]\nname = "test"\nusers = "users.toml"\n' + SETTINGS)
            cluster.start("b", "--config=new.toml", "--redis=0.0.0.0:6379")
            cluster.wait_until_ready()
            self.assertIn("b has not opened the new address of redis", cluster.output("b"))
            self.assertRaises(OSError, socket.create_connection, ("127.0.0.1", 6379))

    def test_a_node_whose_file_drops_insecure_serves_no_plain_text(self):
        with Cluster(PROGRAM, SETTINGS, redis=True) as cluster:
            plain = cluster.config.read_text().replace('redis = "127.0.0.1', 'redis = "0.0.0.0')
            restart(cluster, "abc", plain)
            cluster.wait_until_ready()
            cluster.kill("a")
            cluster.config.write_text(plain.replace("insecure = true", ""))
            cluster.start("a")
            cluster.wait_until("the finding", lambda: "edit_not_applied" in str(cluster.overview("b")))
            self.assertEqual([redis(cluster, node, "SET", "k", "1") == "OK" for node in "ab"], [False, True])

    def test_further_processes_outlast_a_typing_error(self):
        with Cluster(PROGRAM, SETTINGS, "a", ports_per_address=2) as cluster:
            cluster.start("a", "--apply-settings", "--processes=2")
            cluster.wait_until("the join", lambda: "a-1 is up" in cluster.output("a"))
            cluster.processes["a"].terminate()
            cluster.processes["a"].wait()
            cluster.config.write_text(cluster.config.read_text().replace("profile", "profil"))
            cluster.start("a", "--apply-settings", "--processes=2")
            cluster.wait_until("the finding", lambda: "a and a-1 cannot add" in str(cluster.overview("a")))
            cluster.processes["a"].terminate()
            cluster.processes["a"].wait()

    def test_a_node_without_a_file_compares_none(self):
        with Cluster(WORKERS, "", "a", joiners="b") as cluster:
            cluster.start("ab")
            cluster.wait_until_healthy("b")
            self.assertNotIn("differs", cluster.output("b"))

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
    os.execvpe("unshare", [*unshare, sys.executable, sys.argv[0], PROGRAM, WORKERS, *sys.argv[1:]], {**os.environ, "UNDO_IS_ISOLATED": "1"})
subprocess.run("ip link set lo up".split(), check=True)
unittest.main(warnings="ignore")
