#!/usr/bin/env python3
"""Tests flows and tables with three real nodes.

- Kills nodes during 200 orders, upgrades the program by one inserted step while orders wait, and checks money and stock.
- Carries a table, a fan-out and an open request through a backup, and a restore into RocksDB and more partitions.
- Ends a partner's Retry-After with `pending retry`.
- Asks a running effect to stop.
- Keeps the working directory and the signals of a node and of its effects apart.

Usage: orders_test.py ORDERS_PROGRAM FLOWS_PROGRAM
"""

import collections
import concurrent.futures
import http.server
import itertools
import os
import pathlib
import re
import signal
import sys
import threading

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster, wait_for

PRICE = 1000  # One unit needs no approval.
MANAGER = {"Understudy-Caller": "mia", "Understudy-Groups": "managers"}
turns = itertools.cycle("abc")


def check(actual, expected, what):
    if actual != expected:
        raise AssertionError(f"{what}: expected {expected!r}, got {actual!r}")


def call(cluster, path, body=None, key=None, wait_s=2):
    """Repeats a request at changing nodes until its outcome is known. Returns the status and the JSON."""
    headers = {"Prefer": f"wait={wait_s}"} | ({} if body is None else {"Idempotency-Key": key or path})
    if path.endswith(("/Decide", "/Restock")):
        headers |= MANAGER

    def attempt():
        status, reply = cluster.request(next(turns), "GET" if body is None else "POST", "/api/v1/services/" + path, body, headers)
        return status is not None and status < 500 and (status, reply)

    return wait_for(f"the outcome of {path}", attempt)


def count_of(number):
    """Half of the orders need an approval, and the bank declines one in twenty."""
    return 101 if number % 20 == 1 else 2 + number % 7 if number % 2 else 1


def total_of(number):
    return count_of(number) * PRICE


SPARE = 130  # The units that the first 150 orders leave.
STOCK = sum(map(count_of, range(150))) + SPARE


def restart(cluster, node):
    cluster.kill(node)
    cluster.start(node)
    cluster.wait_until_ready()


def test_orders(old_program, new_program):
    os.environ["UNDERSTUDY_TEST_SERVICE"] = "orders"
    with Cluster(old_program, 'profile = "lan"\n[service.orders]\nreplication = "leader-follower"\npartitions = 4') as cluster, \
            concurrent.futures.ThreadPoolExecutor(8) as pool:
        def place(number):
            order = {"sku": "tea", "count": count_of(number), "total": total_of(number)}
            return call(cluster, f"orders/order/o{number}/Place", order, wait_s=0)

        def decide(number):
            """Returns once the order has ended, or has taken the decision."""
            body = {"approve": number % 4 == 1}
            wait_for("a decision", lambda: place(number)[0] == 200 or call(cluster, f"orders/order/o{number}/Decide", body)[0] == 200)

        cluster.start("abc")
        check(call(cluster, "orders/product/tea/Restock", {"count": STOCK, "price": PRICE})[0], 200, "the status of Restock")
        for first, node in zip(range(0, 150, 50), "abc"):
            placing = [pool.submit(place, number) for number in range(first, first + 50)]
            placing[10].result()
            restart(cluster, node)
            for each in placing:
                each.result()
        wait_for("the small orders", lambda: all(place(number)[0] == 200 for number in range(0, 150, 2)))
        wait_for("the reservations", lambda: call(cluster, "orders/product/tea")[1]["stock"] == SPARE)
        wait_for("the answers", lambda: all(cluster.request(node, "GET", "/api/v1/status")[1]["outboxes"][0]["messages"] == 0 for node in "abc"))
        check({place(number)[0] for number in range(1, 150, 2)}, {202}, "the status of the orders that wait")

        cluster.program = pathlib.Path(new_program).resolve()
        for node in "abc":
            restart(cluster, node)
        list(pool.map(place, range(150, 200)))
        deciding = [pool.submit(decide, number) for number in range(1, 200, 2)]
        deciding[30].result()
        restart(cluster, "a")
        for each in deciding:
            each.result()
        outcomes = {number: wait_for("an outcome", lambda: (last := place(number))[0] == 200 and last[1])["outcome"] for number in range(200)}

        output = "".join(map(cluster.output, "abc"))
        actions = collections.defaultdict(list)  # An effect may repeat, but only under the same id.
        for _, action, number in set(re.findall(r"(orders-\S+): (charge \d+|refund|ship) for o(\d+)\n", output)):
            actions[int(number)].append(action)
        for number, outcome in outcomes.items():
            should_ship = total_of(number) < 100_000 and number % 4 != 3
            if number < 150 or outcome != "soldOut":
                check(outcome, "shipped" if should_ship else "declined", f"the outcome of o{number}")
            if total_of(number) > 100_000 and actions[number] == ["refund"]:
                continue  # A kill has interrupted an attempt, so the rejected charge may have acted.
            check(sorted(actions[number]), [f"charge {total_of(number)}", "ship"] if outcome == "shipped" else [], f"the money of o{number}")
        counts = collections.Counter(outcomes.values())
        shipped = sum(count_of(number) for number, outcome in outcomes.items() if outcome == "shipped")
        check(call(cluster, "orders/product/tea")[1]["stock"], STOCK - shipped, "the stock")
        screened = [int(number) for number in re.findall(r"entity_log.*\bo(\d+)\b.*screen", output)]
        check(bool(screened) and min(screened) >= 150, True, f"only new orders run or undo the inserted step: {sorted(screened)}")
        print(dict(counts))


