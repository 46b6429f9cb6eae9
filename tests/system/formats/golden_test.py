#!/usr/bin/env python3
"""Starts nodes on the data directories and on the backup that each release has left, and finishes their waiting work.

Usage: golden_test.py ARCHIVE_PROGRAM CLOCK_LIBRARY
       golden_test.py OLD_PROGRAM CLOCK_LIBRARY --written-by NEW_PROGRAM COUNTER_PROGRAM      tries a rollback instead
       golden_test.py ARCHIVE_PROGRAM --write FOLDER COUNTER_PROGRAM      adds the golden files that FOLDER lacks

COUNTER_PROGRAM is the sample `counter`. It leaves a service that the archive program does not run, and can therefore delete.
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


def expect_reply(cluster, method, location, text, login=None):
    cluster.expect(location, lambda: cluster.request("b", method, location, None, login), (200, {"text": text}))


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


def leave_unused_service(cluster, counter_program):
    """Creates the cluster with the sample `counter`, whose service then stays behind with one record."""
    archive_program, archive_config = cluster.program, cluster.config.read_text()
    first_service, first_node = archive_config.index("[service."), archive_config.index("[[node]]")
    cluster.config.write_text(archive_config[:first_service] + "[service.counter]\n" + archive_config[first_node:])
    cluster.program = pathlib.Path(counter_program).resolve()
    cluster.start("abc")
    cluster.wait_until_healthy("a")
    cluster.call("counter/counter/visitors/Add", {"amount": 1})
    for node in "abc":
        cluster.stop(node)

    cluster.program = archive_program
    cluster.config.write_text(archive_config)


def add_user(cluster, name, *options):
    """Returns the header with which the new user logs in."""
    secret = cluster.command("users", "add", name, *options).splitlines()[-1]
    return {"Authorization": f"Bearer {secret}"}


def start_metadata(cluster):
    """Deletes the unused service, and adds users. Each kind of client leaves an idempotency key and an open request.
    Returns the login of each client, and the path of its reply."""
    cluster.command("services", "delete", "counter", "--yes")
    backend = add_user(cluster, "backend", "--role", "write", "--impersonate")
    logins = {"anonymous": {},
              "ann": add_user(cluster, "ann", "--role", "operate", "--group", "managers"),
              "shop": add_user(cluster, "shop", "--role", "write", "--prefix", "shop"),
              "end-user": backend | {"Understudy-Caller": "eve", "Understudy-Groups": "customers"}}
    clients = {}
    for name, login in logins.items():
        cluster.call(f"memory/ledger/{name}-sum/Add", {"amount": 1}, f"add-{name}", login=login)
        path = f"memory/trip/{name}/Start"
        accepted = cluster.call(path, {}, status=202, login=login)
        clients[name] = {"login": login, "location": f"/api/v1/services/{path}?id={accepted['id']}"}
    return clients


def check_metadata(cluster, clients):
    """Checks the deletion and the users, and that each client's key and open request are still its own."""
    # A repeated deletion succeeds only if the cluster remembers the first one.
    cluster.command("services", "delete", "counter", "--yes")

    def status_of(name, path):
        return cluster.request("b", "GET", path, None, clients[name]["login"] | {"Prefer": "wait=0"})[0]

    check(status_of("shop", "/api/v1/services/memory/ledger/ann-sum"), 403, "a read outside the prefix of a user")
    for name, client in clients.items():
        cluster.call(f"memory/ledger/{name}-sum/Add", {"amount": 1}, f"add-{name}", login=client["login"])
        check(cluster.ledger("memory", f"{name}-sum").get("total"), 1, f"the total after the retry of {name}")
        cluster.call(f"memory/gate/{name}/Open", {})
        expect_reply(cluster, "GET", client["location"], "done", client["login"])
    check(status_of("anonymous", clients["end-user"]["location"]) in (403, 404), True, "the refusal of another caller's reply")


def finish_metadata(cluster, clients):
    """Finishes the trips without fetching their replies, because a backup has no users."""
    for name in clients:
        cluster.call(f"memory/gate/{name}/Open", {})
        cluster.expect_marks("memory", name, "booked")


