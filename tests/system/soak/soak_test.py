#!/usr/bin/env python3
"""Runs a bank of entities and kv on real processes under TLS, through faults and saturation. Needs root.

Each round has two phases. The calm phase applies a fault under light load. The saturated phase floods the Redis and HTTP ports,
while an operator moves leaderships and runs another command. After each phase, the test checks the progress and audits the bank.

The seed determines the faults, commands and transfers, but not their timing. Node a suffers every fault that leaves its process
running, and no other fault, because a restart would hide a leak.
"""

import argparse
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from bank import Bank
from cluster import PATIENCE_S
from flood import flood
from machines import Machines

# The growth that is no leak: a constant, and an amount per transfer for the cached reply of its Idempotency-Key.
GROWTH_MAX = {"memory KiB": (16384, 0.5), "live KiB": (8192, 0.5), "disk KiB": (4096, 0.5), "descriptors": (16, 0), "threads": (4, 0)}


def verdict_of(cluster, node):
    overview = cluster.overview(node)
    return "{level}: {reason}".format_map(overview["verdict"]) if overview else "no response"


def wait_for_verdict(cluster, node, *levels):
    try:
        cluster.wait_until(f"{node} to report {' or '.join(levels)}", lambda: verdict_of(cluster, node).startswith(levels), interval_s=0.5)
    except TimeoutError as error:
        raise TimeoutError(f"{error}: {verdict_of(cluster, node)}") from None


def wait_until_ready(cluster):
    for node in cluster.processes:
        cluster.wait_until(f"{node} to be ready", lambda: cluster.request(node, "GET", "/readyz")[0] == 200, interval_s=0.25)


def wait_until_repaired(cluster):
    wait_until_ready(cluster)
    for node in cluster.processes:
        wait_for_verdict(cluster, node, "healthy")


def check_progress(cluster):
    """Checks that every partition answers through every node, and that all background work ends. Call without load."""
    writes = [f"SET probe-{number} x" for number in range(64)]  # Enough keys to reach every partition.

    def expect(what, observe, is_right):
        seen = [None]
        try:
            cluster.wait_until(what, lambda: seen.append(observe()) or is_right(seen[-1]), interval_s=0.5)
        except TimeoutError as error:
            raise TimeoutError(f"{error}: {seen[-1]}") from None

    for node in cluster.processes:
        expect(f"every partition of kv to answer through {node}", lambda: set(cluster.redis(node, *writes)), lambda seen: seen == {"+OK"})
        expect(f"every partition of the bank to report no pending work through {node}", lambda: cluster.request(node, "GET", "/api/v1/pending"),
               lambda seen: seen[0] == 200 and not seen[1]["types"] and "incomplete" not in seen[1])
    expect("the end of the moves", lambda: cluster.request("a", "GET", "/api/v1/nodes"),
           lambda seen: seen[0] == 200 and seen[1]["controller"] and not seen[1]["moves"])
    wait_until_repaired(cluster)


