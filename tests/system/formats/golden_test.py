#!/usr/bin/env python3
"""Starts nodes on the data directories and on the backup that each release has left, and finishes their waiting work.

Usage: golden_test.py ARCHIVE_PROGRAM CLOCK_LIBRARY
       golden_test.py OLD_PROGRAM CLOCK_LIBRARY --written-by NEW_PROGRAM      tries a rollback instead
       golden_test.py ARCHIVE_PROGRAM --write FOLDER      adds the golden files that FOLDER lacks
"""

import concurrent.futures
import json
import os
import pathlib
import struct
import sys
import tarfile
import tempfile
import time
import typing

sys.dont_write_bytecode = True
from archive import SERVICES, WITH_LEADER, Archive, check

GOLDEN = pathlib.Path(__file__).resolve().parents[2] / "data/formats"
HOUR_MS = 3_600_000
RECEIVERS = 24  # Of a fan-out.
FILLERS = 40  # Records of FILLER_BYTES, which make each partition take a snapshot.
FILLER_BYTES = 30_000


def kv(cluster, *words):
    return cluster.call("kv/Command", {"arguments": words})


def add(cluster, service, node):
    cluster.call(f"{service}/ledger/sum/Add", {"name": node, "amount": 5}, f"add-{node}", node=node)


def write_records(cluster):
    """Leaves some records in the snapshots, and others only in the logs."""
    for service in SERVICES:
        add(cluster, service, "a")
        for i in range(FILLERS):
            cluster.call(f"{service}/ledger/filler{i}/Add", {"name": "x" * FILLER_BYTES, "amount": i})
        add(cluster, service, "b")
    for key, hours in ("expired", 1), ("kept", 3):
        kv(cluster, "SET", key, "value", "PX", str(hours * HOUR_MS))


def write_redo_logs(cluster):
    """A node uses its redo log only for concurrent writes to several logs."""
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        def write_round():
            list(pool.map(lambda service: cluster.call(f"{service}/ledger/noise/Add", {}), SERVICES * 16))
            return all(any((cluster.directory / node).glob("_redo/*")) for node in "abc")
        cluster.wait_until("the redo logs", write_round)
        write_round()


def check_records(cluster):
    for service in SERVICES:
        add(cluster, service, "c")
        for node in "abc":
            merged = cluster.expect(f"{service} at {node}", lambda: cluster.ledger(service, "sum", node), 15, lambda got: got.get("total"))
            check([each["name"] for each in merged["entries"]], list("abc"), f"the entries of {service}")
        for i in range(FILLERS):
            cluster.expect(f"{service}/filler{i}", lambda: cluster.ledger(service, f"filler{i}"), (i, FILLER_BYTES),
                           lambda got: (got.get("total"), len(got.get("newest", ""))))
    check(kv(cluster, "GET", "kept"), {"bulk": "value"}, "the key that has not expired")
    check(kv(cluster, "EXISTS", "expired"), {"integer": 0}, "the key that has expired")


def dead_letters(cluster, service):
    return (cluster.request("a", "GET", f"/api/v1/dead-letters/{service}")[1] or {}).get("total")


def start_work(cluster):
    """Returns the paths under which clients await their replies."""
    locations = {}
    for service in SERVICES:
        cluster.call(f"{service}/ledger/job/Start", {"delayMs": HOUR_MS})
        cluster.expect("a dead letter", lambda: dead_letters(cluster, service), 1)
    for service in WITH_LEADER:
        for key in "finished", "waiting", "cancelled":
            path = f"{service}/trip/{key}/Start"
            locations[f"{service}/{key}"] = f"/api/v1/services/{path}?id=" + cluster.call(path, {}, status=202)["id"]
        cluster.call(f"{service}/gate/finished/Open", {})
        expect_reply(cluster, "GET", locations[f"{service}/finished"], "done")
        cluster.call(f"{service}/gate/{service}/Announce", {"receivers": RECEIVERS})
    check(cluster.request("a", "POST", "/api/v1/pending/memory/ledger/park?type=Mark&key=parked")[0], 200, "parking")
    broadcast = "/api/v1/entities/rocksdb/ledger/Mark?id=news&prefix=filler1&rate=1"
    check(cluster.request("a", "POST", broadcast, {"text": "news"})[0], 200, "the broadcast")
    return locations


