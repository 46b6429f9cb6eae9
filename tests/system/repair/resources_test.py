#!/usr/bin/env python3
"""Tests real processes that run out of memory, disk space or links. Needs root, and runs in namespaces of its own."""

import contextlib
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True
from harness import (AUCTION, KEYS_PER_MIB, LEADER_LEADER, LEADERLESS, LIMIT_S, ROCKSDB, SMALL_LOG, OperatedCluster,
                     enter_private_namespaces, fill_disk, main, measure, mount_disks, only_in_soak, with_fast_writes)


def start_in_cgroup(cluster, node, mebibytes):
    """Starts `node` in a new memory cgroup (v1) below that of the test."""
    own = re.search(r":memory:(.*)", pathlib.Path("/proc/self/cgroup").read_text())
    if not own or not os.access(parent := f"/sys/fs/cgroup/memory{own[1]}", os.W_OK):
        raise unittest.SkipTest("needs memory cgroups v1")
    cluster.skip_if_sanitized()
    (group := pathlib.Path(parent, f"understudy-{os.getpid()}-{node}")).mkdir()
    cluster.cleanups.callback(group.rmdir)
    (group / "memory.limit_in_bytes").write_text(f"{mebibytes}M")
    cluster.start(node, wrapper=["sh", "-c", 'echo $$ >"$0" && exec "$@"', group / "cgroup.procs"])


def peak_mebibytes(cluster, node):
    return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{cluster.processes[node].pid}/status").read_text())[1]) >> 10


class FullMemory(unittest.TestCase):
    SETTINGS = '[moves]\nrebuild_after_seconds = 2\n'

    def test_makes_a_rebuild_wait_for_a_new_node(self, pattern="", limit=128):
        with OperatedCluster(with_fast_writes(pattern) + self.SETTINGS, "abcd", partitions=12, joiners="e") as cluster:
            for node in "abcd":
                start_in_cgroup(cluster, node, limit)
            cluster.wait_until_settled()
            keys = cluster.fill("-OOM")
            cluster.wait_for_finding("healthy", "could not be repaired")
            for action in ("drain", "remove"):
                self.assertRegex(cluster.command(f"nodes {action} d", code=1), r"MiB of memory .* would not fit")

            cluster.kill("d")
            self.assertIn("add a node", cluster.wait_for_finding("degraded", "cannot be rebuilt")["next_step"])
            cluster.wait_until("the end of the moves that fit", lambda: all(not each["to"] for each in cluster.node_list()["moves"]))
            self.assertIn("would not fit", cluster.command("nodes list"))
            cluster.check_values(keys[::20])

            start_in_cgroup(cluster, "e", 2 * limit)
            cluster.wait_until("room for the replicas of d", lambda: "not fit" not in cluster.command("nodes remove d", code=None))
            cluster.wait_until_settled()
            self.assertNotIn("d", cluster.replica_counts())
            cluster.check_values(keys[::20], "e")
            print(f"measure: with {len(keys) // KEYS_PER_MIB} MiB of values, no other node was killed, and every partition served;",
                  f"the survivors' peak was {max(peak_mebibytes(cluster, node) for node in 'abc')} of {limit} MiB")

    @only_in_soak
    def test_is_not_exceeded_by_a_partial_rebuild_of_small_records(self, pattern="", limit=256):
        """Small records take much more memory than their snapshot. The client keeps writing during the rebuild."""
        with OperatedCluster(with_fast_writes(pattern) + self.SETTINGS + SMALL_LOG, "abcd", partitions=12) as cluster:
            for node in "abcd":
                start_in_cgroup(cluster, node, limit)
            cluster.wait_until_settled()
            batches = (cluster.redis("MSET", *(word for i in range(500) for word in (f"{{{batch}}}{i}", bytes(40))))
                       for batch in itertools.count())
            while "could not be repaired" not in str(cluster.overview("a")):
                for reply in itertools.islice(batches, 10):
                    self.assertRegex(reply, "OK|OOM")
            cluster.kill("d")
            cluster.wait_until("a rebuild", lambda: (listed := cluster.node_list())["moves"] or "not fit" in listed["pause_reason"]
                               or sum(map(cluster.replica_counts().get, "abc")) > 27)
            next(reply for reply in batches if reply.startswith("-OOM"))
            cluster.wait_until("the end of the moves that fit", lambda: all(not each["to"] for each in cluster.node_list()["moves"]))
            cluster.wait_until_ready()
            print(f"measure: the survivors' peak was {max(peak_mebibytes(cluster, node) for node in 'abc')} of {limit} MiB,",
                  f"with the replicas {cluster.replica_counts()}")

    @only_in_soak
    def test_is_not_exceeded_by_a_partial_leaderless_rebuild(self):
        self.test_is_not_exceeded_by_a_partial_rebuild_of_small_records(LEADERLESS)

    @only_in_soak
    def test_of_large_nodes(self):
        self.test_makes_a_rebuild_wait_for_a_new_node(limit=640)

    @only_in_soak
    def test_of_leaderless_nodes(self):
        self.test_makes_a_rebuild_wait_for_a_new_node(LEADERLESS, 256)


