#!/usr/bin/env python3
"""Creates clusters of real nodes with `init`, and boots their nodes without their volumes."""

import concurrent.futures
import os
import re
import shutil
import sys
import unittest
import unittest.mock

sys.dont_write_bytecode = True
from harness import LEADER_LEADER, LIMIT_S, TINY_LOG, OperatedCluster, main

WAITING = "run the command init"
SHORT_REQUESTS = "[timing]\nrequest_timeout_ms = 2000\n"


class ManualCluster(OperatedCluster):
    def __init__(self, settings="", nodes="abc", cluster_keys="auto_init = false\n", **options):
        super().__init__(settings + SHORT_REQUESTS, nodes, partitions=1, **options)
        self.config.write_text(self.config.read_text().replace("[cluster]\n", "[cluster]\n" + cluster_keys))

    def run_init(self):
        self.wait_until("the success of init", lambda: "the cluster test " in self.command("init", code=None))

    def init(self):
        self.run_init()
        self.wait_until_settled()

    def expect_waiting(self, nodes):
        for node in nodes:
            self.wait_until(f"{node} to wait", lambda: WAITING in self.output(node) and self.request(node, "GET", "/api/v1/status")[0])
            try:
                self.get(node, "/readyz")
            except OSError:
                continue
            raise AssertionError(f"{node} is ready")

    def cluster_ids(self):
        return {self.request(node, "GET", "/api/v1/status")[1]["cluster_id"] for node in self.processes}

    def unmount(self, node):
        (self.directory / node).rename(self.directory / f"{node}.volume")
        (self.directory / f"{node}.log").unlink()

    def mount(self, node):
        shutil.rmtree(self.directory / node)
        (self.directory / f"{node}.volume").rename(self.directory / node)

    def wait_until_named(self, node):
        """Waits until the stored view of each node has changed to name the directory of `node`."""
        self.wait_until("the id of the directory", (file := self.directory / node / "cluster_id/DIRECTORY").exists)
        words = file.read_bytes()[16:-8]
        # The id is the only word of the manifest with a random lower half. A view is packed, and so lacks the zero bytes.
        packed = max((words[i:i + 8].replace(b"\0", b"") for i in range(0, len(words), 8)), key=len)
        self.wait_until("a view that names the directory",
                        lambda: all(packed in (self.directory / each / "cluster-view").read_bytes() for each in self.processes))


