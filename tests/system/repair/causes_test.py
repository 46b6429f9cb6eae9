#!/usr/bin/env python3
"""Applies one lasting fault to three real nodes under each replication, while clients write through every node.

In each cell of that table, the first finding must name the faulty node, disk or link. If all nodes are still ready under the
fault of a node or a disk, each of them is stopped in turn, and the cluster must keep serving. One bad link must leave all nodes
ready, because the third node connects the other two.

Needs root, and runs in namespaces of its own. `make test` runs the cells of SAMPLE, and `make soak` all. UNDERSTUDY_CELLS selects
cells by a regular expression instead.
"""

import collections
import concurrent.futures
import contextlib
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
import traceback

sys.dont_write_bytecode = True
from harness import KEYS_PER_MIB, LIMIT_S, TINY_LOG, OperatedCluster, enter_private_namespaces, fill_disk, mount_disks

# In "follower", node a leads all partitions. In "leader-follower", each node leads some.
PATTERNS = "follower", "leader-follower", "leader-leader", "leaderless"
SAMPLE = "^follower/hanging-disk|leader-leader/cut-link|leaderless/full-disk"
KEYS = range(24)  # Reach all partitions.
STEADY_S = 6  # Exceeds the request timeout, so that the status has seen the outcomes of the writes.


