#!/usr/bin/env python3
"""Runs the releases of releases_main.cpp on each other's data: at a start, and at a restore.

Usage: releases_test.py PROGRAM [TEST...]
"""

import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys
import unittest
import uuid

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster

PROGRAM = sys.argv.pop(1)
SHIPPED = "(status = shipped, debt = 700, credit = 5)"


class Shop(Cluster):
    def __init__(self, settings="", nodes="a"):
        super().__init__(PROGRAM, f'profile = "local"\n[service.shop]\n{settings}', nodes)

    def run_release(self, release="first", nodes=None):
        self.kill_all()
        self.start(nodes or self.ports, env=os.environ | {"RELEASE": release})
        self.wait_until_ready()
        return self

    def refusal_of(self, release, node="a"):
        self.kill_all()
        self.start(node, env=os.environ | {"RELEASE": release})
        actual = self.processes[node].wait(PATIENCE_S)
        assert actual == 2, f"{release} exited with {actual}: {self.output(node)}"
        return self.output(node).splitlines()[-1]

    def call(self, path, body=None, node="a"):
        method, headers = ("GET", {}) if body is None else ("POST", {"Idempotency-Key": uuid.uuid4().hex})
        return self.wait_until(path, lambda: (got := self.request(node, method, "/api/v1/services/shop/" + path, body, headers))[0] == 200 and got)[1]

    def parcel(self, debt=0):
        return self.call("Ship", {"debt": debt})["text"]

    def votes(self, node="a"):
        return {each["name"]: each["votes"] for each in self.call("poll/drinks", node=node).get("tallies", [])}

    def vote(self, node, name, amount=1, **further):
        self.call("poll/drinks/Vote", {"name": name, "amount": amount, **further}, node)

    def command(self, *words, code=0, release="first"):
        ran = subprocess.run([self.program, *words, "--config", self.config], cwd=self.directory, capture_output=True, text=True,
                             env=os.environ | {"RELEASE": release})
        assert ran.returncode == code, f"{words} exited with {ran.returncode}: {ran.stdout}{ran.stderr}"
        return ran.stdout + ran.stderr

    def backup(self):
        self.command("backup", "--to", "backup")
        return self.directory / "backup"


class Annotations(unittest.TestCase):
    def test_two_leaders_merge_votes_and_first_writes(self):
        shop = self.enterContext(Shop('replication = "leader-leader"\nacknowledge = "async"', "ab")).run_release()
        for name, amount in ("tea", 1), ("milk", 5):
            shop.vote("a", name, amount)
        shop.wait_until("the first votes", lambda: shop.votes("b") == {"tea": 1, "milk": 5})
        shop.run_release(nodes="a").vote("a", "tea", 2)
        shop.vote("a", "milk", withdraws=True)
        shop.call("person/ann/Person", {"name": "Ann"})
        shop.run_release(nodes="b").vote("b", "tea", 3)
        shop.vote("b", "milk", 2)
        shop.call("person/ann/Person", {"city": "Oslo"}, "b")
        shop.run_release()
        for node in "ab":
            shop.call(f"person/from-{node}/Person", {"name": node}, node)
        for node, other in "ab", "ba":
            shop.wait_until("the other node's writes", lambda: shop.call(f"person/from-{other}", node=node).get("name") == other)
            self.assertEqual((shop.votes(node), shop.call("person/ann", node=node)), ({"tea": 6, "milk": 2}, {"name": "Ann", "city": "Oslo"}))

    def test_leaderless_counts_all_votes_and_a_restore_keeps_them(self):
        shop = self.enterContext(Shop('replication = "leaderless"', "abc")).run_release()
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda node: [shop.vote(node, "tea") for _ in range(100)], "abc"))
        self.assertEqual(shop.votes(), {"tea": 300})
        backup = shop.backup()
        shop.kill_all()
        for settings in 'state = "rocksdb"', 'replication = "leader-leader"\npartitions = 2':
            with Shop(settings) as target:
                target.run_release().command("restore", "--from", backup)
                target.vote("a", "tea")
                self.assertEqual(target.votes(), {"tea": 301})

    def test_a_nested_annotation_is_refused(self):
        self.assertIn("Person: $Merge.fields would have no effect at Box.content", self.enterContext(Shop()).refusal_of("nested"))


