#!/usr/bin/env python3
"""Follows each procedure of docs/operate/recovery.md with both storage engines, on replicas whose logs are compacted."""

import re
import shutil
import sys
import unittest

sys.dont_write_bytecode = True
from harness import ROCKSDB, main, only_in_soak
from stored_cluster import StoredCluster, overwrite, used_bytes


def fill(cluster, nodes="abc"):
    cluster.start(nodes)
    cluster.wait_until_settled()
    cluster.add_keys_until_compacted(nodes)
    cluster.check_all_keys(nodes)


def empty(cluster, nodes):
    for node in nodes:
        shutil.rmtree(cluster.directory / node)


def succeed(cluster, words):
    """Repeats a command that is refused while the nodes start, and returns its output."""

    def attempt():
        try:
            return cluster.command(words) or " "
        except AssertionError:
            return None

    return cluster.wait_until(f"`{words}`", attempt)


def join(cluster, node, seed, *options):
    """Starts a node with `run --join`, even if the configuration file lists it."""
    cluster.joiners, cluster.seed = (*cluster.joiners, node), seed
    cluster.start(node, *options)


def stop_and_damage_log(cluster, node):
    """Flips a bit in an entry that no snapshot covers, and that later batches follow. Returns the file's path."""
    directory = cluster.directory / node / "kv"

    def newest_segment():
        cluster.add_keys(10, node)
        with cluster.paused(node):
            segment = max(filter(used_bytes, directory.glob("log/*.log")))
            covered = max((int(each.name[:16], 16) for each in directory.glob("snapshots/*")), default=0)
            previous_index = int.from_bytes(segment.read_bytes()[24:32], "little")
            if used_bytes(segment) > 25_000 and covered <= previous_index:
                return cluster.kill(node) or segment

    flip_bit(segment := cluster.wait_until("entries after the snapshot", newest_segment))
    return segment


def flip_bit(path):
    overwrite(path, 200, lambda rest: bytes([rest[0] ^ 4]))


def restore_set_aside_files(directory):
    """Takes step 2 of "The last copy" in the directory of a replica."""
    for name in ("log", "snapshots", "records"):
        shutil.rmtree(directory / name, ignore_errors=True)
    for each in list(directory.glob("*.damaged")):
        each.rename(each.with_suffix(""))