class FullDisks(unittest.TestCase):
    @contextlib.contextmanager
    def full_cluster(self, settings, mebibytes):
        with OperatedCluster(settings, joiners="def") as cluster:
            mount_disks(cluster, "abc", mebibytes)
            cluster.start("abc")
            cluster.wait_until_settled()
            keys = cluster.fill("-MISCONF")
            print(f"disks of {mebibytes} MiB hold {len(keys) / KEYS_PER_MIB:.1f} MiB of values")
            cluster.wait_for_finding("degraded", " full, and the node")
            yield cluster, keys

    def test_are_relieved_by_new_nodes(self, settings=SMALL_LOG, mebibytes=24):
        with self.full_cluster(settings, mebibytes) as (cluster, keys):
            with measure("three nodes join three full disks: writes resume"):
                cluster.start("def")
                cluster.write(range(len(keys), len(keys) + KEYS_PER_MIB))
            cluster.wait_until_settled()
            cluster.wait_until_healthy("a")
            cluster.check_values(keys[::5], "d")

    def test_are_relieved_by_deletes(self, settings=SMALL_LOG, mebibytes=24):
        with self.full_cluster(settings, mebibytes) as (cluster, keys):
            for key in keys[::2]:
                self.assertRegex(cluster.redis("DEL", key), "^:")
            with measure("half of the keys are deleted: a quarter of them is written again"):
                cluster.write(keys[::8])
            cluster.wait_until_healthy("a")
            cluster.check_values(keys[1::10], "b")

    @only_in_soak
    def test_of_leader_leader_nodes_are_relieved_by_deletes(self):
        """Each node stores all records, so new nodes cannot help."""
        self.test_are_relieved_by_deletes(LEADER_LEADER + SMALL_LOG)

    @only_in_soak
    def test_of_leaderless_nodes_are_relieved_by_new_nodes(self):
        self.test_are_relieved_by_new_nodes(LEADERLESS + SMALL_LOG)

    @only_in_soak
    def test_of_leaderless_nodes_are_relieved_by_deletes(self):
        self.test_are_relieved_by_deletes(LEADERLESS + SMALL_LOG)

    @only_in_soak
    def test_with_rocksdb_are_relieved_by_new_nodes(self):
        self.test_are_relieved_by_new_nodes(ROCKSDB + SMALL_LOG, 48)

    @only_in_soak
    def test_with_rocksdb_are_relieved_by_deletes(self):
        self.test_are_relieved_by_deletes(ROCKSDB + SMALL_LOG, 48)

    @only_in_soak
    def test_with_the_default_log(self):
        self.test_are_relieved_by_new_nodes("", 250)
        self.test_are_relieved_by_deletes("", 250)

    def test_without_a_free_block_do_not_stop_the_drain_of_the_controller(self, pattern="", also_full="", joiners="d"):
        with OperatedCluster(pattern + SMALL_LOG, partitions=4, joiners=joiners) as cluster:
            mount_disks(cluster, "abc", 24)
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.write(keys := range(20))
            controller = cluster.wait_until("a controller", lambda: cluster.node_list()["controller"])
            for node in controller + also_full:
                fill_disk(cluster, node)
            cluster.start(joiners)
            cluster.wait_until("the joins", lambda: all(cluster.get(node, "/readyz") for node in joiners))
            cluster.command(f"nodes drain {controller}")
            cluster.check_values(keys, "d")

    @only_in_soak
    def test_without_a_free_block_on_any_node(self):
        for pattern in ("", LEADERLESS):
            self.test_without_a_free_block_do_not_stop_the_drain_of_the_controller(pattern, "abc", "def")


