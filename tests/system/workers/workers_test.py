#!/usr/bin/env python3
"""Tests apps/samples/workers with three real nodes: all nodes share the jobs, a request survives the death of a worker's node,
and a node with running jobs shuts down cleanly.

Usage: workers_test.py WORKERS_PROGRAM
"""

import concurrent.futures
import pathlib
import sys

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster


def count(cluster, below):
    return cluster.request("a", "POST", "/api/v1/services/dispatcher/CountPrimes", {"below": below}, {"Prefer": "wait=100"})


def has_job(cluster, node):
    """The threads of jobs have a higher nice value than the process."""
    tasks = pathlib.Path(f"/proc/{cluster.processes[node].pid}/task")
    return len({(task / "stat").read_text().rpartition(")")[2].split()[16] for task in tasks.iterdir()}) > 1


def main(program):
    preferred = {"a": "priority = 100"}
    with Cluster(program, 'profile = "lan"', node_settings=preferred) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        cluster.start("abc")
        cluster.wait_until("the dispatcher on a", lambda: 'singleton_live{singleton="dispatcher"} 1' in cluster.get("a", "/metrics"))
        cluster.wait_until("all workers", lambda: count(cluster, 1000) == (200, {"count": 168, "nodes": ["a", "b", "c"]}))

        pending = pool.submit(count, cluster, 5_000_000)
        cluster.wait_until("a job on c", lambda: has_job(cluster, "c") or pending.done(), interval_s=0.005)
        cluster.kill("c")
        status, total = pending.result()
        assert (status, total["count"]) == (200, 348_513), (status, total)

        pool.submit(count, cluster, 100_000_000)
        cluster.wait_until("a job on b", lambda: has_job(cluster, "b"))
        cluster.processes["b"].terminate()
        assert cluster.processes["b"].wait(PATIENCE_S) == 0
        assert "stops while jobs" not in cluster.output("b"), "the jobs have not seen their stop token"
        cluster.kill_all()


if __name__ == "__main__":
    main(sys.argv[1])
