"""Measures how the rate of calls grows with the nodes, for report.py.

Each node gets the same small CPU quota, as if it had a slow machine of its own, so that twelve nodes fit on two cores. The data lies
on tmpfs, because one disk would be shared by all nodes. Needs root, and cgroups v1 or v2.
"""
import concurrent.futures, contextlib, json, os, pathlib, string

import speed
from cluster import Cluster

CORES_PER_NODE = 0.08
PERIOD_US = 50_000
CLIENTS_PER_NODE = 128
SECONDS = 6
CGROUPS = pathlib.Path("/sys/fs/cgroup")


def parent_cgroup():
    """Returns the cgroup below which this process can set CPU quotas, or None."""
    if os.access(CGROUPS / "cpu/cpu.cfs_quota_us", os.W_OK):
        return CGROUPS / "cpu"
    delegated = CGROUPS / "cgroup.subtree_control"
    return CGROUPS if os.access(delegated, os.W_OK) and "cpu" in delegated.read_text().split() else None


@contextlib.contextmanager
def limited(process):
    """Confines `process` to its quota. Kills it at the end, because only an empty cgroup can be removed."""
    group = parent_cgroup() / f"understudy-bench-{process.pid}"
    quota_us = round(CORES_PER_NODE * PERIOD_US)
    group.mkdir()
    try:
        if (group / "cpu.max").exists():
            (group / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")
        else:
            (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (group / "cpu.cfs_quota_us").write_text(str(quota_us))
        (group / "cgroup.procs").write_text(str(process.pid))
        yield
    finally:
        process.kill()
        process.wait()
        group.rmdir()


def calls_per_second(counter, node_count, partitions):
    """Runs the program `counter` with three replicas of each partition, and loads all its nodes."""
    nodes = string.ascii_lowercase[:node_count]
    settings = f'profile = "wan"\n[service.counter]\npartitions = {partitions}\nreplicas = 3'
    with Cluster(counter, settings, nodes, parent_directory="/dev/shm") as cluster, contextlib.ExitStack() as quotas:
        cluster.start(nodes)
        cluster.wait_until_ready()

        def has_balanced_leaders():
            led = [json.loads(cluster.get(node, "/api/v1/status"))["services"][0]["leader_partitions"] for node in nodes]
            return sum(led) == partitions and max(led) - min(led) <= 1

        if partitions > 1:
            cluster.wait_until("balanced leaders", has_balanced_leaders)
        for process in cluster.processes.values():
            quotas.enter_context(limited(process))

        def rate_at(node):
            path = f"/api/v1/services/counter/counter/{node}KEY/Add"
            # A node that has used up its quota may shed a request as overload.
            return speed.wrk(cluster, path, speed.AMOUNT, CLIENTS_PER_NODE, 10_000, SECONDS, node=node, failure_share_max=0.01)[0]

        with concurrent.futures.ThreadPoolExecutor(node_count) as clients:
            return sum(clients.map(rate_at, nodes))
