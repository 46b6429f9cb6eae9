#!/usr/bin/env python3
"""Tests the operator's commands for moves, joins and recovery, and the status that they rely on, with real processes."""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True
from harness import (AUCTION, KEYS_PER_MIB, LEADER_LEADER, LEADERLESS, LIMIT_S, ROCKSDB, TINY_LOG, OperatedCluster, main, measure,
                     only_in_soak, with_fast_writes)


class Moves(unittest.TestCase):
    def test_can_be_paused_cancelled_and_sped_up(self, pattern=""):
        with OperatedCluster(with_fast_writes(pattern) + TINY_LOG + "[moves]\nbytes_per_second = 65536",
                             partitions=2, joiners="d") as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.write(keys := range(12 * KEYS_PER_MIB))  # At this rate, a move takes more than a minute.
            cluster.start("d")
            cluster.wait_until("a move", lambda: cluster.node_list()["moves"])
            cluster.command("nodes pause")
            cluster.wait_until("the pause", lambda: "nodes resume" in cluster.node_list()["pause_reason"])

            cluster.config.write_text(cluster.config.read_text().replace("second = 65536", "second = 67108864"))
            cluster.command("settings apply")
            cluster.write(keys)  # Gives a copy that ignores the pause the time to end.
            self.assertEqual({each["waits_for"] for each in cluster.node_list()["moves"]}, {"nodes resume"})
            self.assertLess(sum(each.stat().st_size for each in (cluster.directory / "d/kv").rglob("*")), 5 << 20)

            cluster.command("nodes cancel")
            cluster.wait_until("the cancellation", lambda: cluster.replica_counts()["d"] == 0)
            cluster.command("nodes resume")
            cluster.wait_until_settled()
            cluster.check_values(keys, "d")

    @only_in_soak
    def test_of_leader_leader_replicas_can_be_paused(self):
        self.test_can_be_paused_cancelled_and_sped_up(LEADER_LEADER)

    @only_in_soak
    def test_of_leaderless_replicas_can_be_paused(self):
        self.test_can_be_paused_cancelled_and_sped_up(LEADERLESS)

    @unittest.skipUnless(shutil.which("strace"), "needs strace")
    def test_sync_a_new_database_before_its_snapshot_is_installed(self):
        with OperatedCluster(ROCKSDB + TINY_LOG, partitions=1) as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.kill("c")
            cluster.wait_until("a compacted log", lambda: cluster.write(range(KEYS_PER_MIB)) or
                               all(cluster.output(node).count("snapshot_taken") > 2 for node in "ab"))
            cluster.start("c", wrapper="strace -D -f -y --seccomp-bpf -e trace=/mkdir|rename|fsync -o trace".split())
            trace = cluster.wait_until("the snapshot", lambda: re.search(
                r"(?s).*mkdir[^\n]*records/(.*?)rename[^\n]*\.installed", (cluster.directory / "trace").read_text()))
            self.assertRegex(trace[1], r"fsync.*records>")


class Joins(unittest.TestCase):
    def test_skip_a_frozen_seed(self):
        with OperatedCluster("", joiners="d") as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.seed = "c"
            cluster.processes["c"].send_signal(signal.SIGSTOP)
            with measure("a join with --join-timeout 2 gives up"):
                cluster.start("d", "--join-timeout=2")
                self.assertNotEqual(cluster.processes["d"].wait(LIMIT_S), 0)
            self.assertIn("has not replied within --join-timeout", cluster.output("d"))
            with measure("a join succeeds through the second seed"):
                cluster.start("d", f"--join=127.0.0.1:{cluster.link_ports['a']}")
                cluster.wait_until("the join", lambda: cluster.get("d", "/healthz"))
            self.assertIn(f"skips a seed: 127.0.0.1:{cluster.link_ports['c']}", cluster.output("d"))
            cluster.kill("c")

    def test_end_the_process_that_they_replace(self, pattern=LEADER_LEADER):
        with OperatedCluster(pattern, partitions=2, joiners="de") as cluster:
            cluster.start("abcd")
            cluster.wait_until_settled()
            cluster.write(keys := range(10))
            cluster.check_values(keys, "d")
            old = cluster.cleanups.enter_context(cluster.processes["d"])
            cluster.cleanups.callback(old.kill)
            old.send_signal(signal.SIGSTOP)
            cluster.wait_for_finding("degraded", "d is unreachable")

            # The new d runs on the addresses of e, in another directory.
            for ports in (cluster.link_ports, cluster.ports, cluster.redis_ports):
                ports["d"] = ports["e"]
            del cluster.connections["d"]
            (cluster.directory / "new").mkdir()
            cluster.start("d", "--replace", wrapper=["env", "--chdir=new"])
            cluster.wait_until_settled()
            with measure("a replaced process exits"):
                old.send_signal(signal.SIGCONT)
                self.assertEqual(old.wait(LIMIT_S), 1)
            self.assertIn("replaced by another process", cluster.output("d"))
            cluster.wait_until_healthy("a")
            cluster.check_values(keys, "d")

    @only_in_soak
    def test_end_a_replaced_follower(self):
        self.test_end_the_process_that_they_replace("")

    @only_in_soak
    def test_end_a_replaced_leaderless_process(self):
        self.test_end_the_process_that_they_replace(LEADERLESS)


