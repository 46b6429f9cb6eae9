#!/usr/bin/env python3
"""Usage: poison_test.py FRAGILE [TEST...]

Sends requests that crash or hang their node to three processes, and counts the processes that end.
"""

import concurrent.futures
import contextlib
import fcntl
import http.client
import json
import os
import pathlib
import re
import resource
import signal
import socket
import sys
import unittest
from unittest import mock

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster, free_port, wait_for

PROGRAM = sys.argv.pop(1)
ENTITY, RECORD, SINGLETON, CAF_ACTOR = "shop/vase/{key}", "shop", "juggler", "clown"
ANN, BOB = "127.0.0.1", "127.0.0.2"


class FragileCluster(Cluster):
    def __init__(self, replication="leader-follower", nodes="abc", timing=""):
        self.parrots = {node: free_port() for node in nodes}
        super().__init__(PROGRAM, f'profile = "lan"\n{timing}[service.other]\n[service.shop]\nreplication = "{replication}"\n',
                         nodes, node_settings={node: f'parrot = "127.0.0.1:{port}"' for node, port in self.parrots.items()})
        self.exit_codes = []

    def __enter__(self):
        self.start(self.ports)
        self.wait_until_healthy("a")
        return self

    def provoke(self, node, receiver, key="x", client=ANN, end_user=None, **fields):
        """Returns the JSON of the response, or None if there is none."""
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[node], PATIENCE_S, (client, 0))
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("POST", f"/api/v1/services/{receiver.format(key=key)}/Provoke", json.dumps({"key": key, **fields}),
                               {"Understudy-Caller": end_user} if end_user else {})
            response = connection.getresponse()
            return {"status": response.status, **json.load(response)}

    def serves(self, *arguments, **options):
        return (self.provoke(*arguments, **options) or {}).get("status") == 200

    def ended(self):
        return [node for node, process in self.processes.items() if process.poll() is not None]

    def restart_ended(self):
        for node in self.ended():
            code = self.processes[node].returncode
            # On a slow machine, a node that aborts a handler exits before the signal has ended it.
            self.exit_codes.append(-signal.SIGABRT if code == 128 + signal.SIGABRT else code)
            self.start(node)

    def await_exits(self, count):
        """Returns the exit codes once there are at least `count`. The peers park a request while its node still prints its stack."""
        def has_enough():
            self.restart_ended()
            return len(self.exit_codes) >= count
        wait_for("the end of the crashed processes", has_enough)
        return self.exit_codes

    def repeat_until_parked(self, receiver, keys, **fields):
        """Sends a request for each key through the nodes in turn, each until it is rejected as parked."""
        for i, key in enumerate(keys):
            def is_parked():
                self.restart_ended()
                reply = self.provoke(list(self.ports)[i % len(self.ports)], receiver, key, **fields) or {}
                return (reply.get("outcome"), reply.get("reason")) == ("rejected", "parked")
            wait_for("a rejection", is_parked)

    def status(self):
        return self.run("status", "--config", self.config.name)

    def resume(self):
        self.wait_until_ready()
        self.run("dead-letters", "resume", "--config", self.config.name, check=True)
        for node in self.ports:
            self.wait_until("the end of the pause", lambda: "\nunderstudy_parked_handlers 0" in self.get(node, "/metrics"))

    def leader(self):
        services = self.request("a", "GET", "/api/v1/status")[1]["services"]
        return next(each["leader"] for each in services if each["name"] == "shop")


