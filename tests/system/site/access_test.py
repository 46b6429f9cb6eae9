#!/usr/bin/env python3
"""Walks the table of what each kind of client may do at each port, with and without users and app::authenticate.

Usage: access_test.py ACCESS_PROGRAM [TEST...]
"""

import http.client
import json
import os
import pathlib
import subprocess
import sys
import unittest
import uuid

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster, request

PROGRAM = sys.argv.pop(1)
SITE = "/api/v1/services/site"

# The keys in "own:" are those of the user with a prefix.
ACTIONS = {
    "status": ("GET", "/api/v1/status", None, {}),
    "metrics": ("GET", "/metrics", None, {}),
    "settings": ("GET", "/api/v1/settings", None, {}),
    "list": ("GET", SITE + "/board", None, {}),
    "users": ("GET", "/api/v1/users", None, {}),
    "read": ("GET", SITE + "/board/other/Get", None, {}),
    "read_own": ("GET", SITE + "/board/own:1/Get", None, {}),
    "watch": ("GET", SITE + "/board/other", None, {"Accept": "text/event-stream"}),
    "write": ("POST", SITE + "/board/other/Reset", {}, {}),
    "write_own": ("POST", SITE + "/board/own:1/Reset", {}, {}),
    "actor": ("POST", "/api/v1/services/desk/Get", {}, {}),
    "actor_with_name": ("POST", "/api/v1/services/desk/Reset", {}, {}),
    "record": ("POST", "/api/v1/services/records/Echo", {"name": "other"}, {}),
    "record_own": ("POST", "/api/v1/services/records/Echo", {"name": "own:1"}, {}),
    "name_caller": ("GET", SITE + "/board/own:1/Get", None, {"Understudy-Caller": "somebody"}),
    "actor_for_visitor": ("POST", "/api/v1/services/desk/Reset", {}, {"Understudy-Caller": ""}),
    "pass_for_user": ("GET", SITE + "/board/own:1/Get", None, {"Understudy-Caller": "operator"}),
}
MONITOR = {"status", "metrics"}
READ = {"read", "read_own", "watch"}
READ_AT_ADMIN = MONITOR | READ | {"settings", "list"}
CALL = READ | {"write", "write_own", "actor"}
RECORDS = {"record", "record_own"}
NAMED = {"actor_with_name"}
OWN = {"read_own", "write_own", "record_own"}
NOTHING = set()

USERS = {"monitor": "monitor", "reader": "read", "writer": "write", "operator": "operate", "tenant": "write --prefix own:",
         "backend": "write --impersonate"}
# What each user may do at `admin`, and at `http`. Neither the hook nor `anonymous` changes that.
RIGHTS_OF_USERS = {
    "monitor": (MONITOR, NOTHING),
    "reader": (READ_AT_ADMIN, READ),
    "writer": (READ_AT_ADMIN | CALL | RECORDS | NAMED, CALL | RECORDS | NAMED),
    "operator": (READ_AT_ADMIN | CALL | RECORDS | NAMED | {"users"}, CALL | RECORDS | NAMED),
    "tenant": (OWN, OWN),
    "backend": (READ_AT_ADMIN | CALL | RECORDS | NAMED | {"name_caller"}, CALL | RECORDS | NAMED | {"name_caller"}),
}
OPEN_ADMIN = READ_AT_ADMIN | CALL | RECORDS | {"users"}
# By users, hook and `anonymous`: what a client without a login may do at `admin`, and at `http`.
RIGHTS_WITHOUT_LOGIN = {
    (False, False, None): (OPEN_ADMIN | {"name_caller", "pass_for_user"}, CALL | RECORDS),
    (False, False, "write"): (READ_AT_ADMIN | CALL | RECORDS, CALL | RECORDS),
    (False, True, None): (OPEN_ADMIN | {"name_caller", "pass_for_user"}, CALL),
    (False, True, "write"): (NOTHING, CALL),
    (True, False, None): (NOTHING, NOTHING),
    (True, False, "monitor"): (MONITOR, NOTHING),
    (True, False, "write"): (READ_AT_ADMIN | CALL | RECORDS, CALL | RECORDS),
    (True, True, None): (NOTHING, NOTHING),
    (True, True, "read"): (NOTHING, READ),
    (True, True, "write"): (NOTHING, CALL),
    (True, True, "operate"): (NOTHING, CALL),
}
RIGHTS_OF_END_USERS = CALL | NAMED