class Machines(OperatedCluster):
    def kill(self, node):
        """Also kills the children of `--processes`, as the failure of a machine does."""
        self.processes[node].send_signal(signal.SIGSTOP)
        for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                if int(stat.read_text().rpartition(")")[2].split()[1]) == self.processes[node].pid:
                    os.kill(int(stat.parent.name), signal.SIGKILL)
        super().kill(node)


class Recovery(unittest.TestCase):
    def test_keeps_the_records_of_all_processes_of_a_machine(self, pattern=""):
        with Machines(pattern + 'acknowledge = "all"', ports_per_address=2) as cluster:
            cluster.start("abc", "--processes=2")
            cluster.wait_until("an even load", lambda: list(cluster.replica_counts().values()) == [3] * 6)
            cluster.wait_until_settled()
            cluster.write(keys := range(100))
            for node in "bc":
                cluster.kill(node)
            with measure("`recover` ends"):
                plan = cluster.command("recover --lost b,c --yes")
            self.assertIn("of a-1", plan)
            self.assertNotIn("ALL RECORDS ARE LOST", plan)
            cluster.check_values(keys)
            cluster.write(range(100, 120))
            self.assertNotIn("LOST", cluster.command("recover --lost b,c --yes"))
            self.assertEqual(set(cluster.replica_counts()), {"a", "a-1"})

    @only_in_soak
    def test_keeps_leaderless_records(self):
        self.test_keeps_the_records_of_all_processes_of_a_machine(LEADERLESS)

    def test_of_many_partitions_has_a_short_audit_line(self):
        with OperatedCluster('acknowledge = "all"', partitions=32) as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.write(keys := range(10))
            for node in "bc":
                cluster.kill(node)
            cluster.wait_for_finding("unavailable", "nodes b and c are unreachable")
            with measure("`recover` of 32 partitions ends"):
                cluster.command("recover --lost b,c --yes")
            cluster.check_values(keys)
            self.assertRegex(cluster.output("a"), r'action=POST /api/v1/nodes/recover lost:b\+c,.{0,100}\n')

    def test_is_the_next_step_when_a_partition_in_use_loses_its_quorum(self):
        priorities = {"a": "priority = 2", "b": "priority = 1", "c": "priority = 1"}
        with OperatedCluster("", partitions=1, node_settings=priorities) as cluster:
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.wait_until("a to lead", lambda: any(each["leaders"] for each in cluster.node_list()["nodes"] if each["name"] == "a"))
            cluster.write(keys := range(10))
            with measure("two nodes are killed: unavailable"):
                for node in "bc":
                    cluster.kill(node)
                found = cluster.wait_for_finding("unavailable", "no quorum, because nodes b and c are unreachable")
            self.assertIn("recover --lost b,c", found["next_step"])
            cluster.start("bc")
            cluster.wait_until_healthy("a")
            cluster.write(keys)
            with measure("two disks are lost: unavailable"):
                for node in "bc":
                    cluster.kill(node)
                    shutil.rmtree(cluster.directory / node)
                cluster.start("bc")
                found = cluster.wait_for_finding("unavailable", "kv has lost its quorum, because b and c lost their disks")
            self.assertIn("recover", found["next_step"])
            cluster.command("status", code=1)
            cluster.command(f"recover --yes --admin 127.0.0.1:{cluster.ports['a']}")
            cluster.wait_until_healthy("a")
            cluster.check_values(keys, "c")

    def test_restores_a_backup_from_a_pipe(self):
        with OperatedCluster("") as source:
            source.start("abc")
            source.write(keys := range(KEYS_PER_MIB))
            backup = subprocess.check_output([source.program, "backup", "--to=-", "--config", source.config])
        with OperatedCluster("") as target:
            target.command("restore --verify-only --from -", stdin=backup)
            target.command("restore --verify-only --from -", stdin=backup[:-1], code=1)
            (target.directory / "\033c").write_bytes(backup)
            self.assertIn(r"verified \x1bc", target.command("restore --verify-only --from \033c"))
            target.start("abc")
            target.wait_until_ready()
            target.command("restore --from -", stdin=backup[:-1], code=1)
            target.wait_for_finding("unavailable", "a restore has not finished")
            target.command("restore --from -", stdin=backup)
            target.check_values(keys)