class Soak:
    """The faults and commands. Each starts with a healthy cluster of four nodes, and leaves four nodes without a fault."""

    def __init__(self, cluster, seed):
        self.cluster, self.bank, self.draw, self.started = cluster, Bank(cluster, seed), random.Random(seed), time.monotonic()
        self.samples = []  # After each round: the seconds, the transfers, and the usage of each node.

    def seconds(self):
        return int(time.monotonic() - self.started)

    def report(self, text):
        print(f"{self.seconds():5} s  {text}", flush=True)

    def pick(self, count=1, but=""):
        return self.draw.sample(sorted(set(self.cluster.processes) - set(but)), count)

    def endure(self, victims, has_quorum=True):
        """Checks that the verdict shows the fault, and that a quorum keeps working. Some faults last until a rebuild."""
        [observer] = self.pick(but=victims)
        levels = ("degraded", "unavailable") if len(self.cluster.processes) > 1 else ("unavailable",)
        wait_for_verdict(self.cluster, observer, *levels)
        if has_quorum:
            self.bank.wait_until_completed(further=2)
        time.sleep(self.draw.choice((0, 3, 10)))
        self.report(f"  {' '.join(victims)}: {verdict_of(self.cluster, observer)}")

    def kill_one(self, count=1):
        victims = self.pick(count, but="a")
        for node in victims:
            self.cluster.kill(node)
        self.endure(victims, has_quorum=count == 1)
        self.cluster.start(victims)

    def kill_majority(self):
        self.kill_one(count=3)

    def pause(self):
        [node] = self.pick()
        self.cluster.processes[node].send_signal(signal.SIGSTOP)
        self.endure([node])
        self.cluster.processes[node].send_signal(signal.SIGCONT)

    def isolate_one(self, count=1):
        side = self.pick(count)
        self.cluster.cut((node, other) for node in side for other in self.cluster.processes if other not in side)
        self.endure(side, has_quorum=count == 1)
        self.cluster.cut([])

    def split_in_half(self):
        self.isolate_one(count=2)

    def cut_link(self):
        link = self.pick(2)
        self.cluster.cut([link])
        self.endure(link)
        self.cluster.cut([])

    def fill_one(self, count=1):
        victims = self.pick(count)
        ballasts = [self.cluster.fill(node) for node in victims]
        self.endure(victims, has_quorum=count == 1)
        for ballast in ballasts:
            ballast.unlink()

    def fill_majority(self):
        self.fill_one(count=3)

    def join_and_remove(self):
        """Adds a node, kills another as soon as /readyz allows it, and removes that node, either dead or restarted."""
        cluster = self.cluster
        [old], [new] = self.pick(but="a"), set(cluster.ports) - set(cluster.processes)
        cluster.join(new)
        wait_until_ready(cluster)
        cluster.kill(old)
        self.endure([old])
        if self.draw.random() < 0.5:
            cluster.start([old])
            wait_until_repaired(cluster)
        cluster.command("nodes", "remove", old)
        if old in cluster.processes:
            cluster.processes.pop(old).wait(PATIENCE_S)  # A removed node stops by itself.

    def restore_backup(self):
        """Takes a backup with transfers in flight, which a second cluster must complete."""
        backup, acknowledged = self.cluster.directory / "backup", self.bank.counts()
        self.cluster.command("backup", "--to", backup)
        self.bank.wait_until_completed(further=1)  # The ledger now has every transfer that the backup can have.
        with Machines(self.cluster.program, "xyz") as second:
            second.start("xyz")
            wait_until_repaired(second)
            second.command("restore", "--from", backup, "--resume")
            bank = Bank(second, self.bank.seed)
            bank.adopt(self.bank, acknowledged)
            with bank.load():
                wait_until_repaired(second)
            bank.audit()

    FAULTS = (kill_one, kill_majority, pause, isolate_one, split_in_half, cut_link, fill_one, fill_majority, join_and_remove,
              restore_backup)

    def move_leaders(self):
        """A transfer may fail, for example because the node has no replica of the partition."""
        for _ in range(8):
            service, partitions = self.draw.choice((("kv", 6), ("kv", 6), ("bank", 4)))
            self.cluster.attempt("lead", "--service", service, "--node", *self.pick(), "--partition", str(self.draw.randrange(partitions)))

    def drain(self):
        [node] = self.pick()
        self.cluster.command("nodes", "drain", node)
        self.cluster.command("nodes", "undrain", node)

    def replace_node(self):
        [old], [new] = self.pick(but="a"), set(self.cluster.ports) - set(self.cluster.processes)
        self.cluster.join(new)
        wait_until_ready(self.cluster)
        self.cluster.command("nodes", "remove", old)
        self.cluster.processes.pop(old).wait(PATIENCE_S)

    def apply_settings(self):
        config, line = self.cluster.config, f"bytes_per_second = {self.draw.randrange(16 << 20, 64 << 20)}"
        config.write_text(re.sub(r"bytes_per_second = \d+", line, config.read_text()))
        self.cluster.command("settings", "apply")
        self.cluster.wait_until("the new setting", lambda: line in self.cluster.command("settings", "show"), interval_s=1)

    def change_users(self):
        """Adds and removes a user. A command that has failed may have taken effect, and is then invalid the second time."""
        cluster = self.cluster

        def run(*words):
            return cluster.run("users", *words, "--config", cluster.config.name).split()

        def logs_in(node):
            return cluster.redis(node, f"AUTH ann {secret}") == ["+OK"]

        secret = cluster.wait_until("a new user", lambda: run("add", "ann", "--role", "write") or run("remove", "ann") and None)[-1]
        cluster.wait_until("every node to accept the user", lambda: all(map(logs_in, cluster.processes)), interval_s=0.5)
        cluster.wait_until("the removal", lambda: run("remove", "ann") or not logs_in("a"), interval_s=0.5)
        cluster.wait_until("every node to refuse the user", lambda: not any(map(logs_in, cluster.processes)), interval_s=0.5)

    def take_backup(self):
        self.cluster.command("backup", "--to", "backup")
        self.cluster.command("restore", "--verify-only", "--from", "backup")

    COMMANDS = (drain, replace_node, apply_settings, change_users, take_backup)

    def run_phase(self, action):
        with self.bank.load():
            self.bank.wait_until_completed(further=1)
            self.report(action.__name__)
            if action in self.FAULTS:
                action(self)
                wait_until_repaired(self.cluster)
            else:
                with flood(self.cluster, self.draw, self.report):
                    self.move_leaders()
                    action(self)
        check_progress(self.cluster)
        self.bank.audit()

    def run(self, seconds):
        """Applies the faults and commands in random order for `seconds`, and each of them at least once."""
        faults, commands = [], []
        while self.seconds() < seconds or len(self.samples) < len(self.FAULTS):
            faults = faults or self.draw.sample(self.FAULTS, len(self.FAULTS))
            commands = commands or self.draw.sample(self.COMMANDS, len(self.COMMANDS))
            self.run_phase(commands.pop())
            self.run_phase(faults.pop())
            usage = {node: self.cluster.usage(node) for node in self.cluster.processes}
            self.samples.append((self.seconds(), sum(self.bank.counts().values()), usage))


