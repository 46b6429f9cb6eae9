#!/usr/bin/env python3
"""Flips, cuts, zeroes and deletes each kind of file in a real data directory, and checks that no acknowledged write vanishes.

A cell of the table has a name such as `rocksdb/3/running/table/flip`: the pattern or engine, the number of nodes, the state of the
damaged node, the kind of file, and the damage. A running node is also killed and started afterwards. A cell passes in two ways:

- served: the damaged node has all acknowledged writes, and accepts new ones. Three nodes are healthy again without an operator.
- refused: the node says which file is damaged, serves no wrong value, and keeps every value that the damage has left on its disk.
  One of three nodes may refuse only because of a file in IDENTITY_KINDS, and its peers must then have all acknowledged writes.

The gap that docs/reference/recovery.md states needs a power failure or a second damaged file, so no cell may lose a write. The cells
with a power failure, after which only the redo log has a write, are simulated in tests/runtime/storage/log/redo_log_test.cpp.

`make test` runs the cells of SAMPLE, and `make soak` all. UNDERSTUDY_CELLS selects cells by a regular expression instead.
"""

import collections
import concurrent.futures
import itertools
import os
import re
import sys
import time
import traceback

sys.dont_write_bytecode = True
from harness import LEADER_LEADER, LEADERLESS, LIMIT_S, ROCKSDB
from cluster import wait_for
from stored_cluster import StoredCluster, overwrite, used_bytes

PATTERNS = {"memory": "", "rocksdb": ROCKSDB, "leader-leader": LEADER_LEADER, "leaderless": LEADERLESS}
SAMPLE = "|".join([
    "rocksdb/1/stopped/(oldest-segment/flip|rocks-manifest/cut|table/delete|snapshot/zero)",
    "rocksdb/3/(stopped/table/zero|running/newest-segment/cut)",
    "memory/3/stopped/(snapshot/cut|metadata-newest-segment/delete|view/flip)",
    "leader-leader/1/(stopped/newest-segment/zero|running/newest-segment/delete)",
    "leaderless/3/stopped/(newest-segment/flip|partition-count/delete)",
])

REPLICA = r"(?:_metadata|kv(?:/leaders|/replicas)?/partitions/\d+)/"
DATABASE = REPLICA + r"records/\w+/"
# The kinds of file, by their path in the data directory. In the metadata group, a kind has the prefix "metadata-".
KINDS = {
    "owner": "MANIFEST",
    "lock": "lock",
    "cluster-id": "cluster_id/MANIFEST",
    "directory-id": "cluster_id/DIRECTORY",
    "origin": "cluster_id/ORIGIN",
    "start-record": "cluster_id/START",
    "last-good-settings": "cluster_id/SETTINGS",
    "settled-files": "cluster_id/FILES",
    "pending-files": "cluster_id/EDITS",
    "checked-partitioning": "cluster_id/PARTITIONING",
    "awaits-keys": "cluster_id/AWAITS_KEYS",
    "view": "cluster-view",
    "view-reserve": r"cluster-view\.new",
    "temporary": r".*\.(new|dbtmp)",
    "pending-versions": "pending-versions",
    "redo": r"_redo/[^/]+",
    "redo-watermark": r"_redo-\d\.watermark",
    "partition-count": r"kv(/leaders|/replicas)?/partitions/MANIFEST",
    "recovery-state": REPLICA + "MANIFEST",
    "has-log": REPLICA + "has-log",
    "segment": REPLICA + r"log/\w+-\w+\.log",
    "watermark": REPLICA + "log/WATERMARK",
    "snapshot": REPLICA + r"snapshots/[\w-]+\.snapshot",
    "installed-snapshot": REPLICA + r"snapshots/[\w-]+\.installed",
    "unfinished-snapshot": REPLICA + r"snapshots/[\w-]+\.(partial|incoming)",
    "conflict-list": REPLICA + "losses/conflicts",
    "conflict-checkpoint": REPLICA + "losses/unresolved",
    "loss-journal": REPLICA + r"losses/\w+\.losses",
    "table": DATABASE + r"\d+\.sst",
    "rocks-current": DATABASE + "CURRENT",
    "rocks-identity": DATABASE + "IDENTITY",
    "rocks-lock": DATABASE + "LOCK",
    "rocks-manifest": DATABASE + r"MANIFEST-\d+",
    "rocks-options": DATABASE + r"OPTIONS-\d+",
    "rocks-wal": DATABASE + r"\d+\.log",
}
SEGMENT_KINDS = ("oldest-segment", "sealed-segment", "newest-segment", "spare-segment")
# Without these files, a node cannot tell whose data it holds. It refuses to start, and the operator resets it.
IDENTITY_KINDS = {"owner", "view", "partition-count"}


