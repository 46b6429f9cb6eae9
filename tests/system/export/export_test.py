#!/usr/bin/env python3
"""Exports orders to a real PostgreSQL, while nodes are killed and the database restarts. The table must end equal to the entities.

The export must also survive a database that falls silent, and a row that the database refuses for good.

A trigger logs each accepted write, which shows that no row has ever gone back or skipped a change.

Usage: export_test.py EXPORT_PROGRAM
"""

import concurrent.futures
import contextlib
import glob
import itertools
import os
import pathlib
import pwd
import signal
import subprocess
import sys
import tempfile
import threading

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster, free_port, wait_for

ORDERS = [f"o-{number}" for number in range(8)]
SCHEMA = """
CREATE TABLE orders (key text PRIMARY KEY, status text, version bigint);
CREATE TABLE writes (position serial, key text, status text);
CREATE FUNCTION log_write() RETURNS trigger LANGUAGE plpgsql AS
  'BEGIN INSERT INTO writes (key, status) VALUES (NEW.key, NEW.status); RETURN NEW; END';
CREATE TRIGGER log_write AFTER INSERT OR UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION log_write();
ALTER TABLE orders ADD CHECK (status <> 'forbidden');
CREATE FUNCTION check_write() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF NEW.status = 'late' THEN RAISE EXCEPTION 'refused at the commit'; END IF;
  IF NEW.status = 'stuck' AND nextval('stuck_attempts') = 1 THEN PERFORM pg_sleep(600); END IF;
  RETURN NEW;
END $$;
CREATE SEQUENCE stuck_attempts;
CREATE CONSTRAINT TRIGGER check_write AFTER INSERT OR UPDATE ON orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION check_write();
"""


class Database:
    """A PostgreSQL server on loopback, with its files in `directory`."""

    def __init__(self, directory):
        self.programs = pathlib.Path(max(glob.glob("/usr/lib/postgresql/*/bin")))
        self.data = pathlib.Path(directory)
        self.user = pwd.getpwnam("nobody").pw_uid if os.geteuid() == 0 else None  # The server refuses to run as root.
        if self.user is not None:
            os.chown(self.data, self.user, -1)
        os.environ.update(PGHOST="127.0.0.1", PGPORT=str(free_port()), PGUSER="test", PGDATABASE="postgres")
        self._run("initdb", "--username=test", "--auth=trust", "--no-sync")

    def _run(self, program, *arguments):
        subprocess.run([self.programs / program, "-D", self.data, *arguments], user=self.user, cwd="/", check=True,
                       stdout=subprocess.DEVNULL)

    def start(self):
        self._run("pg_ctl", "start", "--log", self.data / "log", "-o", "-c unix_socket_directories= -c listen_addresses=127.0.0.1")

    def crash(self):
        if (self.data / "postmaster.pid").exists():
            self._run("pg_ctl", "stop", "--mode=immediate")

    def query(self, sql):
        output = subprocess.check_output([self.programs / "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-c", sql], text=True)
        return [line.split("|") for line in output.splitlines()]


def main(program):
    with tempfile.TemporaryDirectory(prefix="understudy-postgres-") as directory:
        database = Database(directory)
        try:
            database.start()
            database.query(SCHEMA)
            with Cluster(program, "[service.shop]\npartitions = 2") as cluster:
                export_under_faults(cluster, database)
                replay_parked_sends(cluster, database)
                outlast_silence(cluster, database)
                set_refused_rows_aside(cluster, database)
        finally:
            database.crash()