class Content(typing.NamedTuple):
    """What a golden file holds beside the records."""
    start: typing.Callable  # Starts the work. Its result is stored in the file, and passed to the next two functions.
    finish: typing.Callable  # Finishes the work hours later, on the data directories and on the restored backup.
    check_restart: typing.Callable = lambda cluster, started: None  # Checks the data directories while their idempotency keys last.
    environment: dict = {}  # Of the program.
    has_unused_service: bool = False


CONTENTS = {
    "cluster.tar.xz": Content(start_work, finish_work),
    "flows.tar.xz": Content(start_flows, finish_flows),
    "exports.tar.xz": Content(start_exports, finish_exports, environment={"ARCHIVE_EXPORTS": "1"}),
    "metadata.tar.xz": Content(start_metadata, finish_metadata, check_metadata, has_unused_service=True),
}


def write(program, counter_program, target):
    content = CONTENTS[target.name]
    with Archive(program) as cluster:
        if content.has_unused_service:
            leave_unused_service(cluster, counter_program)
        cluster.start("abc", env=os.environ | content.environment | {"ARCHIVE_HOLDS_WORK": "1"})
        cluster.wait_until_healthy("a")
        write_redo_logs(cluster)
        write_records(cluster)
        facts = {"locations": content.start(cluster), "time_ms": int(time.time() * 1000)}
        cluster.command("backup", "--to", "backup")
        print(cluster.command("pending"))
        (cluster.directory / "facts.json").write_text(json.dumps(facts))
        write_redo_logs(cluster)
        cluster.stop("c")  # The other nodes leave the files of a crash.
        cluster.kill_all()
        with tarfile.open(target, "x:xz", preset=9) as files:
            for name in *"abc", "backup", "facts.json":
                files.add(cluster.directory / name, name)


def holds_work(cluster):
    return "--resume" in cluster.run("restore", "--help")  # Release 0.1.0 does not.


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
    if "a" in names and holds_work(cluster):  # The directories are copies at new addresses.
        cluster.wait_until("the hold", lambda: "has resumed" in cluster.run("restore", "--config", cluster.config.name, "--resume"))
    return facts["locations"]


def test(program, clock_library, golden):
    finish = CONTENTS[golden.name].finish
    with Archive(program) as cluster:
        started = start_from(cluster, golden, list("abc"), clock_library, age_ms=60_000)
        for service in WITH_LEADER:
            for node in "ab":
                add(cluster, service, node)  # The stored idempotency key makes this call a retry.
            cluster.expect(f"{service} after the retries", lambda: cluster.ledger(service, "sum").get("total"), 10)
        CONTENTS[golden.name].check_restart(cluster, started)
    with Archive(program) as cluster:
        locations = start_from(cluster, golden, list("abc"), clock_library)
        check_records(cluster)
        finish(cluster, locations)
        expect_rest(cluster)
        # A node that cannot read a file sets it aside, and would get the data from the others.
        check(list(cluster.directory.rglob("*.damaged")), [], "the unreadable files")
    with Archive(program) as cluster:
        locations = start_from(cluster, golden, ["backup"], clock_library)
        cluster.command("restore", "--from", "backup", *(["--resume"] if holds_work(cluster) else []))
        check_records(cluster)
        finish(cluster, locations)
        expect_rest(cluster)


if sys.argv[2] == "--write":
    for each in (pathlib.Path(sys.argv[3], name) for name in CONTENTS):
        if not each.exists():
            write(sys.argv[1], sys.argv[4], each)
elif sys.argv[3:4] == ["--written-by"]:
    with tempfile.TemporaryDirectory() as folder:
        for each in (pathlib.Path(folder, name) for name in CONTENTS):
            write(*sys.argv[4:6], each)
            test(*sys.argv[1:3], each)
else:
    archives = sorted(GOLDEN.glob("*/*.tar.xz"))
    assert archives, f"{GOLDEN} has no golden files"
    for each in archives:
        test(*sys.argv[1:], each)
