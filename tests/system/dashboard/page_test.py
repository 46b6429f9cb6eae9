#!/usr/bin/env python3
"""Watches the dashboard of node c in Chromium under load, kills node a and then node b, and restarts both nodes.

After each step, the verdict, the grid and the timeline must become true. The test prints each delay, and enforces a
bound only with --within, because the delays depend on the machine.
"""

import argparse
import contextlib
import pathlib
import sys
import time

sys.dont_write_bytecode = True
from harness import Load, http_client, redis_client, running, shown_state, wait_for

DOWN = "unreachable"
# For each pattern: the service's table, the client, the roles of three nodes, and whether one node alone serves.
PATTERNS = {
    "leader-follower": ('[service.kv]\nreplication = "leader-follower"', redis_client, ["follower", "follower", "leader"], False),
    "leader-leader": ('[service.kv]\nreplication = "leader-leader"', redis_client, ["leader"] * 3, True),
    "leaderless": ('[service.kv]\nreplication = "leaderless"', redis_client, ["replica"] * 3, False),
    "actor": ("", http_client("/api/v1/services/echo/Echo?node=any"), ["healthy"] * 3, True),
    "singleton": ("[singleton.tickets]\nheartbeat_ms = 100\nlease_ms = 1500", http_client("/api/v1/services/tickets/Take"), ["passive", "passive", "active"], False),
}

TREE_ROWS = {"leader-follower": "|replica kv: role supervisor|{role}|", "leader-leader": "|replica kv: leader-leader replica|",
             "leaderless": "|replica kv: leaderless coordinator|replica|", "actor": "|echo|",
             "singleton": "|role supervisor|{role}|"}


class Scenario:
    def __init__(self, options, cluster, page):
        self.options, self.cluster, self.page = options, cluster, page
        _, self.client, self.roles, self.serves_alone = PATTERNS[options.pattern]

    def is_true(self, shown, level, dead):
        """Returns whether the page shows `level`, the dead nodes, and the roles of the other nodes."""
        roles, lanes = shown["roles"], shown["lanes"]
        if shown["level"] != level or [role == DOWN for role in roles] != [node in dead for node in "abc"]:
            return False
        elected = {"leader-follower": "leader", "singleton": "active"}.get(self.options.pattern)
        if lanes != [role if role in (DOWN, elected) else "up" for role in roles]:
            return False
        if any("so far" in each for each in shown["outages"]) != (level == "unavailable"):
            return False
        names = {"": "nodes are up", "a": "node a is unreachable", "ab": "nodes a and b are unreachable"}
        return names[dead] in shown["verdict"].lower() and (
            level == "unavailable" or sorted(roles[len(dead):]) == sorted(self.roles[len(dead):]))

    def step(self, name, action, level, dead):
        start = time.monotonic()
        action()
        wait_for(f"the page to be true after '{name}'", lambda: self.is_true(shown_state(self.page), level, dead))
        delay = time.monotonic() - start
        print(f"{name}: the page is true after {delay:.1f} s", flush=True)
        if self.options.screenshots:
            (self.options.screenshots / f"{self.options.pattern} {name}.png").write_bytes(self.page.screenshot())
        assert name == "open" or self.options.within is None or delay <= self.options.within, "the page is late"
        wait_for("the command status to print the same verdict", self.status_agrees)

    def check_tree(self, nodes):
        """The supervision tree of each of `nodes` shows the actor of the role that the node has now."""
        def shows_role(node):
            rows = self.page.run(f"""const choice = document.querySelector('#tree-node');
                choice.value = '{node}';
                choice.dispatchEvent(new Event('change'));
                return [...document.querySelectorAll('#tree li')].map(row => row.innerText.trim()).join('|')""")
            role = shown_state(self.page)["roles"]["abc".index(node)]
            return TREE_ROWS[self.options.pattern].format(role=role) in rows
        for each in nodes:
            wait_for(f"the tree of node {each} to show its role", lambda: shows_role(each))
        assert "metadata_group" not in self.page.text("#events")

    def status_agrees(self):
        verdict = (self.cluster.overview("c") or {}).get("verdict")
        printed = self.cluster.run("status", "--config", "cluster.toml")
        return verdict and f"\n{verdict['level']}: {verdict['reason']}\n" in printed and verdict["next_step"] in printed

    def check_availability(self, load):
        """The requests of a dead node since its last report are unknown, so the two counts may differ slightly."""
        expected = 100 * load.count(answered=[True]) / load.count()
        stopped_ms = time.time() * 1000
        wait_for("the last second to be complete", lambda: self.cluster.overview("c")["time_ms"] > stopped_ms + 2000)
        availability = self.cluster.overview("c")["availability"]
        for period, selector in (("since_start", "#since-start"), ("last_5_minutes", "#last-5-minutes")):
            counted = availability[period]
            print(f"{period}: {counted}; the clients counted {expected:.2f} % of {load.count()}")
            assert load.count("c") < counted["requests"] <= load.count() + len(load.threads)
            wait_for(f"{selector} to show {expected:.2f} %",
                     lambda: abs(float(self.page.text(f"{selector} strong").rstrip(" %")) - expected) <= 1)

    def run(self):
        cluster = self.cluster
        cluster.start("abc")
        self.page.open("about:blank")
        self.page.emulate(1280, 1500)
        cluster.wait_until_healthy("c")
        with contextlib.closing(Load(cluster, self.client, "ab" + "c" * 16)) as load:
            self.step("open", lambda: self.page.command("/url", {"url": cluster.url("c")}), "healthy", "")
            wait_for("requests in the chart", lambda: self.page.run(
                "return Chart.getChart('rate').data.datasets.at(-1).data.filter(point => point.y > 0).length >= 2"))
            has_failover = shown_state(self.page)["roles"] in (["leader", "follower", "follower"], ["active", "passive", "passive"])
            self.check_tree("abc")
            self.step("kill a", lambda: cluster.kill("a"), "degraded", "a")
            self.check_tree("bc")
            assert not has_failover or any("a became unreachable" in each for each in shown_state(self.page)["outages"])
            self.step("kill b", lambda: cluster.kill("b"), "degraded" if self.serves_alone else "unavailable", "ab")
            # With so many failed requests, a figure that ignored them would be off by more than one percentage point.
            wait_for("failed requests", lambda: self.serves_alone or load.count(answered=[False]) > 0.03 * load.count())
            self.step("restart", lambda: cluster.start("ab"), "healthy", "")
            outages = shown_state(self.page)["outages"]
            assert any("no quorum: a and b unreachable" in each for each in outages) != self.serves_alone, outages
        self.check_availability(load)
        errors = self.page.command("/se/log", {"type": "browser"})
        assert not [each for each in errors if each["source"] != "network"], errors


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("pattern", choices=PATTERNS)
parser.add_argument("program", help="kv; echo_actor for actor; singleton_desk for singleton")
parser.add_argument("--within", type=float, metavar="SECONDS", help="fail if the page needs longer after a step")
parser.add_argument("--screenshots", type=pathlib.Path, metavar="DIRECTORY", help="save a picture after each step")
arguments = parser.parse_args()
table, sender = PATTERNS[arguments.pattern][:2]
with running(arguments.program, f'profile = "lan"\n[timing]\nrequest_timeout_ms = 2000\n{table}', redis=sender is redis_client) as parts:
    Scenario(arguments, *parts).run()
