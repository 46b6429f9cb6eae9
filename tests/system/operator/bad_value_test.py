#!/usr/bin/env python3
"""Checks with real processes that a value with which the program cannot start never takes the cluster down.

Usage: bad_value_test.py CONFIGURED_PROGRAM [TEST...]
"""

import json
import pathlib
import sys
import unittest

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster, wait_for

PROGRAM = sys.argv.pop(1)
# The table [store], and what the status must say about it.
BAD_VALUES = {'database = "missing.db"': "cannot open missing.db",
              "workers = 0": "the process ended before it had started",
              "workers = -1": "the pool has no workers",
              "workers = 10": "its actor pool has not started yet",
              "wrokers = 2": "did you mean workers"}


class BadValue(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(PROGRAM, "[service.counter]"))
        self.good = self.cluster.config.read_text()
        self.total = 0
        self.restart("abc", self.good)
        self.cluster.wait_until_ready()

    def with_store(self, keys):
        return self.good.replace("[service.counter]", f"[store]\n{keys}\n[service.counter]")

    def restart(self, nodes, text):
        """Gives each of `nodes` a file of its own."""
        for node in nodes:
            if node in self.cluster.processes:
                self.cluster.kill(node)
            (self.cluster.directory / f"{node}.toml").write_text(text)
            self.start(node)

    def start(self, node, wrapper=()):
        self.cluster.config = self.cluster.directory / f"{node}.toml"
        self.cluster.start(node, "--apply-settings", wrapper=wrapper)

    def apply_and_restart_c(self, keys):
        """Changes the stored settings by a command, which leaves the file of node c stale."""
        (self.cluster.directory / "next.toml").write_text(self.with_store(keys))
        self.cluster.run("settings", "apply", "--config", "next.toml", check=True)
        self.cluster.wait_until("the change", lambda: keys in self.cluster.get("c", "/api/v1/settings"))
        self.restart("c", self.good)

    def await_good_start_of_c(self, keys):
        last_good = self.cluster.directory / "c/cluster_id/SETTINGS"
        self.cluster.wait_until("a good start", lambda: last_good.exists() and keys in last_good.read_text(errors="replace"))

    def supervise_until(self, what, condition):
        """Starts each node again that has ended, as systemd does."""

        def holds():
            for node, process in list(self.cluster.processes.items()):
                if process.poll() is not None:
                    self.assertNotEqual(process.returncode, 2, "systemd would not start the node again")
                    self.start(node)
            return condition()

        wait_for(what, holds)

    def findings(self):
        return json.dumps((self.cluster.overview("a") or {}).get("findings"))

    def ready_nodes(self):
        def is_ready(node):
            try:
                return self.cluster.get(node, "/readyz")
            except OSError:
                return False

        return "".join(filter(is_ready, "abc"))

    def add(self):
        self.cluster.config = self.cluster.directory / "good.toml"
        self.cluster.config.write_text(self.good)
        reply = self.cluster.run("call", "Add", '{"name": "n", "amount": 1}', "--config", "good.toml", check=True)
        self.total += 1
        self.assertEqual(int(json.loads(reply)["value"]), self.total)

    def stored_settings(self):
        return self.cluster.get("a", "/api/v1/settings")

    def test_stops_only_the_rollout_of_its_file(self):
        for keys, text in BAD_VALUES.items():
            with self.subTest(keys):
                self.restart("c", self.with_store(keys))
                self.supervise_until(text, lambda: text in self.findings() and self.ready_nodes() == "ab")
                self.assertNotIn("store", self.stored_settings())
                self.restart("b", self.good)
                self.supervise_until("node b", lambda: self.ready_nodes() == "ab")
                self.add()
                self.restart("c", self.good)
                self.supervise_until("node c", lambda: self.ready_nodes() == "abc")

    def test_leaves_the_other_nodes_ready_if_all_have_the_file(self):
        self.restart("abc", self.with_store('database = "missing.db"'))
        self.supervise_until("the nodes", lambda: "a, b and c cannot add" in self.findings() and self.ready_nodes() == "ab")
        self.add()

    def test_is_left_without_an_offline_repair_after_a_command(self):
        self.add()
        (self.cluster.directory / "bad.toml").write_text(self.with_store('database = "missing.db"'))
        self.cluster.run("settings", "apply", "--config", "bad.toml", check=True)
        self.restart("abc", self.good)
        self.supervise_until("the fallback", lambda: "a, b and c could not start" in self.findings() and self.ready_nodes() == "ab")
        self.assertIn("missing.db", self.stored_settings())
        self.cluster.run("settings", "apply", "--config", "a.toml", check=True)
        self.cluster.wait_until_ready()
        self.cluster.wait_until_healthy("a")
        self.add()

    def test_a_stop_during_the_start_is_no_failure(self):
        self.restart("c", self.with_store("workers = 10"))
        self.cluster.wait_until("the start", lambda: "its actor pool has not started yet" in self.findings())
        self.cluster.processes["c"].terminate()
        self.assertEqual(self.cluster.processes.pop("c").wait(), 0)
        record = (self.cluster.directory / "c/cluster_id/START").read_text()
        # On a slow machine, the node may have found its actor overdue, which is a failure.
        if "has not started yet" not in record:
            self.start("c")
            self.cluster.wait_until("the file", lambda: self.cluster.output("c").count("has started with the settings of c.toml") == 2)

    def test_is_left_by_a_node_whose_file_was_applied(self):
        bad = self.with_store("workers = -1")
        self.cluster.wait_until("the last good settings", lambda: (self.cluster.directory / "c/cluster_id/SETTINGS").exists())
        (self.cluster.directory / "bad.toml").write_text(bad)
        self.cluster.run("settings", "apply", "--config", "bad.toml", check=True)
        self.restart("c", bad)
        self.supervise_until("the fallback", lambda: "c could not start" in self.findings())
        self.assertIn("c has started with the settings of its last good start", self.cluster.output("c"))

    def test_is_left_for_the_last_good_settings_and_not_for_a_stale_file(self):
        self.apply_and_restart_c("workers = 2")
        self.await_good_start_of_c("workers = 2")
        self.apply_and_restart_c("workers = -1")
        self.supervise_until("the fallback", lambda: "c could not start" in self.findings())
        self.assertIn("c has started with the settings of its last good start", self.cluster.output("c"))

    def test_a_bad_release_stops_its_rollout_and_keeps_the_stored_settings(self):
        self.apply_and_restart_c("workers = 2")
        self.await_good_start_of_c("workers = 2")
        for _ in range(2):
            self.cluster.kill("c")
            self.start("c", wrapper=("env", "UNDERSTUDY_TEST_BAD_RELEASE=1"))
            self.cluster.wait_until("the failure", lambda: "release_failing" in self.findings() and self.ready_nodes() == "ab")
        self.assertNotIn("has started with the settings of c.toml", self.cluster.output("c"))
        self.restart("c", self.good)
        self.cluster.wait_until_ready()

    def test_a_good_value_returns_after_a_late_database(self):
        self.await_good_start_of_c("")
        (outage := self.cluster.directory / "database.down").touch()
        self.apply_and_restart_c("workers = 2")
        self.cluster.wait_until("the fallback", lambda: "of its last good start" in self.cluster.output("c")
                                and "release_failing" in self.findings())
        outage.unlink()
        self.await_good_start_of_c("workers = 2")
        self.cluster.wait_until_ready()

    def test_a_good_value_needs_one_start(self):
        self.restart("c", self.with_store("workers = 2"))
        self.cluster.wait_until_ready()
        self.cluster.wait_until("the commit", lambda: "workers = 2" in self.stored_settings())
        self.assertEqual(self.cluster.output("c").count("c is up"), 2)


unittest.main(warnings="ignore")