class SmallDisk(unittest.TestCase):
    @only_in_soak
    def test_gets_only_the_replicas_that_fit(self, pattern=""):
        with OperatedCluster(with_fast_writes(pattern) + SMALL_LOG, joiners="de") as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.write(keys := range(24 * KEYS_PER_MIB))
            mount_disks(cluster, "d", 20)
            cluster.start("d")
            cluster.wait_until_settled()
            self.assertLess(cluster.replica_counts()["d"], 4)
            cluster.wait_until_healthy("a")

            mount_disks(cluster, "e", 4)
            cluster.start("e")
            self.assertNotEqual(cluster.processes["e"].wait(LIMIT_S), 0)
            cluster.kill("e")
            self.assertRegex(cluster.output("e"), "e is too small: .* MiB of disk would not fit")
            cluster.check_values(keys[::5], "d")

    def test_that_fills_up_during_a_move_is_named_and_can_be_removed(self, pattern=""):
        with OperatedCluster(pattern + SMALL_LOG + "[moves]\nbytes_per_second = 262144", partitions=2, joiners="d") as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.write(keys := range(8 * KEYS_PER_MIB))
            mount_disks(cluster, "d", 48)
            cluster.start("d")
            cluster.wait_until("a move", lambda: cluster.node_list("d")["moves"])
            fill_disk(cluster, "d")
            cluster.wait_for_finding("degraded", "the disk of d is full")
            cluster.command("nodes remove d")
            cluster.processes["d"].wait(LIMIT_S)
            cluster.kill("d")
            cluster.wait_until_healthy("a")
            cluster.check_values(keys[::5])

    @only_in_soak
    def test_of_a_multi_writer_node(self):
        self.test_gets_only_the_replicas_that_fit(LEADERLESS)
        for pattern in (LEADERLESS, LEADER_LEADER):
            self.test_that_fills_up_during_a_move_is_named_and_can_be_removed(pattern)


@unittest.skipUnless(shutil.which("nft"), "needs nftables")
class CutLink(unittest.TestCase):
    def test_does_not_stop_messages_between_entities(self):
        with OperatedCluster("", program=AUCTION, partitions=8) as cluster:
            # All nodes use loopback, so the firewall tells them apart by their group ids, and marks the link between a and b.
            rules = "".join(f"meta skgid {ord(one)} th dport {cluster.link_ports[other]} ct mark set 1; " for one, other in ("ab", "ba"))
            subprocess.check_call(["nft", "table inet cut { chain out { type filter hook output priority 0; %s}; }" % rules])
            cluster.cleanups.callback(subprocess.call, ["nft", "delete table inet cut"])
            for node in "abc":
                cluster.start(node, group=ord(node))
            cluster.wait_until("leaders on all nodes", lambda: all(each["leaders"] > 1 for each in cluster.node_list()["nodes"]))
            for lot in range(30):
                cluster.call("c", f"account/user{lot}/Deposit", {"amount": 9}, "cashier")

            with measure("one of three links is cut: 30 auctions of 1 s are paid"):
                subprocess.check_call(["nft", "table inet cut { chain in { type filter hook input priority 0; ct mark 1 drop; }; }"])
                lots = [self.open_with_bid(cluster, f"user{lot}") for lot in range(30)]
                for lot in lots:
                    cluster.wait_until(f"the sale of {lot}", lambda: "'sold'" in str(cluster.call("c", lot)))
            cluster.wait_for_finding("degraded", "a receives no heartbeats from b", "c")
            cluster.wait_until_ready()

    def open_with_bid(self, cluster, bidder):
        """Returns the path of an auction with a bid. Opens another auction if a slow machine has made the bid late."""
        for attempt in range(100):
            cluster.call("c", f"{(lot := f'auction/{bidder}-{attempt}')}/Open", {"lastsMs": 1000})
            cluster.call("c", f"{lot}/Bid", {"amount": 7}, bidder)
            if f"'{bidder}'" in str(cluster.call("c", lot)):
                return lot
        self.fail("no bid was accepted")


enter_private_namespaces()
main()