def expect_reply(cluster, method, location, text):
    cluster.expect(location, lambda: cluster.request("b", method, location), (200, {"text": text}))


def finish_work(cluster, locations):
    for service in SERVICES:
        cluster.expect("a dead letter", lambda: dead_letters(cluster, service), 1)
    cluster.command("dead-letters", "replay", "--all")
    for service in SERVICES:
        cluster.expect_work_done(service, "job")
    for service in WITH_LEADER:
        cluster.call(f"{service}/gate/waiting/Open", {})
        for key in "finished", "waiting":
            expect_reply(cluster, "GET", locations[f"{service}/{key}"], "done")
            cluster.expect_marks(service, key, "booked")
        expect_reply(cluster, "DELETE", locations[f"{service}/cancelled"], "failed")
        cluster.expect_marks(service, "cancelled", "booked", "refunded")
        for i in range(RECEIVERS):
            cluster.expect_marks("leaderless", f"{service}{i}", "held")
    for i in 1, *range(10, 20):
        cluster.expect_marks("rocksdb", f"filler{i}", "news")
    check(cluster.request("a", "POST", "/api/v1/pending/memory/ledger/unpark?type=Mark&key=parked"), (200, {"existed": True}), "unparking")


def expect_rest(cluster):
    cluster.expect("the end of all work", cluster.pending, set())
    cluster.wait_until_healthy("a")


def start_flows(cluster):
    """Stops a tour at each kind of work between a parent and its child. Returns the paths of the replies."""
    locations = {}
    for service in WITH_LEADER:
        def inspect(query):
            return json.dumps(cluster.request("a", "GET", f"/api/v1/entities/{service}/{query}")[1])

        for key in "answered", "cancelling", "undoing", "announced", service:
            path = f"{service}/tour/{key}/Announce"
            accepted = cluster.call(path, {"receivers": RECEIVERS if key == service else 1}, status=202)
            locations[f"{service}/{key}"] = f"/api/v1/services/{path}?id={accepted['id']}"
            cluster.wait_until(f"{key} at the gate", lambda: "Enter" in inspect(f"gate?key={key}"))
        for entity, key in ("tour", "answered"), ("trip", "cancelling"):
            cluster.call(f"{service}/{entity}/{key}/Hold", {})
        for key in "answered", "announced":
            cluster.call(f"{service}/gate/{key}/Open", {})
        for key in "cancelling", "undoing":
            cluster.request("a", "DELETE", locations[f"{service}/{key}"], None, {"Prefer": "wait=1"})
        cluster.expect("the failed undo", lambda: dead_letters(cluster, service), 1)
        wanted = {(service, kind) for kind in ("answer", "cancellation", "fan-out")}
        cluster.expect("the kinds of work that are missing", lambda: wanted - cluster.pending(), set())
        # This fan-out comes last, because it congests the channels.
        cluster.call(f"{service}/gate/{service}/Open", {})
        cluster.wait_until("the long fan-out", lambda: service in inspect("tour?step=announce"))
    return locations


def finish_flows(cluster, locations):
    for service in WITH_LEADER:
        cluster.expect("the failed undo", lambda: dead_letters(cluster, service), 1)
    cluster.command("dead-letters", "replay", "--all")
    for service in WITH_LEADER:
        for key in "answered", "announced", service:
            expect_reply(cluster, "GET", locations[f"{service}/{key}"], "done")
            cluster.expect_marks(service, key, "packed", "booked")
        for key in "cancelling", "undoing":
            expect_reply(cluster, "GET", locations[f"{service}/{key}"], "failed")
            cluster.expect_marks(service, key, "packed", "booked", "refunded", "unpacked")
        for i in range(RECEIVERS):
            cluster.expect_marks("leaderless", f"{service}{i}", "held")


def start_exports(cluster):
    """Leaves an export that has ended, one that fails, and one that waits for its turn."""
    for service in WITH_LEADER:
        for amount in 0, 1, 0:
            cluster.call(f"{service}/exporter/export/Add", {"amount": amount})
        cluster.expect_marks(service, "export", "exported")
    return {}