class PoisonRequests(unittest.TestCase):
    def test_the_peers_learn_of_a_crash_without_a_restart(self):
        with FragileCluster() as cluster:
            for bug, cause, code in (("division", "SIGFPE", -signal.SIGFPE), ("overflow", "SIGSEGV", -signal.SIGSEGV),
                                     ("nullCall", "SIGSEGV", -signal.SIGSEGV), ("trap", "SIGILL or SIGTRAP", -signal.SIGTRAP),
                                     ("abort", "SIGABRT", -signal.SIGABRT), ("exit", "it called exit()", -signal.SIGABRT)):
                entry = "b" if cluster.leader() == "a" else "a"
                cluster.provoke(entry, ENTITY, bug=bug)
                (victim,) = wait_for("the crash", cluster.ended)
                entry = "b" if victim == "a" else "a"
                wait_for("the other service", lambda: cluster.serves(entry, "other"))
                wait_for("another key", lambda: cluster.serves(entry, ENTITY, "y"))
                self.assertIn(f"Provoke to vase of shop has crashed node {victim}", cluster.provoke(entry, ENTITY, bug=bug)["text"])
                self.assertIn(f'has crashed node {victim} with the key "x" ({cause})', cluster.status())
                self.assertEqual(cluster.ended(), [victim])
                self.assertEqual(cluster.processes[victim].returncode, code)
                self.assertIn("fragile_main.cpp:", cluster.output(victim).rpartition("fatal signal")[2])
                cluster.restart_ended()
                cluster.resume()

    def test_the_peers_do_not_wait_for_the_end_of_a_crashed_process(self):
        never_aborts = f"[timing]\nstall_timeout_ms = {PATIENCE_S * 1000}\n"
        with (mock.patch.dict(os.environ, LINGER="1"), concurrent.futures.ThreadPoolExecutor() as pool,
              FragileCluster(timing=never_aborts) as cluster):
            victim = cluster.leader()
            entry = "b" if victim == "a" else "a"
            pool.submit(cluster.provoke, entry, ENTITY, bug="abort")
            cluster.wait_until("the suspicion", lambda: f"{victim} is gone (it has announced its crash)" in cluster.output(entry))
            wait_for("another key", lambda: cluster.serves(entry, ENTITY, "y"))
            self.assertEqual(cluster.ended(), [])
            self.assertEqual(cluster.processes[victim].wait(PATIENCE_S), 128 + signal.SIGABRT)

    def test_a_crashed_node_ends_although_its_log_is_blocked(self):
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
        with FragileCluster(nodes="a") as cluster:
            cluster.kill("a")
            cluster.start("a", preexec_fn=lambda: os.dup2(writer, 2))
            cluster.wait_until_healthy("a")
            cluster.provoke("a", SINGLETON, bug="nullWrite", place="job")
            self.assertEqual(cluster.processes["a"].wait(PATIENCE_S), -signal.SIGSEGV)

    def test_a_crash_counts_whatever_signals_the_node_has_inherited(self):
        def block_and_ignore():
            signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
            for each in (signal.SIGSEGV, signal.SIGTRAP, signal.SIGALRM, signal.SIGCHLD):
                signal.signal(each, signal.SIG_IGN)

        for bug, code in (("nullWrite", -signal.SIGSEGV), ("trap", -signal.SIGTRAP)):
            with self.subTest(bug), FragileCluster(nodes="a") as cluster:
                cluster.kill("a")
                cluster.start("a", preexec_fn=block_and_ignore)
                cluster.wait_until_healthy("a")
                cluster.repeat_until_parked(ENTITY, "x", bug=bug)
                self.assertEqual(cluster.await_exits(1), [code])
                self.assertIn("#0 understudy::fragile::strike(", cluster.output("a"))

    def test_the_stack_of_a_crash_fits_into_the_memory_limit(self):
        limit_mib = 128
        with FragileCluster(nodes="a") as cluster:
            cluster.kill("a")
            cluster.config.write_text(cluster.config.read_text() + f'memory_max = "{limit_mib}MiB"\n')
            cluster.start("a")
            cluster.wait_until_healthy("a")
            if cluster.resident_bytes("a") > limit_mib << 19:
                self.skipTest("a sanitizer takes the memory")
            cluster.provoke("a", ENTITY, bug="nullWrite")
            usage = os.wait4(cluster.processes["a"].pid, 0)[2]
            self.assertLessEqual(usage.ru_maxrss, limit_mib << 10)
            self.assertIn("#0 understudy::fragile::strike(", cluster.output("a"))

    def test_one_client_ends_one_node_with_one_key_and_two_with_many(self):
        for replication, receiver in (("leader-follower", RECORD), ("leader-leader", ENTITY), ("leaderless", ENTITY),
                                      ("leader-follower", SINGLETON)):
            with self.subTest(replication=replication, receiver=receiver), FragileCluster(replication) as cluster:
                cluster.repeat_until_parked(receiver, "x" * 24, bug="division")
                self.assertEqual(len(cluster.await_exits(1)), 1)
                cluster.repeat_until_parked(receiver, map(str, range(24)), bug="division")
                self.assertEqual(len(cluster.await_exits(2)), 2)
                self.assertNotEqual(cluster.provoke("a", receiver, "y", BOB).get("reason"), "parked")

    def test_a_crash_on_another_thread_counts_against_its_request(self):
        with FragileCluster() as cluster:
            for count, (receiver, place) in enumerate(((SINGLETON, "job"), (CAF_ACTOR, "handler"), (RECORD, "keyFunction")), 1):
                cluster.repeat_until_parked(receiver, "x" * 6, bug="overflow", place=place)
                self.assertEqual(cluster.await_exits(count), [-signal.SIGSEGV] * count)
                cluster.wait_until_ready()

    def test_a_connection_is_parked_by_its_address(self):
        def echo(connection, text):
            with connection, contextlib.suppress(OSError):
                connection.sendall(text)
                return connection.recv(1)

        with FragileCluster() as cluster:
            connect = lambda node, client: socket.create_connection(("127.0.0.1", cluster.parrots[node]), PATIENCE_S, (client, 0))
            for connection in [connect(node, ANN) for node in "abc"]:
                self.assertFalse(echo(connection, b"!"))
            for node in "bc":
                self.assertEqual(echo(connect(node, BOB), b"?"), b"?")
            self.assertEqual(wait_for("the crash", cluster.ended), ["a"])

    def test_the_status_names_a_handler_that_hangs(self):
        for nodes in ("abc", "a"):
            with FragileCluster(nodes=nodes) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
                pool.submit(cluster.provoke, "a", ENTITY, bug="loop")
                cluster.wait_until("the verdict", lambda: any(line.startswith("unavailable") and "Provoke to vase of shop" in line
                                                              for line in cluster.status().splitlines()))
                wait_for("the abort", cluster.ended)
                cluster.repeat_until_parked(ENTITY, "x" * len(nodes), bug="loop")
                self.assertEqual(cluster.await_exits(1), [-signal.SIGABRT])
                self.assertRegex("".join(map(cluster.output, nodes)), r"#\d+ understudy::fragile::strike")

    def test_a_handler_that_allocates_without_end_is_aborted_before_the_kernel_kills_its_node(self):
        own = re.search(r":memory:(.*)", pathlib.Path("/proc/self/cgroup").read_text())
        if not own or not os.access(parent := f"/sys/fs/cgroup/memory{own[1]}", os.W_OK):
            self.skipTest("needs memory cgroups v1")
        (group := pathlib.Path(parent, f"understudy-{os.getpid()}")).mkdir()
        self.addCleanup(group.rmdir)
        (group / "memory.limit_in_bytes").write_text("1G")
        with FragileCluster(nodes="a") as cluster:
            cluster.kill("a")
            cluster.start("a", wrapper=["sh", "-c", 'echo $$ >"$0" && exec "$@"', group / "cgroup.procs"])
            cluster.wait_until_healthy("a")
            cluster.repeat_until_parked(ENTITY, "x", bug="leak")
            self.assertEqual(cluster.await_exits(1), [-signal.SIGABRT])
            self.assertIn("(it used up the memory)", cluster.status())
            self.assertRegex(cluster.output("a"), r"#\d+ understudy::fragile::strike")

    def test_the_status_names_an_actor_that_hangs_beside_the_event_loop(self):
        with FragileCluster(nodes="a") as cluster, concurrent.futures.ThreadPoolExecutor(5) as pool:
            pool.submit(cluster.provoke, "a", CAF_ACTOR, bug="loop")
            for _ in range(4):
                pool.submit(cluster.provoke, "a", SINGLETON, bug="loop", place="job")

            def is_named(actor, place):
                cluster.provoke("a", actor, place=place)
                return f"requests wait for {actor} on a" in cluster.status()
            wait_for("the finding about the CAF actor", lambda: is_named(CAF_ACTOR, "handler"))
            wait_for("the finding about the jobs", lambda: is_named(SINGLETON, "job"))
            self.assertEqual(cluster.ended(), [])

    def test_an_end_user_is_a_caller_of_its_own(self):
        with FragileCluster(nodes="a") as cluster:
            cluster.repeat_until_parked(ENTITY, "xyz", bug="division", end_user="mallory")
            self.assertEqual(len(cluster.await_exits(2)), 2)
            self.assertTrue(cluster.serves("a", ENTITY, "z", end_user="alice"))

    def test_a_client_that_moves_on_hangs_no_second_writer(self):
        with FragileCluster("leader-leader") as cluster:
            cluster.provoke("c", ENTITY, bug="loop")
            cluster.repeat_until_parked(ENTITY, "xxx", bug="loop")
            self.assertEqual(cluster.await_exits(1), [-signal.SIGABRT])

    def test_an_unlinked_caf_actor_does_not_outlast_sigterm(self):
        with FragileCluster(nodes="a") as cluster:
            self.assertTrue(cluster.serves("a", "parent"))
            cluster.processes["a"].terminate()
            self.assertEqual(cluster.processes["a"].wait(PATIENCE_S), 0)
            self.assertIn("CAF actors that still run: 1", cluster.output("a"))


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    unittest.main(warnings="ignore")
