#!/usr/bin/env python3
"""Shows a failover of three kv processes under a light load, and measures what the clients have noticed."""
import signal

signal.signal(signal.SIGINT, signal.SIG_DFL)  # Until run() handles Ctrl-C, there is nothing to clean up.

import argparse
import asyncio
import collections
import contextlib
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True  # The demo leaves no file behind.
from cluster import Cluster, DemoError, NamespacedCluster, Relay, RelayedCluster, endpoint, listen_on_free_loopback, wait_until
from load import REQUEST_TIMEOUT, WRITES_PER_SECOND, Load, redis

ROOT = pathlib.Path(__file__).resolve().parents[2]


class Story:
    """What the demos of all patterns share. Node a is the one that fails."""

    def __init__(self, cluster, load, pause):
        self.cluster, self.load, self._pause = cluster, load, pause
        self._started_at = time.monotonic()

    def say(self, text):
        print(f"{time.monotonic() - self._started_at:5.1f} s  {text}", flush=True)

    async def pause(self):
        """Lets the load run, and returns the node that has acknowledged each write meanwhile."""
        start = time.monotonic()
        await asyncio.sleep(self._pause)
        return self.load.servers_since(start)

    def fail(self):
        self.cluster.fail("a")
        self.say("node a goes silent, as in a power failure")

    async def find(self, what, nodes, matches, service="kv"):
        """Waits until the status of one of `nodes` matches, and returns that node."""
        async def probe():
            for each in nodes:
                if matches(await self.cluster.status(each, service)):
                    return each
        return await wait_until(what, probe)

    async def bring_back(self):
        records = int((await self.cluster.status("b"))["records"])
        self.cluster.start("a")
        self.say("node a starts again")
        await self.find("node a to catch up", "a", lambda status: int(status.get("records", 0)) >= records)
        await self.cluster.wait_until_ready()


async def leader_follower(story):
    leader = await story.find("a leader", "abc", lambda status: status["role"] == "leader")
    story.say(f"node {leader} is the leader")
    await story.pause()
    story.fail()
    leader = await story.find("a new leader", "bc", lambda status: status["role"] == "leader")
    story.say(f"node {leader} has won the election, and is the leader")
    missed = await story.pause()
    await story.bring_back()
    story.say(f"node a is a {(await story.cluster.status('a'))['role']}, and has caught up on {len(missed):,} writes")


async def leader_leader(story):
    async def colours():
        return [(await redis(each, ["GET colour"]))[0] for each in story.cluster.replicas().values()]

    async def agreed_colour():
        found = set(await colours())
        return len(found) == 1 and found.pop()

    story.say("every node is a leader")
    await story.pause()
    story.cluster.cut_links(True)
    story.say("all links between the nodes are cut")
    for node, colour in ("a", "red"), ("b", "blue"):
        await wait_until(f"a write at node {node}", lambda: story.load.write("colour", colour, node))
        story.say(f"node {node} acknowledges SET colour {colour}")
    await story.pause()
    story.say("GET colour returns {} at node a, {} at node b, and {} at node c".format(*(each or "nothing" for each in await colours())))
    story.cluster.cut_links(False)
    story.say("the links work again")
    story.say(f"all nodes return {await wait_until('the nodes to agree', agreed_colour)}: the last write wins, so the other counts as lost")
    await fail_without_election(story)


async def leaderless(story):
    story.say("no node is the leader; any two replicas acknowledge a write")
    await story.pause()
    await fail_without_election(story)


async def fail_without_election(story):
    story.fail()
    failed_at = time.monotonic()
    await asyncio.sleep(0.1)
    story.say(f"nodes b and c hold no election, and have already acknowledged {len(story.load.servers_since(failed_at))} more writes")
    await story.pause()
    await story.bring_back()
    story.say("node a has caught up")


async def active_active(story):
    async def tell_shares(nodes):
        served = collections.Counter(await story.pause())
        shares = ", ".join(f"{each} {100 * served[each] / max(served.total(), 1):.0f} %" for each in "abc")
        leads = ", ".join([f"{each} {(await story.cluster.status(each))['leader_partitions']}" for each in nodes])
        story.say(f"share of the requests: {shares}; partitions led: {leads}")

    await tell_shares("abc")
    story.fail()
    await tell_shares("bc")
    await story.bring_back()
    await tell_shares("abc")


async def active_passive(story):
    async def holder(nodes):
        return await story.find("a holder of the address", nodes, lambda status: status.get("role") == "active", "kv-address")

    address, = story.load.servers
    story.say(f"node {await holder('abc')} holds {address}, the only address that the clients know")
    await story.pause()
    story.fail()
    story.say(f"node a's lease has expired, and node {await holder('bc')} has taken over {address}")
    await story.pause()
    await story.bring_back()
    story.say(f"node a is a standby, and the address stays on node {await holder('abc')}")