class Releases(unittest.TestCase):
    def shipped_by(self, release):
        shop = self.enterContext(Shop()).run_release(release)
        shop.parcel(700)
        return shop

    def test_a_renumbering_at_the_end_of_a_type_is_refused(self):
        shop = self.shipped_by("first")
        self.assertIn("Paid.status.shipped @3 has changed its number from @2", shop.refusal_of("paid"))
        self.assertIn("Debtless.credit @1 has changed its number from @2", shop.refusal_of("debtless"))
        self.assertEqual(shop.run_release().parcel(), SHIPPED)

    def test_a_partitioning_that_hides_records_of_a_snapshot_is_refused(self):
        for state in "memory", "rocksdb":
            with self.subTest(state), Shop(f'partitions = 2\nstate = "{state}"\n[log]\nsnapshot_bytes = 65536') as shop:
                shop.run_release()
                for i in range(8):
                    shop.call(f"person/cart-{i}/Person", {"name": "Ann"})
                for i in range(40):
                    shop.call(f"person/large-{i}/Person", {"name": "x" * 20000})
                for i in range(2):
                    shop.wait_until("a snapshot", lambda: list(shop.directory.glob(f"a/shop/partitions/{i}/snapshots/*.snapshot")))
                self.assertRegex(shop.refusal_of("grouped"), r"stores person\[cart-\d\].*keep partition_by")
                shop.run_release()
                self.assertEqual([shop.call(f"person/cart-{i}")["name"] for i in range(8)], ["Ann"] * 8)

    def test_a_start_from_another_directory_finds_the_data_or_is_refused(self):
        shop = self.shipped_by("first")
        shop.kill_all()
        (shop.directory / "etc").mkdir()
        moved = shop.config.rename(shop.directory / "etc/cluster.toml")
        ran = subprocess.run([shop.program, "run", "--config", moved], cwd=shop.directory, capture_output=True, text=True,
                             timeout=PATIENCE_S)
        self.assertEqual((ran.returncode, os.listdir(moved.parent)), (2, ["cluster.toml"]))
        self.assertIn(f'write data = "{shop.directory.resolve()}/a"', ran.stderr)

        moved.rename(shop.config)
        shop.processes["a"] = subprocess.Popen([shop.program, "run", "--config", "../cluster.toml"], cwd=moved.parent,
                                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.assertEqual((shop.parcel(), os.listdir(moved.parent)), (SHIPPED, []))

    def test_a_refusal_has_the_same_exit_code_before_the_first_view(self):
        shop = self.enterContext(Shop(nodes="ab"))
        shop.start("b", env=os.environ | {"RELEASE": "first"})  # Only node a could commit a view.
        shop.wait_until("the start of b", lambda: "b is up" in shop.output("b"))
        self.assertIn("has changed its number", shop.refusal_of("paid", node="b"))

    def test_a_restore_makes_the_check_of_a_start_and_takes_its_override(self):
        shop = self.shipped_by("first")
        backup = shop.backup()
        override = re.search(r"--accept-schema-change \w{8}", shop.refusal_of("swapped"))[0]
        shop.command("restore", "--verify-only", "--from", backup)
        self.assertIn(override, shop.command("restore", "--verify-only", "--from", backup, release="swapped", code=1))
        target = self.enterContext(Shop("partitions = 2")).run_release("swapped")
        for wrong in [], ["--accept-schema-change", "00000000"]:
            self.assertRegex(target.command("restore", "--from", backup, *wrong, code=1),
                             f"credit @1 has changed its number from @2 .stored by version first.*{override}; no record was changed")
        self.assertEqual(target.parcel(), "(status = placed, credit = 0, debt = 0)")
        target.command("restore", "--from", backup, *override.split())
        self.assertEqual(target.run_release("swapped").parcel(), "(status = shipped, credit = 700, debt = 5)")
        self.assertIn("has changed its number", target.refusal_of("first"))

    def test_a_backup_with_a_dropped_service_is_refused_with_a_way_that_works(self):
        shop = self.enterContext(Shop("[service.billing]")).run_release("billing")
        shop.parcel(700)
        shop.command("backup", "--to", backup := shop.directory / "whole.backup", release="billing")
        advice = "has the service billing.*restore with a version and settings that have billing.*services delete billing"
        refusing = self.enterContext(Shop()).run_release("first")
        for options in [], ["--verify-only"]:
            self.assertRegex(refusing.command("restore", "--from", backup, *options, code=1), advice)

        target = self.enterContext(Shop("[service.billing]")).run_release("billing")
        target.command("restore", "--from", backup, release="billing")
        target.config.write_text(target.config.read_text().replace("[service.billing]", ""))
        target.run_release("first")
        target.wait_until("the unused service", lambda: "no node runs the service billing" in target.command("status"))
        target.command("services", "delete", "billing", "--yes")
        self.assertEqual(target.parcel(), SHIPPED)

    def test_the_new_cluster_remembers_the_versions_of_the_backup(self):
        backup = self.shipped_by("noted").backup()
        target = self.enterContext(Shop()).run_release("first")
        target.command("restore", "--from", backup)
        self.assertEqual(target.parcel(), SHIPPED)
        self.assertIn("count @3 has changed its type from Text to Int32 (stored by version noted)", target.refusal_of("counted"))
        self.assertEqual(target.run_release("noted").parcel(), SHIPPED)

    def test_a_restore_during_an_upgrade_checks_every_node(self):
        backup = self.shipped_by("noted").backup()
        target = self.enterContext(Shop(nodes="ab"))
        for node, release in ("a", "first"), ("b", "counted"):
            target.start(node, env=os.environ | {"RELEASE": release})
        target.wait_until_ready()
        self.assertRegex(target.command("restore", "--from", backup, code=1), "node b: .*count @3 has changed its type.*no record was changed")


if __name__ == "__main__":
    unittest.main()