class Creation(unittest.TestCase):
    def test_init_needs_all_nodes_and_creates_one_cluster(self):
        with ManualCluster() as cluster:
            cluster.start("ab")
            cluster.expect_waiting("ab")
            self.assertIn(WAITING, cluster.command("status", code=1))
            self.assertRegex(cluster.command("init", code=1), "unknown whether .*: no reply from (b and )?c")
            cluster.wait_until("the error of the link", lambda: re.search("no reply from c: .*refused", cluster.command("init", code=1)))
            cluster.start("c", f"--join=127.0.0.1:{cluster.link_ports['a']}")
            cluster.wait_until("the advice", lambda: "start this node without --join" in cluster.output("c"))
            cluster.kill("c")
            cluster.start("c")
            cluster.expect_waiting("abc")
            with concurrent.futures.ThreadPoolExecutor() as pool:
                cluster.wait_until("concurrent commands to succeed", lambda: all(
                    status == 200 for status, _ in list(pool.map(lambda node: cluster.request(node, "POST", "/api/v1/init"), "abcabc"))))
            cluster.wait_until_settled()
            ids = cluster.cluster_ids()
            self.assertEqual(len(ids), 1)
            self.assertEqual(cluster.redis("SET", "x", "1"), "+OK")
            self.assertIn("exists already", cluster.command("init"))
            self.assertEqual((cluster.cluster_ids(), cluster.redis("GET", "x")), (ids, b"1"))

    def test_init_refuses_files_that_differ(self):
        with ManualCluster(nodes="ab") as cluster:
            cluster.start("a")
            cluster.expect_waiting("a")
            cluster.config.write_text(cluster.config.read_text().replace("[cluster]\n", '[cluster]\nanonymous = "read"\n'))
            cluster.start("b")
            cluster.expect_waiting("b")
            self.assertIn("differ in cluster.anonymous", cluster.command("init", code=1))
            cluster.config.write_text(cluster.config.read_text().rpartition("[[node]]")[0])
            self.assertIn("list different nodes (a lists a and b)", cluster.command("init", code=1))

    def test_init_and_the_verdict_name_the_nodes_outside_the_cluster(self):
        with ManualCluster(nodes="ab") as cluster:
            both = cluster.config.read_text()
            head, *tables = both.split("[[node]]")

            def start_alone(index):
                cluster.config.write_text(f"{head}[[node]]{tables[index]}")
                cluster.start("ab"[index])
                cluster.run_init()
                cluster.config.write_text(both)

            self.assertRegex(cluster.command("status", code=1), "(?s)no node responds; a: nothing listens.*start the nodes")
            start_alone(0)
            self.assertIn("b is in the file, but not in the cluster", cluster.command("init", code=1))
            cluster.start("b")
            cluster.expect_waiting("b")
            cluster.wait_until("the finding", lambda: "degraded: b is in the file, but not in" in cluster.command("status", code=None))
            cluster.kill("b")
            start_alone(1)
            self.assertIn("belong to different clusters", cluster.command("init", code=1))
            self.assertRegex(cluster.command("status", code=1), "unavailable: . and . belong to different clusters")

    def test_init_and_the_verdict_notice_a_stranger_with_the_name_of_a_member(self):
        with ManualCluster() as cluster, ManualCluster() as other:
            cluster.start("abc")
            cluster.init()
            own, (head, *tables) = cluster.config.read_text(), other.config.read_text().split("[[node]]")
            mixed = own.rpartition("[[node]]")[0] + "[[node]]" + tables[2]

            def expect_stranger():
                cluster.config.write_text(mixed)
                cluster.wait_until("the finding", lambda: "a foreign node named c" in cluster.command("status", code=None))
                self.assertRegex(cluster.command("init", code=1), "different clusters|of cluster other")
                cluster.config.write_text(own)
                other.kill_all()
                for node in "abc":
                    shutil.rmtree(other.directory / node, ignore_errors=True)

            def copy(nodes):
                cluster.kill_all()
                for node in nodes:
                    shutil.copytree(cluster.directory / node, other.directory / node)
                cluster.start("abc")
                other.start(nodes)

            copy("abc")
            other.wait_until("the new addresses", lambda: all(
                each["address"].endswith(f":{other.link_ports[each['name']]}") for each in other.node_list("c")["nodes"]))
            expect_stranger()
            other.config.write_text(f"{head}[[node]]{tables[2]}".replace("replicas = 3\n", ""))
            copy("c")
            other.wait_until("the advice", lambda: other.command("status", code=None).count("replaces its original") == 1)
            expect_stranger()
            other.start("c")
            other.run_init()
            expect_stranger()
            other.config.write_text(other.config.read_text().replace('"test"', '"other"'))
            other.start("c")
            expect_stranger()

    def test_a_waiting_node_starts_with_another_layout(self):
        with ManualCluster(nodes="a") as cluster:
            text = cluster.config.read_text()
            for layout in 'partitions = 3\nreplication = "leaderless"', "partitions = 4", "partitions = 2":
                cluster.config.write_text(re.sub(r"(?s)\[service.kv\].*?(?=\[\[node)", f"[service.kv]\n{layout}\n", text))
                cluster.start("a")
                cluster.expect_waiting("a")
                cluster.kill("a")

    def test_init_needs_an_operator_of_the_users_file(self):
        with ManualCluster(nodes="a", cluster_keys='auto_init = false\nusers = "users.toml"\n') as cluster:
            secrets = {role: cluster.run("users", "add", role, "--role", role, "--file", "users.toml", check=True).split()[-1]
                       for role in ("operate", "write")}
            cluster.start("a")
            cluster.expect_waiting("a")
            self.assertEqual(cluster.request("a", "POST", "/api/v1/init")[0], 401)
            self.assertEqual(cluster.request("a", "POST", "/api/v1/init", headers={"Authorization": "Bearer " + secrets["write"]})[0], 403)
            self.assertEqual(cluster.request("a", "GET", "/api/v1/users", headers={"Authorization": "Bearer " + secrets["operate"]})[0], 503)
            self.assertEqual(cluster.redis("AUTH", "operate", secrets["operate"]), "+OK")
            self.assertIn("-LOADING this node has no data", cluster.redis("ACL", "LIST"))
            cluster.expect_waiting("a")
            with unittest.mock.patch.dict(os.environ, UNDERSTUDY_SECRET=secrets["operate"]):
                cluster.run_init()
            cluster.wait_until_ready()

    def test_the_volumes_of_all_nodes_or_a_majority_return(self):
        with ManualCluster() as cluster:
            cluster.start("abc")
            cluster.init()
            self.assertEqual(cluster.redis("SET", "x", "1"), "+OK")
            for missing in ("abc", "ab"):
                cluster.kill_all()
                for node in missing:
                    cluster.unmount(node)
                cluster.start("abc")
                if missing == "abc":
                    cluster.expect_waiting(missing)
                else:
                    cluster.wait_until("the ids", lambda: all((cluster.directory / each / "cluster_id/DIRECTORY").exists() for each in missing))
                for node in missing:
                    cluster.kill(node)
                    cluster.mount(node)
                cluster.start(missing)
                cluster.wait_until_settled()
                self.assertEqual(cluster.redis("GET", "x"), b"1")

    def test_a_command_skips_a_node_without_data(self):
        with ManualCluster() as cluster:
            cluster.start("abc")
            cluster.init()
            cluster.kill("a")
            cluster.unmount("a")
            text = cluster.config.read_text()
            cluster.config.write_text(text.replace('address = "127.0.0.1', 'address = "127.0.0.2'))  # Cuts the links of node a.
            cluster.start("a")
            cluster.expect_waiting("a")
            cluster.config.write_text(text)
            cluster.wait_until("a leader", lambda: cluster.redis("SET", "x", "1", node="b") == "+OK")
            cluster.command('call Command {"arguments":["GET","x"]}')

    def grow_and_boot_the_first_node_empty(self, cluster):
        cluster.start("a")
        cluster.init()
        cluster.start("bc")
        cluster.wait_until_settled()
        cluster.wait_until_healthy("a")
        self.assertEqual(cluster.redis("SET", "x", "1"), "+OK")
        cluster.kill_all()
        cluster.unmount("a")
        cluster.start("a")

    def test_the_empty_first_node_of_a_grown_cluster_waits_for_it(self):
        with ManualCluster(nodes="a", joiners="bc") as cluster:
            self.grow_and_boot_the_first_node_empty(cluster)
            cluster.expect_waiting("a")
            cluster.start("bc")
            cluster.wait_until_settled()
            self.assertEqual((cluster.redis("GET", "x"), len(cluster.cluster_ids())), (b"1", 1))

    def test_a_second_cluster_from_auto_init_is_a_finding_and_stops_nobody(self):
        with ManualCluster(nodes="a", joiners="bc", cluster_keys="") as cluster:
            self.grow_and_boot_the_first_node_empty(cluster)
            cluster.wait_until_ready()
            cluster.start("bc")
            for node in "ab":
                cluster.wait_until(f"the finding on {node}", lambda: any(
                    each["code"] == "foreign_node" for each in (cluster.overview(node) or {}).get("findings", ())))
            cluster.wait_until("the value on b", lambda: cluster.redis("GET", "x", node="b") == b"1")

    def test_the_writes_of_an_outdated_directory_are_replayed(self):
        with ManualCluster(LEADER_LEADER) as cluster:
            cluster.start("abc")
            cluster.init()
            self.assertEqual(cluster.redis("INCRBY", "n", 100, node="c"), ":100")
            cluster.wait_until("the increment", lambda: cluster.redis("GET", "n") == b"100")
            cluster.kill("a")
            cluster.kill("b")
            self.assertEqual(cluster.redis("INCRBY", "n", 7, node="c"), ":107")
            cluster.kill("c")
            cluster.unmount("c")
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.wait_until_named("c")
            cluster.kill("c")
            cluster.mount("c")
            cluster.start("c")
            self.assertEqual(cluster.processes.pop("c").wait(LIMIT_S), 1)
            self.assertIn("into a new folder _outdated", cluster.output("c"))

            files = list((cluster.directory / "c").iterdir())
            (folder := cluster.directory / "c/_outdated").mkdir()
            for each in files:
                each.rename(folder / each.name)
            cluster.start("c")
            cluster.wait_until("the salvage", lambda: "salvaged the outdated log" in cluster.output("c"))
            self.assertIn("1 replayed, 0 failed", cluster.command("losses --data c --replay --overwrite"))
            cluster.wait_until("the replayed increment", lambda: cluster.redis("GET", "n") == b"107")

    def test_an_abandoned_directory_is_refused(self):
        with ManualCluster(LEADER_LEADER + TINY_LOG) as cluster:
            def write_on_b(amount):
                """Adds `amount` to the counter, and then writes enough for a compaction of the log."""
                self.assertRegex(cluster.redis("INCRBY", "n", amount, node="b"), "^:")
                for key in range(8):
                    self.assertEqual(cluster.redis("SET", key, "x" * 50000, node="b"), "+OK")

            cluster.start("abc")
            cluster.init()
            write_on_b(1000)
            cluster.wait_until("the increments", lambda: all(cluster.redis("GET", "n", node=each) == b"1000" for each in "ac"))
            cluster.kill("a")
            cluster.kill("c")
            write_on_b(1)
            cluster.kill("b")
            cluster.unmount("b")
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.wait_until_named("b")
            for _ in range(3):
                write_on_b(1)
            cluster.wait_until("the increments", lambda: cluster.redis("GET", "n") == b"1003")
            cluster.kill("b")
            cluster.mount("b")
            for _ in range(2):
                cluster.start("b")
                self.assertEqual(cluster.processes.pop("b").wait(LIMIT_S), 1)
            self.assertIn("the data directory of b is outdated", cluster.output("b"))
            self.assertTrue(any(b"x" * 50000 in each.read_bytes() for each in (cluster.directory / "b/kv").rglob("*.log")))
            self.assertEqual(cluster.redis("GET", "n"), b"1003")

            # recovery.md: the operator can declare the old directory the newest one.
            for name in ("DIRECTORY", "FORMER_MEMBER"):
                (cluster.directory / "b/cluster_id" / name).unlink()
            cluster.start("b")
            cluster.wait_until_named("b")


if __name__ == "__main__":
    main()