def finish_exports(cluster, _):
    for service in WITH_LEADER:
        cluster.call(f"{service}/exporter/export/Add", {})
        cluster.expect_marks(service, "export", *["exported"] * 4)


class Content(typing.NamedTuple):
    """The functions that start the work of a golden file and that finish it, and the program's environment."""
    start: typing.Callable
    finish: typing.Callable
    environment: dict = {}


# The files that the base of `make check-upgrade` can read, and then all files.
BASE_CONTENTS = {"cluster.tar.xz": Content(start_work, finish_work), "flows.tar.xz": Content(start_flows, finish_flows)}
CONTENTS = BASE_CONTENTS | {"exports.tar.xz": Content(start_exports, finish_exports, {"ARCHIVE_EXPORTS": "1"})}


def write(program, target):
    start, _, environment = CONTENTS[target.name]
    with Archive(program) as cluster:
        cluster.start("abc", env=os.environ | environment | {"ARCHIVE_HOLDS_WORK": "1"})
        cluster.wait_until_healthy("a")
        write_redo_logs(cluster)
        write_records(cluster)
        facts = {"locations": start(cluster), "time_ms": int(time.time() * 1000)}
        cluster.command("backup", "--to", "backup")
        print(cluster.command("pending"))
        (cluster.directory / "facts.json").write_text(json.dumps(facts))
        write_redo_logs(cluster)
        cluster.stop("c")  # The other nodes leave the files of a crash.
        cluster.kill_all()
        with tarfile.open(target, "x:xz", preset=9) as files:
            for name in *"abc", "backup", "facts.json":
                files.add(cluster.directory / name, name)


def start_from(cluster, golden, names, clock_library, age_ms=2 * HOUR_MS):
    """Starts the nodes `age_ms` after `golden` was written. By default, the timers are due, and the late replies have not expired."""
    with tarfile.open(golden) as files:
        files.extractall(cluster.directory, [each for each in files if each.name.split("/")[0] in names])
        facts = json.load(files.extractfile("facts.json"))
    (cluster.directory / "clock").write_bytes(struct.pack("q", facts["time_ms"] + age_ms - int(time.time() * 1000)))
    wrong_clock = {"LD_PRELOAD": os.path.abspath(clock_library), "UNDERSTUDY_WRONG_CLOCK": "clock",
                   "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
    cluster.start("abc", env=os.environ | CONTENTS[golden.name].environment | wrong_clock)
    cluster.wait_until_ready()
    return facts["locations"]


def test(program, clock_library, golden):
    finish = CONTENTS[golden.name].finish
    with Archive(program) as cluster:
        start_from(cluster, golden, list("abc"), clock_library, age_ms=60_000)
        for service in WITH_LEADER:
            for node in "ab":
                add(cluster, service, node)  # The stored idempotency key makes this call a retry.
            cluster.expect(f"{service} after the retries", lambda: cluster.ledger(service, "sum").get("total"), 10)
    with Archive(program) as cluster:
        locations = start_from(cluster, golden, list("abc"), clock_library)
        check_records(cluster)
        finish(cluster, locations)
        expect_rest(cluster)
        # A node that cannot read a file sets it aside, and would get the data from the others.
        check(list(cluster.directory.rglob("*.damaged")), [], "the unreadable files")
    with Archive(program) as cluster:
        locations = start_from(cluster, golden, ["backup"], clock_library)
        cluster.command("restore", "--from", "backup")
        check_records(cluster)
        finish(cluster, locations)
        expect_rest(cluster)


if sys.argv[2] == "--write":
    for each in (pathlib.Path(sys.argv[3], name) for name in CONTENTS):
        if not each.exists():
            write(sys.argv[1], each)
elif sys.argv[3:4] == ["--written-by"]:
    with tempfile.TemporaryDirectory() as folder:
        for each in (pathlib.Path(folder, name) for name in BASE_CONTENTS):
            write(sys.argv[4], each)
            test(*sys.argv[1:3], each)
else:
    archives = sorted(GOLDEN.glob("*/*.tar.xz"))
    assert archives, f"{GOLDEN} has no golden files"
    for each in archives:
        test(*sys.argv[1:], each)
