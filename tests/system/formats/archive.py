"""A cluster of archive_main.cpp, and the work that golden_test.py and upgrade_test.py start and check."""

import pathlib
import sys
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster

WITH_LEADER = ["memory", "rocksdb"]
SERVICES = [*WITH_LEADER, "leaders", "leaderless"]
# The log is so short that every pattern takes snapshots, and sends them to a node that was down.
SETTINGS = """profile = "lan"
[log]
segment_bytes = 262144
snapshot_bytes = 262144
retain_bytes = 262144
[service.memory]
partitions = 2
[service.rocksdb]
state = "rocksdb"
[service.leaders]
replication = "leader-leader"
acknowledge = "quorum"
[service.leaderless]
replication = "leaderless"
partitions = 2
[service.kv]
[singleton.desk]
"""


def check(actual, expected, what):
    if actual != expected:
        raise AssertionError(f"{what}: expected {expected!r}, got {actual!r}")


class Archive(Cluster):
    def __init__(self, program, joiners=()):
        super().__init__(program, SETTINGS, name="archive", joiners=joiners)

    def call(self, path, body, key=None, *, node="a", status=200, login=None):
        """Repeats a call under one idempotency key until it has `status`. Returns the JSON of the response.
        `login` has the headers that name the client."""
        headers = {"Idempotency-Key": key or uuid.uuid4().hex} | ({"Prefer": "wait=1"} if status == 202 else {}) | (login or {})
        return self.expect(path, lambda: self.request(node, "POST", f"/api/v1/services/{path}", body, headers), status, lambda got: got[0])[1]

    def expect(self, what, fetch, expected, select=lambda value: value):
        """Repeats `fetch` until the part that `select` returns equals `expected`. Returns the last result."""
        results = []
        try:
            self.wait_until(what, lambda: results.append(fetch()) or select(results[-1]) == expected)
        except TimeoutError:
            check(results[-1:], [expected], what)
        return results[-1]

    def ledger(self, service, key, node="a"):
        return self.request(node, "GET", f"/api/v1/services/{service}/ledger/{key}")[1] or {}

    def expect_marks(self, service, key, *marks):
        self.expect(f"the marks of {service}/{key}", lambda: sorted(self.ledger(service, key).get("marks", [])), sorted(marks))

    def expect_work_done(self, service, key):
        """Waits for the work that a Start to the ledger `key` has started."""
        self.expect_marks(service, key, "timer", "effect")
        self.expect_marks(service, f"{key}-inbox", "refused", "held")

    def pending(self):
        """Returns the kinds of pending work as a set of (service, kind)."""
        _, summary = self.expect("the pending work", lambda: self.request("a", "GET", "/api/v1/pending"), True,
                                 lambda got: got[0] == 200 and not got[1].get("incomplete"))
        return {(each["service"], each["kind"]) for each in summary["types"]}

    def stop(self, node):
        process = self.processes.pop(node)
        process.terminate()
        check(process.wait(), 0, f"the exit code of node {node}")

    def command(self, *words):
        return self.run(*words, "--config", self.config.name, check=True)