def print_usage(samples):
    print("\nnode a / the maximum of all nodes\nseconds  transfers" + "".join(f"{resource:>18}" for resource in GROWTH_MAX))
    for seconds, transfers, usage in samples[:-1:len(samples) // 12 + 1] + samples[-1:]:
        cells = (f"{usage['a'][resource]} / {max(each[resource] for each in usage.values())}" for resource in GROWTH_MAX)
        print(f"{seconds:7}{transfers:11}" + "".join(f"{cell:>18}" for cell in cells), flush=True)


def check_for_leaks(samples):
    """Fails if the largest node stays far above its peak of the first third of the rounds throughout the last third."""
    third = len(samples) // 3
    transfers = samples[-third][1] - samples[third - 1][1]
    for resource, (constant, per_transfer) in GROWTH_MAX.items():
        values = [max(each[resource] for each in usage.values()) for _, _, usage in samples]
        early, late = max(values[:third]), min(values[-third:])
        assert late - early <= constant + per_transfer * transfers, f"leak of {resource}: from {early} to {late}"


def enter_namespaces():
    """Restarts this script as process 1 of new namespaces, so that no node, mount or firewall rule outlives the test."""
    if os.environ.get("SOAK_IS_ISOLATED"):
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        return
    unshare = ["unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
    if subprocess.run([*unshare, "true"]).returncode != 0:
        sys.exit(77)  # Skips the test.
    os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], {**os.environ, "SOAK_IS_ISOLATED": "1"})


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the path of soak_bank")
    parser.add_argument("--seconds", type=int, default=300)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    options = parser.parse_args()
    enter_namespaces()
    print(f"replay: {sys.argv[0]} {options.program} --seconds {options.seconds} --seed {options.seed}", flush=True)
    with Machines(options.program, "abcd", joiners="e") as cluster:
        cluster.cut([])  # Starts to track the connections.
        cluster.start("abcd")
        wait_until_repaired(cluster)
        soak = Soak(cluster, options.seed)
        try:
            soak.run(options.seconds)
        finally:
            print_usage(soak.samples)
    check_for_leaks(soak.samples)
    print(f"passed {len(soak.samples)} rounds")


if __name__ == "__main__":
    main()