class WaitingRequests(unittest.TestCase):
    def test_lose_the_rights_of_an_old_file(self, pattern=""):
        with OperatedCluster(pattern + "[timing]\nrequest_timeout_ms = 60000", partitions=1) as cluster:
            def send(port, text):
                connection = cluster.cleanups.enter_context(socket.create_connection(("127.0.0.1", port), LIMIT_S))
                connection.sendall(text.encode())
                return connection

            def post(path, body=""):
                return send(cluster.ports["c"], f"POST /api/v1/{path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}")

            old_file = cluster.config.read_text()
            secret = cluster.command("users add ann --role operate --file users.toml").split()[-1]
            cluster.config.write_text(old_file.replace("[cluster]", '[cluster]\nusers = "users.toml"'))
            cluster.start("abc")
            cluster.wait_until_ready()
            cluster.redis("AUTH", "ann", secret)
            cluster.write(["x"])
            cluster.kill_all()
            shutil.rmtree(cluster.directory / "c")
            cluster.config.write_text(old_file)
            cluster.start("c")
            cluster.wait_until("c to start", lambda: cluster.get("c", "/healthz"))
            waiting = [send(cluster.redis_ports["c"], "GET x\r\n"), send(cluster.redis_ports["c"], "FLUSHALL\r\n"),
                       post("services/kv/Command", '{"arguments":["DEL","x"]}'), post("nodes/pause")]
            cluster.start("ab")
            replies = [each.recv(12).decode(errors="replace") for each in waiting]
            self.assertEqual([each for each in replies if not re.match(r"-TRYAGAIN|-NOAUTH|-LOADING|HTTP/1.1 [45]", each)], [])
            cluster.wait_until_ready()
            cluster.redis("AUTH", "ann", secret)
            cluster.check_values(["x"])

    @only_in_soak
    def test_of_leader_leader_lose_their_rights(self):
        self.test_lose_the_rights_of_an_old_file(LEADER_LEADER)

    @only_in_soak
    def test_of_leaderless_lose_their_rights(self):
        self.test_lose_the_rights_of_an_old_file(LEADERLESS)


class Status(unittest.TestCase):
    def test_counts_the_timers_of_each_partition_once(self):
        with OperatedCluster("", "abcde", AUCTION) as cluster:
            cluster.start("abcde")
            for lot in range(60):
                cluster.call("a", f"auction/{lot}/Open", {"lastsMs": 3_600_000})
            cluster.wait_until("60 timers in the status", lambda: " 60 timers" in cluster.command("status", code=None))
            cluster.wait_until("60 timers in the API", lambda: '"timers":60' in cluster.get("e", "/api/v1/cluster"))

    def test_is_degraded_while_writes_are_refused_below_the_memory_limit(self):
        with OperatedCluster("", partitions=1, node_settings={"c": 'memory_max = "128MiB"'}) as cluster:
            cluster.skip_if_sanitized()
            cluster.start("abc")
            cluster.wait_until_settled()
            cluster.wait_until("a to lead", lambda: cluster.command("lead --node a", code=None) and
                               cluster.node_list()["nodes"][0]["leaders"])
            cluster.wait_until("the refusal in the verdict", lambda: cluster.redis("SETRANGE", "x", 16_000_000, "x").startswith("-OOM") and
                               "memory limit of node c" in str((cluster.overview("a") or {}).get("verdict")))
            cluster.wait_until_healthy("a")


main()
