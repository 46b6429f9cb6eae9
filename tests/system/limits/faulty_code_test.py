#!/usr/bin/env python3
"""Usage: faulty_code_test.py FRAGILE [TEST...]

Lets each kind of code of tests/support/faulty_code.hpp write through a null pointer in a real process, and reads the log.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster, free_port, request, wait_for

PROGRAM = sys.argv.pop(1)
KINDS = [line.split("|") for line in subprocess.check_output([PROGRAM, "code-kinds"], text=True).splitlines()]
LOW_PRIORITY_KINDS = ("job", "request_job", "caf_request", "caf_message")


class FaultyCluster(Cluster):
    """One node, or two if writes must conflict."""

    def __init__(self, kind):
        self.kind, self.handler, self.trigger, self.receiver = next(row for row in KINDS if row[0] == kind)
        nodes, replication = ("ab", "leader-leader") if self.trigger == "conflict" else ("a", "leader-follower")
        self.visitor_port = free_port()
        super().__init__(PROGRAM, f'[service.buggy]\npartitions = 2\nreplication = "{replication}"\n', nodes,
                         node_settings={"a": f'visitor = "127.0.0.1:{self.visitor_port}"'}, http_port=True)

    def environment(self, has_bug):
        return {**os.environ, "FAULTY_CODE": self.kind, **({"FAULTY_BUG": "1"} if has_bug else {})}

    def deploy(self, nodes, has_bug=True):
        self.start(nodes, env=self.environment(has_bug))

    def send(self, node):
        if self.receiver == "login":
            return request(self.http_ports[node], "GET", "/api/v1/services", None, {"Authorization": "Bearer item0"})
        entity = f"buggy/{self.receiver}/item0/Trigger"
        path = {"gadget": entity, "procedure": entity, "EditDraft": "buggy/EditDraft", "CountDrafts": "buggy/CountDrafts"}
        return self.request(node, "POST", "/api/v1/services/" + path.get(self.receiver, f"{self.receiver}/Trigger"),
                            {"key": "item0", "kind": self.kind})

    def run_code(self):
        if self.trigger == "connection":
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.visitor_port), PATIENCE_S) as connection:
                connection.sendall(b"item0")
                connection.recv(1)
        elif self.trigger == "stop":
            self.wait_until_ready()
            self.processes["a"].terminate()
            self.processes["a"].wait(PATIENCE_S)
        elif self.trigger != "start":
            with concurrent.futures.ThreadPoolExecutor() as pool:
                list(pool.map(self.send, self.processes))

    def crash(self):
        """Makes the code run until a node has ended, and returns that node."""
        def find_ended():
            self.run_code()
            return next((node for node, process in self.processes.items() if process.poll() is not None), None)
        return wait_for("the crash", find_ended)

    def parked_count(self, node):
        found = re.search(r"\nunderstudy_parked_handlers (\d+)", self.get(node, "/metrics"))
        return int(found[1]) if found else None


class FaultyCode(unittest.TestCase):
    def check_kind(self, kind):
        with FaultyCluster(kind) as cluster:
            cluster.deploy(cluster.ports)
            victim = cluster.crash()
            self.assertEqual(cluster.processes[victim].returncode, -signal.SIGSEGV)
            log = cluster.output(victim)
            self.assertIn(f"the process is crashing in the handler: {cluster.handler}\n", log)
            if kind in LOW_PRIORITY_KINDS:
                # On a busy machine, such a thread runs out of time for the names, so the offsets must lead to the code.
                offset = re.search(r"offsets in the executable: (\w+)", log)[1]
                self.assertIn("fragile_main.cpp:", subprocess.check_output(["addr2line", "-ie", PROGRAM, offset], text=True))
            else:
                self.assertRegex(log, r"#0 understudy::fragile::strike\(.* at .*fragile_main.cpp:\d+ ")
                self.assertRegex(log, r"#\d+ .*run_code.* at .*faulty_code.cpp:\d+ ")

            # Both nodes may merge the conflict, so the other one may be crashing too.
            for other in set(cluster.processes) - {victim}:
                cluster.kill(other)
            cluster.deploy(victim)
            cluster.wait_until("the gauge of the alert", lambda: cluster.parked_count(victim) == 1)
            self.assertIn(f"the handler {cluster.handler} has crashed node", cluster.output(victim))

    def test_each_kind_logs_its_stack_and_is_parked(self):
        # Most of the time goes to waiting for timers.
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            checks = {row[0]: pool.submit(self.check_kind, row[0]) for row in KINDS}
        for kind, check in checks.items():
            with self.subTest(kind):
                check.result()

    def test_an_operators_command_does_not_run_parked_code(self):
        with FaultyCluster("partition_by") as cluster:
            cluster.deploy("a")
            cluster.deploy(cluster.crash())
            cluster.wait_until("the pause", lambda: cluster.parked_count("a") == 1)
            cluster.wait_until_ready()
            status, body = cluster.request("a", "POST", "/api/v1/entities/buggy/procedure/fail?key=item0&reason=test")
            self.assertEqual((status, body["reason"]), (500, "parked"))

    def test_a_crash_on_the_sample_keys_of_a_start_has_a_name_and_a_stack(self):
        with FaultyCluster("request") as cluster:
            cluster.start("a", env={**cluster.environment(False), "FAULTY_SAMPLES": "1"})
            self.assertEqual(cluster.processes["a"].wait(PATIENCE_S), -signal.SIGSEGV)
            self.assertIn("the process is crashing in the handler: partition_by of buggy\n", cluster.output("a"))
            self.assertIn("#0 understudy::fragile::strike(", cluster.output("a"))

    def test_another_build_or_other_settings_end_the_pause(self):
        def change_build(cluster):
            original = cluster.program.read_bytes()
            build_id = bytes.fromhex(re.search(r"Build ID: (\w+)", subprocess.check_output(["readelf", "-n", PROGRAM], text=True))[1])
            copy = pathlib.Path(shutil.copy(cluster.program, cluster.directory / "next"))
            copy.write_bytes(original.replace(build_id, build_id[::-1], 1))
            cluster.program = copy

        def change_settings(cluster):
            cluster.config.write_text(cluster.config.read_text() + "[timing]\nrequest_timeout_ms = 6000\n")
            subprocess.run([cluster.program, "settings", "apply", "--config", cluster.config], env=cluster.environment(False), check=True)

        for change in (change_build, change_settings):
            with self.subTest(change.__name__), FaultyCluster("start") as cluster:
                cluster.deploy("a")
                cluster.crash()
                cluster.deploy("a", has_bug=False)
                cluster.wait_until("the pause", lambda: cluster.parked_count("a") == 1)
                cluster.wait_until_ready()
                change(cluster)
                cluster.kill("a")
                cluster.deploy("a", has_bug=False)
                cluster.wait_until_ready()
                self.assertEqual(cluster.parked_count("a"), 0)
                self.assertEqual(cluster.request("a", "POST", "/api/v1/services/artisan/Trigger", {})[0], 200)


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    unittest.main(warnings="ignore")