class Site(Cluster):
    def __init__(self, has_users=False, has_hook=True, anonymous=None):
        settings = 'users = "users.toml"\n' * has_users + (f'anonymous = "{anonymous}"\n' if anonymous else "")
        super().__init__(PROGRAM, settings + "[service.site]\n[service.records]", "a", http_port=True,
                         node_settings={"a": 'memory_max = "256MiB"'})
        self.environment = os.environ | ({"ACCESS_HOOK": "1"} if has_hook else {})
        add = "users add {} --file users.toml --role {}".format
        self.secrets = {name: self.run(*add(name, rights).split(), check=True).split()[-1] for name, rights in USERS.items() if has_users}

    def __enter__(self):
        self.start("a", env=self.environment)
        self.wait_until_ready()
        return self

    def login(self, user):
        return {"Authorization": "Bearer " + self.secrets[user]}

    def open(self, port, method, path, body, headers):
        """Returns the response, whose body has not been read."""
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        return connection.getresponse()

    def rights(self, login):
        """Returns the actions that succeed at `admin`, and at `http`."""
        def succeeds(port, method, path, body, headers):
            with self.open(port, method, path, body, headers | login) as response:
                assert response.status in (200, 401, 403, 404), (path, response.status, response.read())
                return response.status == 200

        return tuple({name for name, action in ACTIONS.items() if succeeds(ports["a"], *action)} for ports in (self.ports, self.http_ports))

    def visit(self, method, path, body=None, name=None, **headers):
        return request(self.http_ports["a"], method, SITE + path, body, headers | ({"X-Login": name} if name else {}))

    def command(self, words, user="operator"):
        """Returns the exit code and the output."""
        login = {"UNDERSTUDY_SECRET": self.secrets[user]} if self.secrets else {}
        ran = subprocess.run([self.program, *words.split(), "--config", self.config], cwd=self.directory, env=self.environment | login,
                             capture_output=True, text=True)
        return ran.returncode, ran.stdout + ran.stderr


class Table(unittest.TestCase):
    def test_each_client_has_exactly_its_rights(self):
        for (has_users, has_hook, anonymous), without_login in RIGHTS_WITHOUT_LOGIN.items():
            with self.subTest(users=has_users, hook=has_hook, anonymous=anonymous), Site(has_users, has_hook, anonymous) as site:
                self.assertEqual(site.rights({}), without_login)
                for user in site.secrets:
                    self.assertEqual(site.rights(site.login(user)), RIGHTS_OF_USERS[user], user)
                if has_hook:
                    self.assertEqual(site.rights({"X-Login": "ann"}), (without_login[0], RIGHTS_OF_END_USERS))
                    self.assertLessEqual(without_login[1], RIGHTS_OF_END_USERS)
                if has_hook and has_users:
                    self.assertEqual(site.rights({"X-Login": "operator"})[1], NOTHING)


class Allow(unittest.TestCase):
    def test_guards_the_reads_and_each_event_of_a_watch(self):
        with Site() as site:
            self.assertEqual(site.visit("GET", "/note/n")[0], 403, "the owner of an absent note is empty, like a visitor's name")
            self.assertEqual(site.visit("POST", "/note/n/Echo", {"name": "ann"}, "ann")[0], 200)
            self.assertEqual([site.visit("GET", "/note/n", name=name)[0] for name in ("ann", "eve", None)], [200, 403, 403])
            self.assertEqual(site.request("a", "GET", SITE + "/note/n")[0], 403, "admin is outside the program too")

            def watch(name):
                return site.open(site.http_ports["a"], "GET", SITE + "/note/n", None, {"Accept": "text/event-stream", "X-Login": name})

            self.assertEqual(watch("eve").status, 403)
            with watch("ann") as events:
                self.assertIn(b'data: {"name":"ann"}\n', events)
                self.assertEqual(site.visit("POST", "/note/n/Echo", {"name": "bob"}, "ann")[0], 200)
                rest = events.read()
            self.assertIn(b"event: rejected", rest)
            self.assertNotIn(b"bob", rest)


