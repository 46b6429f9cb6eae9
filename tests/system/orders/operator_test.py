#!/usr/bin/env python3
"""Finds and repairs stuck and runaway work on three real nodes, with only the commands `entities`, `pending` and `status`.

Usage: operator_test.py FLOWS_PROGRAM
"""

import json
import os
import re
import subprocess
import sys
import urllib.parse
import urllib.request

sys.dont_write_bytecode = True
from orders_test import Cluster, call, check, restart, wait_for

SETTINGS = 'profile = "lan"\n[service.flows]\nreplication = "leader-follower"\npartitions = 3\n'


def start_command(cluster, *words):
    return subprocess.Popen([cluster.program, *words, "--config", "cluster.toml"], cwd=cluster.directory, text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def command(cluster, *words):
    return start_command(cluster, *words).communicate()[0]


def shows(cluster, words, *texts):
    """Repeats a command until its output has all `texts`."""
    outputs = [""]

    def has_texts():
        outputs[0] = command(cluster, *words.split())
        return all(text in outputs[0] for text in texts)

    try:
        wait_for(f"`{words}` to show {texts}", has_texts, interval_s=0.2)
    except TimeoutError:
        print(outputs[0])
        raise


def test_listing_and_broadcast(cluster):
    call(cluster, "flows/shelf/s/Fill", {"count": 1500})
    call(cluster, "flows/shelf/s/Change", {"operations": [{"kind": "fanOut"}]})
    keys = sorted(f"r{number}" for number in range(1500))
    wait_for("all keys, once each", lambda: sorted(command(cluster, "entities", "list", "follower").split()) == keys)
    check(len(command(cluster, "entities", "list", "follower", "--prefix", "r149").split()), 11, "the keys with a prefix")
    shows(cluster, "entities inspect shelf s", "table items: 1500 rows", 'r0: {"value":0')
    shows(cluster, "entities list nothing", "there is no entity type or effect nothing")

    # A follower adds 1 for the expected Item, and 1000 for a repeated one.
    sending = start_command(cluster, "entities", "send", "follower", "Item", '{"value":1}', "--all", "--rate", "400", "--id", "one")
    shows(cluster, "pending", "broadcast one: Item to follower")
    for node in "ab":
        restart(cluster, node)
    check("delivered to 1500 entities" in (output := sending.communicate()[0]), True, output)
    check({call(cluster, f"flows/follower/{key}")[1]["value"] for key in keys[::3]}, {2}, "the values after the broadcast")
    shows(cluster, "entities send follower Reset --all --id one", "has another message")
    shows(cluster, "entities send follower Reset", "exactly one of")


def test_failing_effect(cluster):
    call(cluster, "flows/starter/stuck/Start", {"name": "first"})
    shows(cluster, "entities list starter --stuck 1s", "stuck")
    shows(cluster, "entities inspect starter stuck", "outside", "named first", "failed attempt", "; last error: attempt ")
    shows(cluster, "status", "starter[stuck]")
    shows(cluster, "pending park outside Work --key stuck", "parked until")
    shows(cluster, "entities inspect starter stuck", "first abandoned: an operator has parked this work", "pending work: 0")
    shows(cluster, "status", "pending unpark outside Work --key stuck")
    shows(cluster, "pending unpark outside Work --key stuck", "unparked")
    shows(cluster, "pending unpark outside Work --key stuck", "there is no such rule")


def test_longest_keys(cluster):
    keys = ["é" * 511 + end for end in ("aa", "bb")]
    for key in keys:
        call(cluster, f"flows/starter/{urllib.parse.quote(key)}/Start", {"name": "n" * 1024}, "long")
        shows(cluster, f"entities inspect starter {key}", "pending work: 1")
    page = {"cursor": ""}
    while "cursor" in page:
        path = "/api/v1/pending/flows/outside?limit=1" + (page["cursor"] and "&cursor=" + page["cursor"])
        status, page = wait_for("a page", lambda: (reply := cluster.request("a", "GET", path))[0] in range(500) and reply)
        check(status, 200, "the status of the next page")
    for key in keys:
        shows(cluster, f"pending park outside Work --key {key}", "parked until")
        shows(cluster, f"entities inspect starter {key}", "pending work: 0")
        shows(cluster, f"pending unpark outside Work --key {key}", "unparked")


def test_runaway_chain(cluster):
    call(cluster, "flows/breeder/b/Item", {"value": 2}, "runaway")
    backlog = lambda: sum(each["count"] for each in json.loads(command(cluster, "pending", "--json"))["types"])
    wait_for("a backlog", lambda: backlog() > 5000)
    shows(cluster, "status", "breeder", "Item")
    shows(cluster, "pending park breeder Item --all-keys --discard", "parked until")
    wait_for("the backlog to disappear", lambda: backlog() == 0)
    shows(cluster, "pending unpark breeder Item --all-keys", "unparked")


def test_large_event(cluster):
    """Each zero byte takes six bytes of JSON."""
    call(cluster, "flows/shelf/large/Change", {"operations": [{"kind": "append", "bytes": 500_000}] * 4}, "large rows")
    watch = urllib.request.Request(cluster.url("a") + "api/v1/services/flows/shelf/large/Page?request=%7B%22limit%22:4%7D",
                                   headers={"Accept": "text/event-stream"})
    with urllib.request.urlopen(watch, timeout=60) as events:
        rows = 0
        while rows < 4:
            reply = json.loads(next(line for line in events if line.startswith(b"data:"))[5:])
            rows += len(reply.get("items", []))
    check(rows, 4, "the rows of a page with 12 MB of JSON")


def release(cluster, variable):
    """Restarts all nodes with the version that `variable` selects, which needs the operator's override."""
    cluster.kill_all()
    os.environ[variable] = "1"
    cluster.start("a")
    check(cluster.processes["a"].wait(60), 2, "the exit code of a refused release")
    check("of service flows is missing" in cluster.output("a"), True, "the reason for the refusal")
    cluster.start("abc", *re.findall(r"--accept-schema-change \w{8}", cluster.output("a"))[-1].split())


def test_removed_type(cluster):
    call(cluster, "flows/breeder/b/Item", {"value": 1}, "endless")
    release(cluster, "UNDERSTUDY_TEST_NO_BREEDER")
    shows(cluster, "status", "no reporting node has a handler for the pending work breeder @0x")
    call(cluster, "flows/shelf/s/Change", {"operations": [{"kind": "fanOut", "value": 2}]}, "behind the unknown message")
    shows(cluster, "pending park breeder --all-types --all-keys", "parked until")
    shows(cluster, "pending", "no work is pending")
    shows(cluster, "dead-letters", "breeder[0]")
    wait_for("the other messages", lambda: call(cluster, "flows/follower/r999")[1]["value"] == 3)


def test_renamed_type(cluster):
    """The entities are only in the log, and the one of the type `drawer` was erased there."""
    for path in ("drawer/erased/Item", "drawer/erased/Reset", "box/kept/Item"):
        call(cluster, "flows/" + path, {})
    release(cluster, "UNDERSTUDY_TEST_RENAMES")
    shows(cluster, "status", "stores entities of the type box,")
    wait_for("no warning of the erased entity", lambda: "of the type drawer" not in command(cluster, "status"))


def test_no_quorum(cluster):
    for node in "bc":
        cluster.kill(node)
    wait_for("the error of a read", lambda: "no partition has replied" in str(cluster.request("a", "GET", "/api/v1/pending")[1]))
    attempts = lambda: cluster.output("a").count("action=GET /api/v1/pending/flows/shelf")
    shows(cluster, "pending list shelf")
    check(wait_for("the audit line", attempts), 1, "the number of attempts that take a whole timeout")


if __name__ == "__main__":
    with Cluster(sys.argv[1], SETTINGS) as running:
        running.start("abc")
        for test in (test_listing_and_broadcast, test_failing_effect, test_longest_keys, test_renamed_type, test_runaway_chain,
                     test_large_event, test_removed_type, test_no_quorum):
            test(running)