def test_pending_retry(program):
    """The warehouse refuses each shipment once, and asks for a pause of centuries."""
    calls = collections.Counter()

    class Partner(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            calls[self.path] += 1
            self.send_response(503 if self.path.startswith(("/ship", "/charge?order=late")) and calls[self.path] == 1 else 200)
            self.send_header("Retry-After", "9999999999")
            self.end_headers()

        def log_message(self, *_):
            pass

    partner = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Partner)
    threading.Thread(target=partner.serve_forever, daemon=True).start()
    os.environ["ORDERS_PARTNERS_URL"] = f"http://127.0.0.1:{partner.server_port}"
    with Cluster(program, 'profile = "lan"\n[service.orders]\nreplication = "leader-follower"\npartitions = 3') as cluster:
        command = lambda words: cluster.run(*words.split(), "--config", "cluster.toml")
        place = lambda key: call(cluster, f"orders/order/{key}/Place", {"sku": "tea", "count": 1, "total": 20}, wait_s=0)
        cluster.start("abc")
        call(cluster, "orders/product/tea/Restock", {"count": STOCK, "price": 20})
        for key in "pqrs":
            place(key)
        wait_for("the failures", lambda: command("pending list partners").count("next attempt in ") == 4)
        cluster.kill_all()
        cluster.start("abc")
        wait_for("the next attempt", lambda: re.search(r"next attempt in \d+ h, at 20", command("entities inspect order p")))
        check(cluster.request("a", "POST", "/api/v1/pending/orders/order/retry")[0], 400, "the status for an entity type")
        wait_for("no match", lambda: "no such effect waits" in command("pending retry partners --key typo"))
        check(command("pending retry partners --key p"), "the next attempt of 1 effect is due now\n", "the output")
        wait_for("the shipment", lambda: place("p")[0] == 200)
        check(command("pending retry partners"), "the next attempt of 3 effects is due now\n", "the output")
        wait_for("the other shipments", lambda: all(place(key)[1].get("outcome") == "shipped" for key in "pqrs"))
        place("late")  # A charge has a deadline of two minutes.
        wait_for("the warning", lambda: "ends when it is due" in command("entities inspect order late"))
    del os.environ["ORDERS_PARTNERS_URL"]