Pattern = collections.namedtuple("Pattern", "file cluster story has_one_leader")
PATTERNS = {
    "leader-follower": Pattern("apps/demo/demo.toml", Cluster, leader_follower, True),
    "leader-leader": Pattern("apps/demo/leader-leader.toml", RelayedCluster, leader_leader, False),
    "leaderless": Pattern("apps/demo/leaderless.toml", Cluster, leaderless, False),
    "active-active": Pattern("apps/demo/active-active.toml", Cluster, active_active, False),
    "active-passive": Pattern("apps/demo/active-passive.toml", NamespacedCluster, active_passive, True),
}


async def count_lost_writes(cluster, load):
    """Waits until all replicas agree, because a write that is still on its way is not lost."""
    async def agreed():
        first, *others = [await load.lost_writes(each) for each in cluster.replicas().values()]
        return all(each == first for each in others) and [first]
    return len((await wait_until("the replicas to agree", agreed))[0])


async def show(pattern, cluster, listener, pause):
    await cluster.form()
    await cluster.wait_until_ready()
    if pattern.has_one_leader:
        await wait_until("node a to lead", lambda: cluster.command("lead", "--node", "a"))
    for each in cluster.servers().values():
        await wait_until("the first response", lambda: redis(each, ["GET colour"]))
    dashboard = cluster.nodes["b"]["admin"]
    if pattern.cluster is NamespacedCluster:
        await Relay(listener, endpoint(dashboard)).start()
        dashboard = "{}:{}".format(*listener.getsockname())
    print(f"three nodes from {pattern.file}, {WRITES_PER_SECOND} writes per second, dashboard: http://{dashboard}/", flush=True)

    load = Load(cluster.servers())
    running = asyncio.create_task(load.run())
    story = Story(cluster, load, pause)
    await pattern.story(story)
    await story.pause()
    load.stop()
    await running
    print(f"answered within {REQUEST_TIMEOUT:.0f} s: {10000 * len(load.acknowledged) // load.requests / 100:.2f} % of {load.requests:,} requests; "
          f"longest gap: {load.longest_gap():.2f} s; acknowledged writes lost: {await count_lost_writes(cluster, load)}")


async def run(pattern, text, listener, options):
    """Runs the demo in a temporary directory. A signal only cancels this task, so that it cannot interrupt the cleanup."""
    for each in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        asyncio.get_running_loop().add_signal_handler(each, asyncio.current_task().cancel)
    with tempfile.TemporaryDirectory(prefix="understudy-demo-") as directory, \
         contextlib.closing(pattern.cluster(options.kv.resolve(), text, pathlib.Path(directory))) as cluster:
        try:
            await show(pattern, cluster, listener, options.pause)
        except (DemoError, OSError) as error:
            raise DemoError(f"{error}{cluster.recent_output()}") from None


def restart_in_namespace(listener):
    """Replaces this process by one in a new network namespace. `listener` stays on the machine's loopback, for the dashboard."""
    unshare = ["unshare", "--net"] + (["--map-root-user"] if os.geteuid() != 0 else [])
    if subprocess.run(unshare + ["true"], capture_output=True).returncode != 0:
        raise DemoError("active-passive needs network namespaces, which this user may not create; "
                        "use sudo, or give the container the capability SYS_ADMIN")
    listener.set_inheritable(True)
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    os.execvp("unshare", unshare + [sys.executable, *sys.argv, f"--listener={listener.fileno()}"])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pattern", choices=PATTERNS)
    parser.add_argument("--kv", type=pathlib.Path, default=ROOT / "build/bin/kv", help="the program kv")
    parser.add_argument("--pause", type=float, default=6, help="the seconds between two steps")
    parser.add_argument("--listener", type=int, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.kv.is_file():
        raise DemoError(f"{options.kv} does not exist; run make kv")
    pattern = PATTERNS[options.pattern]
    text = (ROOT / pattern.file).read_text()
    if options.listener is not None:
        listener = socket.socket(fileno=options.listener)
    else:
        listener = listen_on_free_loopback(8100, [int(port) for port in re.findall(r'127\.0\.0\.1:(\d+)', text)])
        if pattern.cluster is NamespacedCluster:
            restart_in_namespace(listener)
    asyncio.run(run(pattern, text.replace("127.0.0.1", listener.getsockname()[0]), listener, options))


if __name__ == "__main__":
    try:
        main()
    except DemoError as failure:
        sys.exit(f"demo: {failure}")
    except (asyncio.CancelledError, KeyboardInterrupt):
        sys.exit(130)