class FaultyCluster(OperatedCluster):
    """The node c has the faults of nodes and disks, and the link between a and c those of links."""

    def __init__(self, pattern):
        self.has_one_leader = pattern == "follower"
        super().__init__(TINY_LOG if self.has_one_leader else f'replication = "{pattern}"\n{TINY_LOG}',
                         node_settings={"a": "priority = 10"} if self.has_one_leader else None)
        self.firewall = f"ip causes{self.link_ports['a']}"

    def set_up(self):
        mount_disks(self, "abc", 128)
        # All nodes use loopback, so the firewall tells them apart by their group ids, and marks the connections that they open.
        marks = "".join(f"meta skgid {port} ct direction original ct mark set {port}; " for port in self.link_ports.values())
        subprocess.check_call(["nft", f"table {self.firewall} {{ chain out {{ type filter hook output priority 0; {marks}}}; }}"])
        self.cleanups.callback(subprocess.call, ["nft", f"delete table {self.firewall}"])
        self.start("abc")
        self.wait_until_ready()
        if self.has_one_leader:
            self.wait_until("the leaders on a", lambda: all(each["name"] == "a" or not each["leaders"] for each in self.node_list()["nodes"]))
        self.wait_until_healthy("b")

    def start(self, nodes):
        for node in nodes:
            preload = {"LD_PRELOAD": os.environ["UNDERSTUDY_FAILING_FILES_LIBRARY"], "UNDERSTUDY_FAILING_FILES": "faults",
                       "UNDERSTUDY_FAILING_BELOW": str(self.directory / node),
                       "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
            # Linux shares the CPU among sessions. A node that starves beside other tests would blame its load for lost packets.
            super().start(node, group=self.link_ports[node], start_new_session=True,
                          env={**os.environ, **(preload if node == "c" else {})})

    def exhaust_disk(self):
        """Fills the disk, and then the segments that the logs have allocated in advance."""
        fill_disk(self, "c")
        self.write(range(100, 100 + 2 * KEYS_PER_MIB))

    def break_syncs(self, fault):
        (rules := self.directory / "faults.new").write_text(f"sync {fault} /\n")
        rules.rename(self.directory / "faults")

    def drop_packets(self, *directions, percent=100):
        """Drops packets from the first node of each direction to the second, whichever has opened the connection."""
        chance = f"numgen random mod 100 < {percent}" if percent < 100 else ""
        drops = "".join(f"meta l4proto {{ tcp, udp }} ct mark {self.link_ports[opener]} ct original proto-dst {self.link_ports[listener]} "
                        f"ct direction {direction} {chance} drop; " for source, target in directions
                        for opener, listener, direction in ((source, target, "original"), (target, source, "reply")))
        subprocess.check_call(["nft", f"table {self.firewall} {{ chain in {{ type filter hook input priority 0; {drops}}}; }}"])

    def try_write(self, node, key):
        status, _ = self.request(node, "POST", "/api/v1/services/kv/Command", {"arguments": ["SET", str(key), "x"]}, timeout_s=10)
        return status == 200

    def is_ready(self, node):
        return self.request(node, "GET", "/readyz", timeout_s=3)[0] == 200

    @contextlib.contextmanager
    def clients(self):
        has_ended = threading.Event()

        def write(node):
            for key in itertools.cycle(KEYS):
                self.try_write(node, key)
                if has_ended.wait(0.1):
                    return

        for node in "abc":
            threading.Thread(target=write, args=node, daemon=True).start()
        try:
            yield
        finally:
            has_ended.set()


# The first finding must name exactly the nodes that the regular expression `named` matches. The nodes `ready` must be ready,
# and must accept writes.
Fault = collections.namedtuple("Fault", "apply code named ready")
FAULTS = {
    "dead-node": Fault(lambda cluster: cluster.kill("c"), "node_unreachable", "c", "ab"),
    "paused-node": Fault(lambda cluster: cluster.processes["c"].send_signal(signal.SIGSTOP), "node_unreachable", "c", "ab"),
    "full-disk": Fault(FaultyCluster.exhaust_disk, "disk_full", "c", "ab"),
    "slow-disk": Fault(lambda cluster: cluster.break_syncs("slow"), "disk_slow", "c", "abc"),
    "hanging-disk": Fault(lambda cluster: cluster.break_syncs("hang"), "disk_stalled", "c", "ab"),
    "cut-link": Fault(lambda cluster: cluster.drop_packets("ac", "ca"), "link_cut", "ac", "abc"),
    "one-way-link": Fault(lambda cluster: cluster.drop_packets("ac"), "link_cut", "ac", "abc"),
    "lossy-link": Fault(lambda cluster: cluster.drop_packets("ac", "ca", percent=20), "link_lossy|link_cut", "ac", "abc"),
    "lossy-links": Fault(lambda cluster: cluster.drop_packets("ac", "ca", "bc", "cb", percent=20), "link_lossy|link_cut", "(a|b|ab)c", "ab"),
}


def names_cause(findings, fault):
    first = findings[0]
    assert not [each for each in findings if each["code"].startswith("profile_")], f"the profile is blamed: {findings}"
    named = set(re.findall(r"\b[abc]\b(?! sync)", first["reason"]))
    return re.fullmatch(fault.code, first["code"]) and re.fullmatch(fault.named, "".join(sorted(named))) and named & set(first["nodes"])


def await_steady_status(cluster, fault):
    """Waits until the first finding and the readiness have been right for STEADY_S. Returns whether all nodes were ready at
    some moment of that time."""
    deadline, wrong_at, were_all_ready = time.monotonic() + LIMIT_S, time.monotonic(), False
    while time.monotonic() < wrong_at + STEADY_S:
        findings = (cluster.overview("b") or {}).get("findings")
        ready = {node for node in "abc" if cluster.is_ready(node)}
        if findings and names_cause(findings, fault) and ready >= set(fault.ready):
            were_all_ready |= len(ready) == 3
        else:
            assert time.monotonic() < deadline, f"ready: {ready}, findings: {findings}"
            wrong_at, were_all_ready = time.monotonic(), False
        time.sleep(0.5)  # Paces the samples.
    return were_all_ready


def expect_writes(cluster, nodes):
    for node, key in itertools.product(nodes, KEYS[:12]):
        cluster.wait_until(f"a write of key {key} through {node}", lambda: cluster.try_write(node, key))


def restart_each_node(cluster, serving):
    """Ends early if node c becomes unready, as a replica on a full disk does once it needs a snapshot."""
    for node in "abc":
        cluster.wait_until("the serving nodes to be ready", lambda: all(map(cluster.is_ready, serving)))
        if node != "a" and "c" not in serving and not cluster.is_ready("c"):
            return
        cluster.processes[node].terminate()
        cluster.processes.pop(node).wait(LIMIT_S)
        expect_writes(cluster, serving.replace(node, ""))
        cluster.start(node)


def check_cell(cluster, fault):
    """Returns a summary."""
    cluster.set_up()
    with cluster.clients():
        fault.apply(cluster)
        start = time.monotonic()
        were_all_ready = await_steady_status(cluster, fault)
        summary = f"right after {time.monotonic() - start - STEADY_S:.0f} s, {'all' if were_all_ready else 'not all'} ready"
        cluster.wait_until("the same from the command", lambda: names_cause(
            json.loads(cluster.command("status --json", code=None))["findings"], fault))
    expect_writes(cluster, fault.ready)
    if were_all_ready and fault.named == "c":
        restart_each_node(cluster, fault.ready)
    return summary


def run_cell(name):
    pattern, fault = name.split("/")
    try:
        with FaultyCluster(pattern) as cluster:
            summary = check_cell(cluster, FAULTS[fault])
    except (AssertionError, OSError, RuntimeError, subprocess.SubprocessError):
        print(f"{name}: FAILED; repeat with UNDERSTUDY_CELLS={name}\n{traceback.format_exc(-2)}\n", end="", flush=True)
        return False
    print(f"{name}: {summary}\n", end="", flush=True)
    return True


def main():
    if not shutil.which("nft"):
        print("skipped: needs nftables")
        return 77
    selection = os.environ.get("UNDERSTUDY_CELLS") or ("" if os.environ.get("UNDERSTUDY_SOAK") else SAMPLE)
    names = [name for pattern in PATTERNS for fault in FAULTS if re.search(selection, name := f"{pattern}/{fault}")]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:  # A cell mostly waits for timeouts.
        outcomes = list(pool.map(run_cell, names))
    return 0 if outcomes and all(outcomes) else 1


enter_private_namespaces()
sys.exit(main())