# Each damage starts in the middle of the used bytes.
DAMAGES = {
    "flip": lambda path: overwrite(path, used_bytes(path) // 2, lambda rest: bytes(each ^ 4 for each in rest[:1])),
    "cut": lambda path: os.truncate(path, used_bytes(path) // 2),
    "zero": lambda path: overwrite(path, used_bytes(path) // 2, lambda rest: bytes(len(rest))),
    "delete": lambda path: path.unlink(),
}


def files_by_kind(directory):
    """Maps each kind to its files in the data directory. The segments of a log form four kinds, by their position."""
    found, logs = collections.defaultdict(list), collections.defaultdict(list)
    for path in sorted(each for each in directory.rglob("*") if each.is_file()):
        name = str(path.relative_to(directory))
        kind = next((kind for kind, pattern in KINDS.items() if re.fullmatch(pattern, name)), None)
        assert kind, f"{name} is a new kind of file: add it to KINDS"
        prefix = "metadata-" if name.startswith("_metadata/") else ""
        if kind != "segment":
            found[prefix + kind].append(path)
        elif used_bytes(path) == 0:
            found[prefix + "spare-segment"].append(path)
        else:
            logs[prefix, path.parent].append(path)
    for (prefix, _), segments in logs.items():
        found[prefix + "newest-segment"].append(segments.pop())
        for kind, position in (("oldest-segment", 0), ("sealed-segment", -1)):
            if segments:
                found[prefix + kind].append(segments.pop(position))
    return found


def contents_of(directory):
    """Leaves out the redo log, which every start replays and deletes, and whose reused files hold obsolete bytes."""
    return b"".join(each.read_bytes() for each in directory.rglob("*") if each.is_file() and each.parent.name != "_redo")


class Table(StoredCluster):
    """One cluster, whose disks return to the same images before each cell."""

    def __init__(self, pattern, nodes):
        super().__init__(PATTERNS[pattern] + 'acknowledge = "quorum"\n[timing]\nrequest_timeout_ms = 2000\n', nodes, partitions=2)
        self.pattern, self.nodes = pattern, nodes

    def prepare(self):
        """Leaves the files of killed nodes. Node c, if there is one, has caught up by a snapshot."""
        self.start(self.nodes)
        self.wait_until_settled()
        if self.pattern == "leader-leader" and "c" in self.nodes:
            self.lose_a_conflict()
        if "c" in self.nodes:
            self.kill("c")
        self.add_keys_until_compacted(self.nodes[:2])
        if "c" in self.nodes:
            self.start("c")
        self.check_all_keys(self.nodes)
        self.add_keys(30)
        self.check_all_keys(self.nodes)
        self.kill_all()
        self.images, self.imaged_keys = [self.take_image(node) for node in self.nodes], dict(self.acknowledged)
        # Maps each kind of file to the node that is damaged.
        self.victims = {kind: node for node in reversed(self.nodes) for kind in files_by_kind(self.directory / node)}

    def lose_a_conflict(self):
        """Gives node a a loss journal."""
        self.kill_all()
        for node in "ab":
            self.start(node)
            self.wait_until("a write", lambda: self.pipeline(node, [("CLIENT", "ACKNOWLEDGE", "async"), ("SET", "contested", node)])[1] == "+OK")
            self.kill(node)
        self.start(self.nodes)
        self.wait_until("a loss journal", lambda: list(self.directory.glob("a/**/*.losses")))

    def run_cell(self, state, kind, damage):
        """Returns the outcome, which is "no file" if the node has no file of this kind that the damage would change."""
        self.kill_all()
        for node, image in zip(self.nodes, self.images):
            image.restore()
            (self.directory / f"{node}.log").write_text("")
        self.acknowledged, victim = dict(self.imaged_keys), self.victims[kind]
        if state == "running":
            self.start(self.nodes)
            self.wait_until_ready()
            self.add_keys(30, victim)
        with self.paused(victim):
            files = files_by_kind(self.directory / victim)[kind]
            path = max(files, key=used_bytes, default=None)
            if not path or (damage != "delete" and used_bytes(path) == 0):
                return "no file"
            before = path.read_bytes()
            DAMAGES[damage](path)
            intact = self.keys_in(contents_of(self.directory / victim))
            if state == "running":  # The node may compact the older copies of these values, because it trusts the file.
                intact -= self.keys_in(before) - self.keys_in(path.read_bytes() if path.exists() else b"")
        if state == "running":
            if (kind, damage) == ("lock", "delete"):  # A second process could now open the directory, so the node must exit.
                wait_for("the node's exit", lambda: self.processes[victim].poll() is not None, LIMIT_S)
                assert "was deleted or replaced while the node was running" in self.output(victim), "the exit names no cause"
            else:
                self.await_outcome(victim, kind, intact, is_final=False)
            self.kill(victim)
        self.start([node for node in self.nodes if node not in self.processes])
        return self.await_outcome(victim, kind, intact, is_final=True)

    def keys_in(self, content):
        return {key for key, value in self.acknowledged.items() if value[:32] in content}

    def await_outcome(self, victim, kind, intact, is_final):
        def outcome():
            if refusal := self.refusal_of(victim):
                return refusal
            try:
                self.get(victim, "/readyz")  # Requests to a partition that does not serve would wait for their timeout.
                return self.has_all_keys(victim) and self.try_batch(victim) and (not is_final or self.is_healed(victim)) and "served"
            except OSError:
                return None

        if (found := wait_for("all writes or a refusal", outcome, LIMIT_S, 0.1)) == "served":
            return found
        self.assert_clear(victim)
        destroyed = intact - self.keys_in(contents_of(self.directory / victim))
        assert not destroyed, f"the node has deleted {len(destroyed)} values that were intact"
        if len(self.nodes) > 1:
            assert kind in IDENTITY_KINDS, "the node must rebuild its replica from its peers"
            self.kill(victim)
            self.check_all_keys(self.processes)
            self.start(victim if not is_final else "")
        return found

    def refusal_of(self, node):
        """Returns "refused" if the node has exited, or if it has no peer and a partition waits for the operator."""
        if self.processes[node].poll() is not None:
            assert self.processes[node].returncode > 0, "the node has crashed"
            return "refused"
        overview = self.overview(node) if len(self.nodes) == 1 else None
        is_refusal = overview and any(each["level"] == "unavailable" and "no other replica" in each["reason"] for each in overview["findings"])
        return "refused" if is_refusal else None

    def assert_clear(self, node):
        assert re.search(r"damaged|missing|unreadable|no MANIFEST|lost|Corruption", self.output(node)), "the refusal names no cause"
        assert len(self.nodes) > 1 or not re.search("(start|from) (the other|another)", self.output(node)), "there is no other node"

    def has_all_keys(self, node):
        """Returns False if reads are refused. Only a leader-leader replica with peers may read old values for a while."""
        missing = self.missing_keys(node)
        assert not missing or (self.pattern == "leader-leader" and len(self.nodes) > 1), f"{len(missing)} acknowledged writes are lost"
        return missing == []

    def is_healed(self, node):
        return len(self.nodes) == 1 or ((self.overview(node) or {}).get("verdict", {}).get("level") == "healthy"
                                        and self.missing_keys(node, ("CLIENT", "READS", "local")) == [])


def cells_of(pattern, nodes, kinds, selection):
    for cell in itertools.product(("stopped", "running"), sorted(kinds), DAMAGES):
        if re.search(selection, name := "/".join((pattern, str(len(nodes)), *cell))):
            yield name, cell


def run_table(pattern, nodes, selection):
    """Runs the selected cells of one cluster, and returns their outcomes."""
    names = [prefix + kind for prefix in ("", "metadata-") for kind in (*KINDS, *SEGMENT_KINDS)]
    if not any(cells_of(pattern, nodes, names, selection)):
        return []
    outcomes = []
    with Table(pattern, nodes) as table:
        table.prepare()
        for name, cell in cells_of(pattern, nodes, table.victims, selection):
            start, details = time.monotonic(), ""
            try:
                outcomes.append(table.run_cell(*cell))
            except (AssertionError, OSError, RuntimeError):
                outcomes.append("FAILED")
                details = f"\nrepeat with UNDERSTUDY_CELLS={name}\n{traceback.format_exc(-1)}{table.command('status', code=None)}"
                details += "".join(f"-- {node}\n{table.output(node)[-3000:]}" for node in nodes)
            print(f"{name}: {outcomes[-1]} ({time.monotonic() - start:.1f} s){details}\n", end="", flush=True)
    return outcomes


def main():
    selection = os.environ.get("UNDERSTUDY_CELLS") or ("" if os.environ.get("UNDERSTUDY_SOAK") else SAMPLE)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:  # A cell mostly waits for elections.
        tables = [pool.submit(run_table, pattern, nodes, selection) for pattern in PATTERNS for nodes in ("abc", "a")]
        outcomes = collections.Counter(outcome for each in tables for outcome in each.result())
    print(dict(outcomes))
    return 0 if outcomes and "FAILED" not in outcomes else 1


if __name__ == "__main__":
    sys.exit(main())