def test_restore(program):
    os.environ["UNDERSTUDY_TEST_SERVICE"] = "flows"
    settings = 'profile = "lan"\n[service.flows]\nreplication = "leader-follower"\n'
    with Cluster(program, settings + "partitions = 2") as old, Cluster(program, settings + 'partitions = 8\nstate = "rocksdb"') as new:
        old.start("abc")
        call(old, "flows/shelf/s/Fill", {"from": 0, "count": 1200})
        status, accepted = call(old, "flows/desk/d/Ask", {}, wait_s=0)
        check(status, 202, "the status of an open request")
        call(old, "flows/shelf/s/Change", {"operations": [{"kind": "fanOut"}]})
        old.wait_until_ready()
        cursor = call(old, "flows/shelf/s/Page", {"limit": 2})[1]["cursor"]
        old.run("backup", "--config", "cluster.toml", "--freeze", "--to", "backup", check=True)
        old.kill_all()

        new.start("abc")
        new.wait_until_ready()
        new.run("restore", "--config", "cluster.toml", "--from", old.directory / "backup", "--resume", check=True)
        for node in "abc":
            restart(new, node)
        check(call(new, "flows/shelf/s/Page", {"cursor": cursor, "limit": 1})[1]["items"][0]["value"], 10, "the row after an old cursor")
        reads = [{"kind": "erase", "key": "r1"}, {"kind": "after", "key": "r0", "value": 2}, {"kind": "before", "value": 1}]
        wait_for("the fan-out", lambda: call(new, "flows/follower/r999")[0] == 200)
        check(call(new, "flows/shelf/s/Change", {"operations": reads}, "reads")[1],
              {"keys": ["r10=10", "r100=100", "...", "r999=999", "..."], "size": 1199}, "the restored table")
        for row in range(0, 1200, 37):
            check(wait_for("a follower", lambda: call(new, f"flows/follower/r{row}")[1].get("value")), 1, f"the follower r{row}")
        call(new, "flows/desk/d/Release", {"text": "restored"})
        check(call(new, f"flows/desk/d/Ask?id={accepted['id']}")[1]["text"], "restored", "the late reply")
        check(call(new, "flows/desk/d/Ask", {})[1]["text"], "restored", "the reply to a retry")

        has_printed = lambda text: lambda: text in "".join(map(new.output, "abc"))
        call(new, "flows/impatient/i/Start", {})
        wait_for("the attempt", has_printed("the attempt has started"))
        call(new, "flows/impatient/i/Stop", {})
        wait_for("the stop request", has_printed("the attempt was asked to stop"))


def test_process_state(flows):
    """An effect changes the working directory, starts a child process, and runs while the node gets SIGTERM."""
    with Cluster(flows, 'profile = "lan"\n[service.flows]', "a") as cluster:
        cluster.start("a")
        cluster.wait_until_ready()
        wait_for("the call", lambda: cluster.request("a", "POST", "/api/v1/services/flows/impatient/i/Start", {})[0] == 200)
        wait_for("the attempt", lambda: "the attempt has started" in cluster.output("a"))
        wait_for("a new view on disk", lambda: cluster.request("a", "POST", "/api/v1/nodes/pause")[1].get("behind") == [])
        cluster.processes["a"].terminate()
        signals = 1 << signal.SIGTERM - 1 | 1 << signal.SIGPIPE - 1
        masks = {int(each, 16) & signals for each in re.findall(r"Sig\w+:\s(\w+)", cluster.output("a"))}
        check((cluster.processes["a"].wait(), masks, (cluster.directory / "elsewhere/a").exists()), (0, {0}, False),
              "the exit code, the signals that a child blocks or ignores, and a second data directory")


if __name__ == "__main__":
    test_orders(*sys.argv[1:3])
    test_pending_retry(sys.argv[1])
    test_restore(sys.argv[2])
    test_process_state(sys.argv[2])