class Procedures:
    engine = None

    @only_in_soak
    def test_start_nodes_with_intact_disks(self):
        with StoredCluster(self.engine) as cluster:
            fill(cluster)
            cluster.kill_all()
            cluster.start("bc")
            cluster.check_all_keys("bc")

    @only_in_soak
    def test_reset_each_node(self):
        with StoredCluster(self.engine) as cluster:
            fill(cluster)
            for node in "abc":
                cluster.stop(node)
                empty(cluster, node)
                cluster.start(node)
                cluster.wait_until("no warning", lambda: "warning" not in cluster.get(node, "/readyz"))
            cluster.check_all_keys("abc")

    @only_in_soak
    def test_reset_the_nodes_of_a_cluster_that_has_grown_from_one(self):
        with StoredCluster(self.engine, "a", joiners="bc") as cluster:
            fill(cluster, "a")
            cluster.start("bc")
            cluster.wait_until_settled()
            for node, seed in ("ba", "ab"):
                cluster.wait_until("three members", lambda: all(each["in_metadata_group"] for each in cluster.node_list()["nodes"]))
                cluster.wait_until_settled()
                cluster.stop(node)
                empty(cluster, node)
                join(cluster, node, seed, "--replace")
                cluster.wait_until("no warning", lambda: "warning" not in cluster.get(node, "/readyz"))
            cluster.check_all_keys("abc")

    @only_in_soak
    def test_continue_without_lost_nodes(self):
        with StoredCluster(self.engine) as cluster:
            fill(cluster)
            cluster.kill("b")
            cluster.kill("c")
            self.assertIn("kv continues with the log of a", succeed(cluster, "recover --lost b,c --yes"))
            cluster.check_all_keys("a")
            empty(cluster, "bc")
            for node in "bc":
                join(cluster, node, "a")
            cluster.wait_until_settled()
            cluster.add_keys(10)
            cluster.check_all_keys("abc")

    @only_in_soak
    def test_continue_after_only_the_disks_were_lost(self):
        with StoredCluster(self.engine) as cluster:
            fill(cluster)
            cluster.kill_all()
            empty(cluster, "bc")
            cluster.start("abc")
            self.assertIn("kv continues with the log of a", succeed(cluster, "recover --yes"))
            cluster.add_keys(10)
            cluster.check_all_keys("abc")

    @only_in_soak
    def test_start_on_copies_of_all_directories(self):
        with StoredCluster(self.engine) as cluster:
            fill(cluster)
            cluster.stop("abc")
            for node in "abc":
                shutil.copytree((cluster.directory / node).rename(cluster.directory / f"original-{node}"), cluster.directory / node)
            cluster.start("abc")
            cluster.wait_for_event("a", "these files are a copy")
            cluster.add_keys(10)
            cluster.check_all_keys("abc")

    @only_in_soak
    def test_restore_a_backup_into_a_new_cluster(self):
        with StoredCluster(self.engine) as cluster:
            fill(cluster)
            cluster.command("backup --to kv.backup")
            cluster.kill_all()
            empty(cluster, "abc")
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.command("restore --from kv.backup")
            cluster.check_all_keys("abc")

    @only_in_soak
    def test_replay_lost_writes(self):
        # A leader without followers steps down after twice the election timeout, which leaves time for one write.
        with StoredCluster(self.engine + "[timing]\nelection_timeout_min_ms = 4000\n") as cluster:
            fill(cluster)
            succeed(cluster, "lead --node a")
            cluster.kill("b")
            cluster.kill("c")
            self.assertEqual(cluster.pipeline("a", [("CLIENT", "ACKNOWLEDGE", "async"), ("SET", "lost", "1")]), ["+OK", "+OK"])
            cluster.kill("a")
            cluster.start("bc")
            cluster.add_keys(10, "b")
            cluster.start("a")
            cluster.wait_until("the lost write", lambda: "1 acknowledged and lost" in cluster.run("losses", "--data", "a"))
            self.assertIn("1 replayed", cluster.command("losses --data a --replay"))
            cluster.acknowledged["lost"] = b"1"
            cluster.check_all_keys("abc")

    @only_in_soak
    def test_replace_the_files_that_describe_the_directory_of_a_single_node(self):
        with StoredCluster(self.engine, "a", partitions=2) as cluster:
            fill(cluster, "a")
            cluster.stop("a")
            data, names = cluster.directory / "a", ("MANIFEST", "kv/partitions/MANIFEST")
            for name in (*names, "cluster-view"):
                (data / name).write_text("damage")
            damaged = data.rename(cluster.directory / "damaged")
            cluster.start("a")
            cluster.wait_until_ready()
            cluster.stop("a")
            for name in names:
                shutil.copy(data / name, damaged / name)
            (damaged / "cluster-view").unlink()
            empty(cluster, "a")
            damaged.rename(data)
            cluster.start("a")
            cluster.check_all_keys("a")
            cluster.wait_until_healthy("a")

    def check_return_to_the_last_copy(self):
        with StoredCluster(self.engine) as cluster:
            fill(cluster)
            # Without a restart, node c stays in an epoch that the next leader of a and b exceeds.
            with cluster.paused("a"), cluster.paused("b"):
                images = [cluster.take_image(node) for node in "ab"]
            cluster.add_keys(100)
            cluster.check_all_keys("c")
            cluster.kill_all()
            for each in images:
                each.restore()
            cluster.start("ab")
            cluster.wait_until("a write", lambda: cluster.pipeline("a", [("SET", "given up", "1")]) == ["+OK"])
            cluster.start("c")
            cluster.wait_for_event("c", "which were committed")
            cluster.wait_until("the rebuilt replica", lambda: cluster.pipeline("c", [("CLIENT", "READS", "local"), ("GET", "given up")])[1] == b"1"
                               and (cluster.directory / "c/kv/log.damaged").exists())

            cluster.stop("abc")
            restore_set_aside_files(cluster.directory / "c/kv")
            cluster.start("c")
            self.assertIn("kv continues with the log of c", succeed(cluster, "recover --lost a,b --yes"))
            cluster.check_all_keys("c")
            self.assertEqual(cluster.pipeline("c", [("GET", "given up")]), [None])
            cluster.add_keys(10, "c")

    @only_in_soak
    def test_a_damaged_replica_is_rebuilt_and_gives_up_only_replaced_files(self):
        with StoredCluster(self.engine) as cluster:
            fill(cluster)
            directory = cluster.directory / "c/kv"
            for repairs in (1, 2):
                stop_and_damage_log(cluster, "c")
                cluster.start("c")
                cluster.wait_until("replaced files", lambda: cluster.output("c").count("no longer needs these directories") == repairs)
                self.assertEqual({each.name for each in directory.glob("*.damaged*")}, {"log.damaged", "snapshots.damaged"})
                cluster.check_all_keys("c")

    def check_the_only_replica_keeps_its_files(self):
        with StoredCluster(self.engine, "a") as cluster:
            fill(cluster, "a")
            segment = stop_and_damage_log(cluster, "a")
            cluster.start("a")
            status = cluster.wait_until("the advice", lambda: "no other replica" in (text := cluster.command("status", code=None)) and text)
            self.assertNotRegex(status + cluster.output("a"), "other nodes|from the other replicas")

            # Neither a recovery nor a second repair touches the files.
            self.assertIn("ALL RECORDS ARE LOST", succeed(cluster, "recover --yes"))
            acknowledged, cluster.acknowledged = cluster.acknowledged, {}
            stop_and_damage_log(cluster, "a")
            cluster.start("a")
            cluster.wait_for_event("a", "kept in kv/*.damaged-2")

            # The second recovery starts from an empty log like the first, but its entries do not replace those files.
            succeed(cluster, "recover --yes")
            cluster.wait_until("a verdict on the files", lambda: cluster.add_keys(10) or re.search(r"damaged-2(,| again)", cluster.output("a")))
            self.assertIn("a keeps kv/*.damaged-2", cluster.output("a"))

            cluster.stop("a")
            restore_set_aside_files(cluster.directory / "a/kv")
            flip_bit(segment)
            cluster.start("a")
            succeed(cluster, "recover --yes")
            cluster.acknowledged = acknowledged
            cluster.check_all_keys("a")


class InMemory(Procedures, unittest.TestCase):
    engine = 'state = "memory"\n'
    test_return_to_the_last_copy = only_in_soak(Procedures.check_return_to_the_last_copy)
    test_the_only_replica_keeps_its_files = only_in_soak(Procedures.check_the_only_replica_keeps_its_files)


class InRocksDb(Procedures, unittest.TestCase):
    engine = ROCKSDB
    test_return_to_the_last_copy = Procedures.check_return_to_the_last_copy
    test_the_only_replica_keeps_its_files = Procedures.check_the_only_replica_keeps_its_files


if __name__ == "__main__":
    main()