def export_under_faults(cluster, database):
    cluster.start("abc")
    cluster.wait_until_ready()
    nodes, is_done, counts = itertools.cycle("abc"), threading.Event(), dict.fromkeys(ORDERS, 0)

    def request(method, path, *arguments):
        def attempt():
            status, reply = cluster.request(next(nodes), method, f"/api/v1/services/shop/order/{path}", *arguments)
            return status == 200 and [reply]

        return wait_for(path, attempt)[0]

    def change(order):
        while not is_done.wait(0.2):
            status = str(counts[order] + 1)
            request("POST", f"{order}/SetStatus", {"status": status}, {"Idempotency-Key": f"{order}-{status}"})
            counts[order] += 1

    def await_changes():
        wanted = min(counts.values()) + 3
        wait_for("further changes", lambda: min(counts.values()) >= wanted)

    with concurrent.futures.ThreadPoolExecutor(len(ORDERS)) as pool:
        clients = [pool.submit(change, order) for order in ORDERS]
        try:
            for node in "abc":
                await_changes()
                database.crash()  # The changes now queue up behind a send that fails.
                await_changes()
                cluster.kill(node)
                await_changes()
                database.start()
                cluster.start(node)
                cluster.wait_until_ready()
        finally:
            is_done.set()
        for client in clients:
            client.result()

    entities = {order: request("GET", order)["status"] for order in ORDERS}
    wait_for("the table to equal the entities", lambda: dict(database.query("SELECT key, status FROM orders")) == entities)
    for order in ORDERS:
        written = [int(status) for status, in database.query(f"SELECT status FROM writes WHERE key = '{order}' ORDER BY position")]
        assert written == list(range(1, counts[order] + 1)), (order, written)
    print(f"{sum(counts.values())} changes were exported in order")


def replay_parked_sends(cluster, database):
    """The ids of dead letters are hashes, and the table would ignore each send that a newer one has overtaken."""
    statuses = [str(number) for number in range(10)]
    cluster.run("pending", "park", "order-table", "--all-types", "--key", "parked", "--config", cluster.config, check=True)
    for status in statuses:
        assert cluster.request("a", "POST", "/api/v1/services/shop/order/parked/SetStatus", {"status": status})[0] == 200
    wait_for("the dead letters", lambda: cluster.request("a", "GET", "/api/v1/dead-letters/shop")[1]["total"] == len(statuses))
    cluster.run("pending", "unpark", "order-table", "--all-types", "--key", "parked", "--config", cluster.config, check=True)
    cluster.run("dead-letters", "replay", "--all", "--config", cluster.config, check=True)
    written = lambda: [status for status, in database.query("SELECT status FROM writes WHERE key = 'parked' ORDER BY position")]
    wait_for("the last change", lambda: statuses[-1] in written())
    assert written() == statuses, written()


def set_status(cluster, order, status):
    assert cluster.request("a", "POST", f"/api/v1/services/shop/order/{order}/SetStatus", {"status": status})[0] == 200


def outlast_silence(cluster, database):
    """Freezes the server process of one statement. Its kernel still answers keepalive probes, and its own timeout cannot run."""
    set_status(cluster, "silent", "stuck")
    sleeper = int(wait_for("the statement", lambda: database.query("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))[0][0])
    os.kill(sleeper, signal.SIGSTOP)
    try:
        waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
        (first,), = wait_for("the next attempt, which waits for the lock of the row", lambda: database.query(waiting))
        wait_for("the server to give up that attempt", lambda: [first] not in database.query(waiting))
    finally:
        os.kill(sleeper, signal.SIGCONT)
    with contextlib.suppress(ProcessLookupError):
        os.kill(sleeper, signal.SIGTERM)
    wait_for("the row", lambda: database.query("SELECT status FROM orders WHERE key = 'silent'") == [["stuck"]])


def set_refused_rows_aside(cluster, database):
    refused = ["forbidden", "late", "cut\0short"]
    for status in [*refused, "fine"]:
        set_status(cluster, "refused", status)
    written = wait_for("the last change", lambda: database.query("SELECT status FROM writes WHERE key = 'refused'"))
    assert written == [["fine"]], written
    wait_for("the dead letters", lambda: cluster.request("a", "GET", "/api/v1/dead-letters/shop")[1]["total"] == len(refused))


if __name__ == "__main__":
    main(sys.argv[1])
