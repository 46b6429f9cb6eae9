#!/usr/bin/env python3
"""Edits the files of one real node so that they withdraw rights, and follows the advice of the status.

Usage: stricter_files_test.py KV_PROGRAM [TEST...]
"""

import os
import pathlib
import re
import shlex
import socket
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster, request

PROGRAM = sys.argv.pop(1)
USERS = 'users = "users.toml"\n'


class StricterFiles(unittest.TestCase):
    """Only node a restarts with the edit. The cluster has two nodes, so each change needs the vote of node a."""

    def create(self, keys, **users):
        self.cluster = self.enterContext(Cluster(PROGRAM, keys + "[service.kv]", "ab", redis=True, http_port=True))
        self.secrets = {}
        for name, role in users.items():
            self.add_user(name, role, "--file users.toml")
        self.cluster.start("ab")
        self.cluster.wait_until_ready()
        self.cluster.wait_until("the record of the files", (self.cluster.directory / "a/cluster_id/FILES").exists)

    def command(self, line):
        login = {"UNDERSTUDY_SECRET": self.secrets["ann"]} if "ann" in self.secrets else {}
        ran = subprocess.run([self.cluster.program, *shlex.split(line)], cwd=self.cluster.directory, capture_output=True, text=True,
                             timeout=PATIENCE_S, env={**os.environ, **login, "UNDERSTUDY_CONFIG": "cluster.toml"})
        self.assertEqual(ran.returncode, 0, f"{line}: {ran.stdout}{ran.stderr}")
        return ran.stdout

    def add_user(self, name, role, options=""):
        self.secrets[name] = self.command(f"users add {name} --role {role} {options}").split()[-1]

    def edit(self, old, new):
        self.cluster.config.write_text(self.cluster.config.read_text().replace(old, new, 1))

    def restart(self):
        self.cluster.kill("a")
        self.cluster.start("a")
        self.cluster.wait_until_ready()

    def headers(self, user):
        return {"Authorization": f"Bearer {self.secrets[user]}"} if user else {}

    def may_write(self, user=None, node="a", key="k"):
        """Asks at all three ports, which must agree."""
        call = "POST", "/api/v1/services/kv/Command", {"arguments": ["SET", key, "1"]}, self.headers(user)
        statuses = [request(ports[node], *call)[0] for ports in (self.cluster.ports, self.cluster.http_ports)]
        with socket.create_connection(("127.0.0.1", self.cluster.redis_ports[node]), PATIENCE_S) as redis:
            lines = [f"AUTH {user} {self.secrets[user]}"] if user else []
            redis.sendall("".join(line + "\r\n" for line in [*lines, f"SET {key} 1"]).encode())
            with redis.makefile() as replies:
                reply = [replies.readline() for _ in range(len(lines) + 1)][-1]
        granted = {status not in (401, 403) for status in statuses} | {not reply.startswith(("-NOAUTH", "-NOPERM"))}
        self.assertEqual(len(granted), 1, (statuses, reply))
        return granted.pop()

    def advice(self):
        """Returns the commands that the status names."""
        overview = self.cluster.request("a", "GET", "/api/v1/cluster", None, self.headers("ann"))[1]
        return [command for each in overview.get("findings", []) if each["code"] == "edit_not_applied"
                for command in re.findall("`(.*?)`", each["next_step"])]

    def follow_advice(self):
        for line in self.cluster.wait_until("the finding", self.advice):
            output = self.command(line)
            if line == "users rotate ann":
                self.secrets["ann"] = output.split()[-1]
        self.cluster.wait_until("the end of the finding", lambda: not self.advice())

    def test_new_logins_hold_across_restarts_until_the_file_is_applied(self):
        self.create("")
        self.add_user("ann", "operate", "--file users.toml")
        self.edit("[service.kv]", USERS + "[service.kv]")
        for _ in range(2):
            self.restart()
            self.assertEqual([self.may_write(), self.may_write("ann"), self.may_write(node="b")], [False, True, True])
        self.assertIn("those of", self.command("settings apply --dry-run"))
        self.assertTrue(self.may_write(node="b"))
        self.follow_advice()
        self.assertEqual([self.may_write(node="b"), self.may_write("ann", "b")], [False, True])

    def test_an_edit_holds_in_an_invalid_file_and_ends_when_it_is_reverted(self):
        self.create(USERS + 'anonymous = "write"\n', ann="operate")
        before = self.cluster.config.read_text()
        self.edit('"write"', '"read"\nmisspelled = 1')
        self.restart()
        self.assertFalse(self.may_write())
        self.cluster.config.write_text(before)
        self.restart()
        self.assertTrue(self.may_write())

    def test_a_host_that_the_file_drops_is_refused(self):
        self.create(USERS + 'http_hosts = ["old.example", "kept.example"]\n', ann="operate")
        self.edit('"old.example", ', "")
        self.restart()
        for host, status in (("old.example", 403), ("kept.example", 200)):
            self.assertEqual(self.cluster.request("a", "GET", "/api/v1/status", None, {**self.headers("ann"), "Host": host})[0], status)
        self.follow_advice()

    def test_only_what_the_edit_withdraws_from_the_users_counts(self):
        self.create(USERS, ann="operate", bob="write", cat="write", dan="write")
        self.add_user("eve", "write")
        for change in ("remove bob", "set cat --role read", "set dan --role write --prefix shop:"):
            self.command(f"users {change} --file users.toml")
        self.restart()
        names = "bob", "cat", "dan", "eve"
        self.assertEqual([self.may_write(name) for name in names], [False, False, False, True])
        self.assertTrue(self.may_write("dan", key="shop:1"))
        self.follow_advice()
        self.assertEqual([self.may_write(name, "b") for name in names], [False, False, False, True])

        # The edit is applied, and no longer overrules a command.
        self.command("users set cat --role write")
        self.assertTrue(self.may_write("cat"))

    def test_an_edit_outlasts_the_users_file_until_it_is_reverted(self):
        self.create(USERS, ann="operate", bob="write")
        users = self.cluster.directory / "users.toml"
        before = users.read_text()
        self.command("users remove bob --file users.toml")
        self.restart()
        self.cluster.wait_until("the record of the edit", (self.cluster.directory / "a/cluster_id/EDITS").exists)
        users.unlink()
        for _ in range(2):
            self.restart()
            self.assertEqual([self.may_write("ann"), self.may_write("bob")], [True, False])
        self.assertEqual(self.cluster.wait_until("the finding", self.advice), ["users remove bob"])
        users.write_text(before)
        self.restart()
        self.assertTrue(self.may_write("bob"))

    def test_the_only_operator_replaces_a_stolen_secret_in_the_file(self):
        self.create(USERS, ann="operate")
        self.secrets["thief"] = self.secrets["ann"]
        self.secrets["ann"] = self.command("users rotate ann --file users.toml").split()[-1]
        self.command("users retire ann --file users.toml")
        self.restart()
        self.assertEqual(self.cluster.request("a", "GET", "/api/v1/status", None, self.headers("thief"))[0], 401)
        self.follow_advice()
        self.assertEqual(self.cluster.request("b", "GET", "/api/v1/status", None, self.headers("thief"))[0], 401)


if __name__ == "__main__":
    unittest.main()