class Omissions(unittest.TestCase):
    def test_users_set_changes_only_what_it_names(self):
        with Site(has_users=True) as site:
            def rights_after(options):
                self.assertEqual(site.command("users set tenant " + options)[0], 0)
                lines = site.command("users list")[1].splitlines()
                return next(line for line in lines if line.startswith("tenant")).split()[1:]

            self.assertEqual(rights_after("--role read"), ["read", "1", "no", "-", "own:"])
            self.assertEqual(rights_after("--group staff --impersonate"), ["read", "1", "yes", "staff", "own:"])
            self.assertEqual(rights_after("--prefix a: --prefix b:"), ["read", "1", "yes", "staff", "a:", "b:"])
            for refused in ("", "--role operate", "--all-keys --prefix a:", "--impersonate --no-impersonate"):
                self.assertEqual(site.command("users set tenant " + refused)[0], 2, refused)
            self.assertEqual(rights_after("--all-keys --no-groups --no-impersonate"), ["read", "1", "no", "-", "(all", "keys)"])

    def test_a_monitor_can_run_status(self):
        with Site(has_users=True) as site:
            self.assertEqual([site.command(each, "monitor")[0] for each in ("status", "nodes list", "entities list board")], [0, 0, 1])

    def test_an_operator_must_name_everything(self):
        with Site() as site:
            for path, whole in (("entities/site/board/Reset?id=x", "&all=true"), ("pending/site/board/park?type=Reset", "&all_keys=true"),
                                ("pending/site/board/park?key=k", "&all_types=true"),
                                ("pending/site/board/unpark?type=Reset", "&all_keys=true")):
                self.assertEqual([site.request("a", "POST", "/api/v1/" + each)[0] for each in (path, path + whole)], [400, 200], path)
            for words in ("park board Reset", "park board --key k", "unpark board --all-keys", "park board Reset --all-types --all-keys"):
                self.assertEqual(site.command("pending " + words)[0], 2, words)

    def test_the_ids_of_late_replies_are_far_apart(self):
        with Site() as site:
            ids = [site.visit("POST", "/board/b/Add", {}, Prefer="wait=0")[1]["id"] for _ in range(20)]
            secrets = sorted(int(each[-16:], 16) for each in ids)
            self.assertGreater(min(high - low for low, high in zip(secrets, secrets[1:])), 1 << 24)
            self.assertGreater(secrets[-1] - secrets[0], 1 << 60)
            self.assertEqual(site.visit("GET", "/board/b/Add?id=" + ids[0], Prefer="wait=0")[0], 202)
            self.assertEqual(site.visit("GET", "/board/b/Add?id=" + ids[0][:16], Prefer="wait=0")[0], 404)

    def test_an_effect_gets_no_anonymous_role_at_admin(self):
        with Site() as site:
            for key, url, status in (("keys", site.url("a") + SITE[1:] + "/board", 401), ("probe", site.url("a") + "healthz", 200),
                                     ("call", site.page_url("a", SITE + "/board/b/Get"), 200)):
                self.assertEqual(site.visit("POST", f"/board/{key}/Echo", {"name": url})[0], 200)
                self.assertEqual(site.wait_until("the answer", lambda: site.visit("GET", "/board/" + key)[1].get("value")), status, url)


class Crashes(unittest.TestCase):
    def test_tokens_that_crash_the_hook_lock_out_no_token_that_has_passed_it(self):
        with Site() as site:
            def visit(name):
                return site.visit("GET", "/board/b/Get", name=name)[0]

            self.assertEqual(visit("ann"), 200)
            cache = site.directory / "a" / "passed-logins.cache"
            site.wait_until("the file", lambda: cache.stat().st_size > 0)
            for name in ("crash1", "crash2"):
                self.assertIsNone(visit(name))
                site.processes["a"].wait(PATIENCE_S)
                site.start("a", env=site.environment)
                site.wait_until_ready()
            self.assertEqual([visit(name) for name in ("ann", "crash1", "crash3")], [200, 500, 500])


class Keys(unittest.TestCase):
    def write(self, site, name, reply_bytes, key=None):
        return site.visit("POST", "/note/n/Add", {"amount": reply_bytes}, name, **{"Idempotency-Key": key or str(uuid.uuid4())})[0]

    def test_a_few_end_users_leave_room_for_the_others(self):
        with Site() as site:
            self.assertIn(503, (self.write(site, "ann", 100_000) for _ in range(2000)))
            self.assertEqual(self.write(site, "bob", 100_000), 200)
            for name in ("eve", "mallory", "trudy", "oscar", "chuck"):
                self.assertIn(503, (self.write(site, name, 100_000) for _ in range(2000)), name)
            self.assertEqual([self.write(site, name, 1) for name in ("bob", None) * 5], [200] * 10)

    def test_the_keys_of_visitors_keep_no_large_reply(self):
        with Site() as site:
            self.assertEqual({self.write(site, None, 120_000) for _ in range(600)}, {200})
            for reply_bytes, retried in ((100, 200), (100_000, 412)):
                key = str(uuid.uuid4())
                self.assertEqual([self.write(site, None, reply_bytes, key) for _ in range(2)], [200, retried])


unittest.main(warnings="ignore")
