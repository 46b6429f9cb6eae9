#!/usr/bin/env python3
"""Upgrades a cluster node by node under load, and back. Every call must succeed, and its work must end.

In each direction, replicas also move to a further node and away from it, while the cluster runs both programs.
Before that, the old program takes over the files of a crash of the new one.

Usage: upgrade_test.py OLD_ARCHIVE_PROGRAM NEW_ARCHIVE_PROGRAM      `make check-upgrade` builds both programs
"""

import concurrent.futures
import itertools
import pathlib
import sys
import threading

sys.dont_write_bytecode = True
from archive import SERVICES, WITH_LEADER, Archive, check

JOINERS = "de"  # One for each direction.
ROUNDS_PER_PHASE = 10
JOBS_BEFORE_CRASH = 200
PADDING = "x" * 30_000  # The rounds of one phase overrun the retained log, so a node returns by a snapshot.


class Client:
    """Starts work in one service, at each of the `serving` nodes in turn."""

    def __init__(self, cluster, service, serving):
        self.cluster, self.service, self.serving, self.rounds = cluster, service, serving, 0

    def run(self, stopped):
        while not stopped.wait(0.2):
            node, key = (nodes := sorted(self.serving))[self.rounds % len(nodes)], f"job{self.rounds}"
            self.cluster.call(f"{self.service}/ledger/{key}/Start", {"delayMs": 2000}, node=node)
            self.cluster.call(f"{self.service}/ledger/{key}/Add", {"name": PADDING, "amount": 1}, node=node)
            self.rounds += 1

    def check(self):
        for key in (f"job{i}" for i in range(self.rounds)):
            self.cluster.expect_work_done(self.service, key)
            for node in "abc":
                self.cluster.expect(f"{self.service}/{key} at {node}", lambda: self.cluster.ledger(self.service, key, node).get("total"), 1)


def move_replicas(cluster, joiner, run_phase):
    def replicas_at_rest():
        """Returns the number of replicas on `joiner`, or None during a move."""
        status, listed = cluster.request("a", "GET", "/api/v1/nodes")
        if status == 200 and not listed.get("moves"):
            return sum(each.get("replicas", 0) for each in listed["nodes"] if each["name"] == joiner)

    cluster.start(joiner)
    count = cluster.wait_until(f"replicas to move to {joiner}", replicas_at_rest)
    run_phase()
    cluster.command("nodes", "drain", joiner)
    cluster.expect(f"replicas to leave {joiner}", replicas_at_rest, 0)
    cluster.stop(joiner)
    cluster.command("nodes", "remove", joiner)
    print(f"{count} replicas have moved to node {joiner} and back", flush=True)


def upgrade_and_return(cluster, programs, serving, run_phase):
    for number, (program, node) in enumerate(itertools.product(programs, "abc")):
        trips = [(f"{service}/trip/trip{number}/Start", f"{service}/gate/trip{number}/Open") for service in WITH_LEADER]
        for start, _ in trips:
            cluster.call(start, {}, start, status=202)
        serving.remove(node)
        run_phase()
        cluster.stop(node)
        run_phase()
        cluster.program = program
        cluster.start(node)
        cluster.wait_until_ready()
        serving.add(node)
        for start, release in trips:
            cluster.call(release, {}, node=node)
            cluster.expect(start, lambda: cluster.call(start, {}, start, node=node), {"text": "done"})
        run_phase()
        print(f"node {node} runs {program}", flush=True)
        if node == "a":
            move_replicas(cluster, JOINERS[number // 3], run_phase)


def roll_back_after_crash(old, new):
    """Senders erase their messages some time after the delivery, so a crash under load leaves some that were handled. The old
    program delivers those again, and must recognize them by what the new one has stored."""
    with Archive(new) as cluster, concurrent.futures.ThreadPoolExecutor(2 * len(WITH_LEADER)) as pool:
        cluster.start("abc")
        cluster.wait_until_healthy("a")
        started, crashed = [], threading.Event()

        def start_jobs(service, node):
            for key in (f"{node}{i}" for i in itertools.count()):
                if cluster.request(node, "POST", f"/api/v1/services/{service}/ledger/{key}/Start", {})[0] == 200:
                    started.append((service, key))
                if crashed.is_set():
                    return

        runs = [pool.submit(start_jobs, service, node) for service in WITH_LEADER for node in "ab"]
        try:
            cluster.wait_until("the jobs before the crash", lambda: len(started) >= JOBS_BEFORE_CRASH)
            cluster.kill_all()
        finally:
            crashed.set()
        concurrent.futures.wait(runs)

        cluster.program = old
        cluster.start("abc")
        cluster.wait_until_healthy("a")
        cluster.expect("the end of all work", cluster.pending, set())
        for service, key in started:
            check(sorted(cluster.ledger(service, f"{key}-inbox")["marks"]), ["held", "refused"], f"the messages to {service}/{key}-inbox")
        print(f"{len(started)} jobs have survived a crash and a rollback", flush=True)


def main(old, new):
    roll_back_after_crash(old, new)
    with Archive(old, JOINERS) as cluster, concurrent.futures.ThreadPoolExecutor(len(SERVICES)) as pool:
        cluster.start("abc")
        cluster.wait_until_healthy("a")
        serving, stopped = set("abc"), threading.Event()
        clients = [Client(cluster, service, serving) for service in SERVICES]
        runs = [pool.submit(each.run, stopped) for each in clients]

        def run_phase():
            for client, run, goal in [(client, run, client.rounds + ROUNDS_PER_PHASE) for client, run in zip(clients, runs)]:
                cluster.wait_until(f"calls to {client.service}", lambda: run.result() if run.done() else client.rounds >= goal)

        try:
            upgrade_and_return(cluster, [new, old], serving, run_phase)
        finally:
            stopped.set()
        for client, run in zip(clients, runs):
            run.result()
            client.check()
        cluster.expect("the end of all work", cluster.pending, set())
        cluster.wait_until_healthy("a")
        print(f"{sum(each.rounds for each in clients)} jobs have ended")


main(*(pathlib.Path(each).resolve() for each in sys.argv[1:]))
