#!/usr/bin/env python3
"""Takes acknowledged entries from the change logs of real nodes, where the peers cannot simply supply them again."""

import os
import re
import shutil
import sys
import unittest

sys.dont_write_bytecode = True
from harness import LEADER_LEADER, LEADERLESS, ROCKSDB, main, only_in_soak
from stored_cluster import StoredCluster, overwrite, used_bytes

LOST_END = "the change log has lost its end"


def segments_of(cluster, node):
    return sorted(filter(used_bytes, (cluster.directory / node / "kv").rglob("log/*.log")))


def cut(path):
    os.truncate(path, used_bytes(path) // 2)


def verdict_of(cluster, node):
    return (cluster.overview(node) or {}).get("verdict", {"level": "", "reason": ""})


def quorum_cluster(settings, nodes="abc"):
    return StoredCluster(settings + 'acknowledge = "quorum"\n[timing]\nrequest_timeout_ms = 2000\n', nodes)


class LostLog(unittest.TestCase):
    def check_waits_for_the_replica_with_all_writes(self, settings, damage):
        with quorum_cluster(settings) as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.kill("c")
            cluster.add_keys(90)
            cluster.kill_all()
            damage(segments_of(cluster, "b")[-1])
            cluster.start("bc")
            cluster.wait_for_event("b", LOST_END)
            missing, = cluster.wait_until("the port of c", lambda: [cluster.missing_keys("c")])
            self.assertIsNone(missing, "b and c must not form a quorum")
            cluster.start("a")
            cluster.check_all_keys("abc")

    def test_a_cut_log_does_not_count(self):
        self.check_waits_for_the_replica_with_all_writes("", cut)

    @only_in_soak
    def test_a_log_without_its_end_does_not_count_with_any_pattern(self):
        for settings in (ROCKSDB, LEADERLESS):
            for damage in (cut, os.unlink):
                with self.subTest(settings=settings, damage=damage.__name__):
                    self.check_waits_for_the_replica_with_all_writes(settings, damage)

    def check_covered_damage_costs_no_write(self, settings):
        with quorum_cluster(settings) as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.add_keys(220)
            for node in "abc":
                # A multi-writer replica writes its snapshot into its log, which thus reaches its sixth segment.
                cluster.wait_until("a snapshot", lambda: list((cluster.directory / node / "kv").glob("snapshots/*.snapshot"))
                                   or int(segments_of(cluster, node)[-1].name[:16], 16) >= 6)
            cluster.stop("abc")
            for node in "abc":
                overwrite(segments_of(cluster, node)[0], 5000, lambda rest: bytes([rest[0] ^ 4]))
            cluster.start("abc")
            for node in "abc":
                cluster.wait_for_event(node, "a snapshot covers them")
            cluster.check_all_keys("abc")
            self.assertEqual(list(cluster.directory.rglob("*.damaged")), [])

    def test_damage_before_the_snapshots_costs_no_write(self):
        self.check_covered_damage_costs_no_write(ROCKSDB)

    @only_in_soak
    def test_damage_before_the_snapshots_costs_no_write_with_any_pattern(self):
        for settings in ("", LEADER_LEADER, LEADERLESS):
            with self.subTest(settings=settings):
                self.check_covered_damage_costs_no_write(settings)

    def check_the_only_replica_waits_for_the_operator(self, settings, keys=40):
        """Returns the number of keys that the replica has kept."""
        with quorum_cluster(settings, "a") as cluster:
            cluster.start("a")
            cluster.add_keys(keys)
            if keys > 100:
                cluster.wait_until("a snapshot", lambda: list(cluster.directory.glob("a/kv/snapshots/*.snapshot")))
            cluster.kill("a")
            if keys > 100:
                for each in segments_of(cluster, "a")[1:]:
                    each.unlink()
            cut(segments_of(cluster, "a")[-1])
            cluster.start("a")
            reason = cluster.wait_until("the refusal", lambda: "no other replica" in (text := verdict_of(cluster, "a")["reason"]) and text)
            self.assertIn(LOST_END, cluster.output("a"))
            self.assertIsNone(cluster.missing_keys("a"))
            if named := re.search(r"delete (\S+)", reason):
                cluster.stop("a")
                (cluster.directory / "a" / named[1]).unlink()
                cluster.start("a")
            else:
                self.assertIn("kv continues with the log of a", cluster.command("recover --yes"))
            missing = cluster.wait_until("the remaining keys", lambda: cluster.missing_keys("a"))
            cluster.add_keys(10)
            return keys - len(missing)

    def test_the_only_replica_continues_with_the_rest_of_its_log(self):
        for settings in ("", LEADERLESS):
            with self.subTest(settings=settings):
                self.assertGreater(self.check_the_only_replica_waits_for_the_operator(settings), 0)

    @only_in_soak
    def test_the_only_replica_continues_with_a_snapshot_that_is_ahead_of_its_log(self):
        self.assertGreater(self.check_the_only_replica_waits_for_the_operator(ROCKSDB, 200), 100)

    def test_a_recovery_that_leaves_the_cluster_unavailable_fails(self):
        with quorum_cluster(LEADERLESS, "ab") as cluster:
            cluster.start("ab")
            cluster.wait_until_settled()
            cluster.add_keys(90)
            cluster.kill_all()
            shutil.rmtree(cluster.directory / "a" / "kv")
            overwrite(segments_of(cluster, "b")[-1], 200, lambda rest: bytes([rest[0] ^ 4]))
            cluster.start("ab")
            cluster.wait_until("the outage", lambda: "damaged" in verdict_of(cluster, "b")["reason"])
            self.assertIn("the cluster is still unavailable", cluster.command("recover --yes", code=1))

    def test_a_last_copy_degrades_the_verdict_until_it_is_deleted(self):
        with quorum_cluster("") as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            with cluster.paused("a"), cluster.paused("b"):
                images = [cluster.take_image(node) for node in "ab"]
            for _ in range(2):  # The log of c stores the commit index of the first batch only with the second batch.
                cluster.add_keys(10)
                cluster.check_all_keys("c")
            cluster.stop("c")  # A follower may apply committed entries before it has written them.
            cluster.kill_all()
            for each in images:
                each.restore()
            cluster.start("ab")
            cluster.add_keys(10)
            for _ in range(2):
                cluster.start("c")
                # The metadata group may have a last copy too, whose finding then comes first.
                cluster.wait_until("the finding", lambda: any(each["code"] == "last_copy" and "in kv/*.damaged" in each["reason"]
                                                              for each in (cluster.overview("a") or {}).get("findings", [])))
                self.assertEqual(verdict_of(cluster, "a")["level"], "degraded")
                cluster.kill("c")
                cluster.wait_until("the outage", lambda: "unreachable" in verdict_of(cluster, "a")["reason"])
            cluster.start("c")
            replay = cluster.command(f"losses --data {cluster.directory / 'c'} --replay", code=1)
            self.assertRegex(replay, r"\d+ skipped: the journal has their keys, but not their requests")
            cluster.wait_until("the finding", lambda: "last copy" in verdict_of(cluster, "a")["reason"])
            for each in (cluster.directory / "c").glob("*/*.damaged"):
                shutil.rmtree(each)
            cluster.wait_until_healthy("a")


if __name__ == "__main__":
    main()
