#!/usr/bin/env python3
"""Plants a secret in the environment of the chat's nodes, and looks for it in all that they and the commands give away.

Usage: secrets_test.py CHAT_PROGRAM CONFIGURED_PROGRAM [TEST...]
"""

import base64
import hmac
import http.client
import http.server
import json
import os
import pathlib
import re
import sys
import threading
import unittest
from unittest import mock

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster
from harness import SecureCluster, actions_of

CHAT, CONFIGURED = sys.argv.pop(1), sys.argv.pop(1)
SECRET = "planted-0123456789-abcdefghijklmnopqrstuvwxyz"
PLANTED = ("env", f"CHAT_KEY={SECRET}")
LOGIN = '[service.chat]\n[login]\nkey = "${CHAT_KEY}"\n'

# route_test.cpp compares this page with the table of routes.
ROUTES = re.findall(r"^\| `(GET|POST|DELETE) (/\S*)`",
                    (pathlib.Path(__file__).resolve().parents[3] / "docs/reference/commands.md").read_text(), re.M)
NAMES = dict(service="chat", entity="room", key="lobby", request="Who", type="Who", message="Say", id="0-1", receiver="room",
             name="nobody")
# The arguments of the commands that need some. They reach each command's action, but leave the cluster in service.
ARGUMENTS = {
    "run": ["--node a"], "status": ["", "--json --partitions"], "certs node": ["a --dir other"], "certs init": ["--dir other"],
    "certs user": ["ann --dir other"], "settings apply": ["", "--dry-run"], "services delete": ["nobody --yes"],
    "users add": ["eve --role read"], "users set": ["eve --role write"], "users remove": ["nobody"], "users rotate": ["eve"],
    "users retire": ["eve"], "losses": ["--data a"], "nodes list": ["", "--json"], "nodes drain": ["nobody"],
    "nodes undrain": ["a"], "nodes remove": ["nobody"], "nodes revoke": ["nobody"], "nodes token": ["--list"],
    "recover": ["--lost nobody"], "dead-letters list": ["", "--json"], "dead-letters replay": ["--all"],
    "dead-letters discard": ["--all"], "entities list": ["room", "room --json"], "entities inspect": ["room lobby"],
    "entities fail": ["room lobby --reason test"], "entities send": ["room Say --key lobby"], "entities cancel": ["none"],
    "pending list": ["", "--json"], "pending park": ["room --key other"], "pending unpark": ["room --key other"],
    "pending retry": ["room"], "backup": ["--to chat.backup"], "restore": ["--from chat.backup --verify-only"],
    "lead": ["--node a"], "call": ["room lobby Who"],
}


def token_of(name):
    """Returns what the site's identity provider would sign with the planted key."""
    parts = [base64.urlsafe_b64encode(json.dumps(each).encode()).rstrip(b"=") for each in ({"alg": "HS256"}, {"sub": name, "exp": 2**32})]
    signature = hmac.digest(SECRET.encode(), b".".join(parts), "sha256")
    return b".".join([*parts, base64.urlsafe_b64encode(signature).rstrip(b"=")]).decode()


class Collector(http.server.BaseHTTPRequestHandler):
    """Receives the spans."""

    def do_POST(self):
        self.server.bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def files_with_secret(directory):
    found = []
    for path in directory.rglob("*"):
        try:
            if path.is_file() and SECRET.encode() in path.read_bytes():
                found.append(str(path.relative_to(directory)))
        except FileNotFoundError:  # A running node renames its temporary files.
            pass
    return found


class Walk:
    """A chat whose key is `key`, and all that its clients have seen."""

    def __init__(self, test, key):
        self.collector = test.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Collector))
        self.collector.bodies = []
        threading.Thread(target=self.collector.serve_forever, daemon=True).start()
        test.addCleanup(self.collector.shutdown)

        # The commands get the secret too, as on the machine of a node.
        test.enterContext(mock.patch.dict(os.environ, CHAT_KEY=SECRET))
        tracing = f'[tracing]\nendpoint = "http://127.0.0.1:{self.collector.server_port}/v1/traces"\n'
        self.cluster = test.enterContext(SecureCluster(
            CHAT, f'anonymous = "write"\n{tracing}{LOGIN.replace("${CHAT_KEY}", key)}', "a", joiners="b", http_port=True,
            node_settings={"a": 'audit_file = "audit.log"'}))
        roles = re.search(r"--role TEXT:\{(.*)\}", self.cluster.command("users", "add", "--help"))[1].split(",")
        self.logins = {role: self.cluster.add_user(role, "--role", role, "--file", "users.toml") for role in roles}
        self.cluster.start("a", "--log-level", "debug")
        self.cluster.wait_until_ready()
        self.seen = {}

    def send(self, port, method, path, login, body=None):
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=self.cluster._tls_context)
        try:
            connection.request(method, path, body, {"Authorization": f"Bearer {login}"} if login else {})
            response = connection.getresponse()
            return response.headers.as_bytes(), response.read()
        finally:
            connection.close()

    def use_routes(self):
        ports = {"admin": self.cluster.ports["a"], "http": self.cluster.http_ports["a"]}
        clients = {"visitor": None, "end user": token_of("joe"), **self.logins}
        for method, pattern in [*ROUTES, ("GET", "/api/v1/cluster?status=true"), ("GET", "/chat")]:
            path = re.sub(r"\[.*\]", "", pattern).format(**NAMES)
            for name, port in ports.items():
                for client, login in clients.items():
                    self.seen[f"{method} {path} at {name} as {client}"] = b"".join(self.send(port, method, path, login))

    def use_commands(self):
        operator = self.cluster.secret
        for words, _ in actions_of(CHAT):
            for arguments in ARGUMENTS.get(" ".join(words), [""]):
                for client, self.cluster.secret in {"visitor": None, **self.logins}.items():
                    output = self.cluster.command(*words, *arguments.split(), code=None)
                    assert "is required" not in output, f"give `{' '.join(words)}` its ARGUMENTS: {output}"
                    self.seen[f"{' '.join(words)} {arguments} as {client}"] = output.encode()
        self.cluster.secret = operator

    def join(self):
        token = self.cluster.command("nodes", "token", "--authority", "certs").split()[-1]
        self.cluster.start("b", wrapper=("env", f"UNDERSTUDY_JOIN_TOKEN={token}"))
        self.cluster.wait_until_ready()

    def find_secret(self):
        self.cluster.wait_until("a span", lambda: self.collector.bodies)
        self.cluster.kill_all()
        self.seen["settings show --data"] = self.cluster.command("settings", "show", "--data", "a").encode()
        self.seen["spans"] = b"".join(self.collector.bodies)
        return [place for place, text in self.seen.items() if SECRET.encode() in text] + files_with_secret(self.cluster.directory)


class EveryOutput(unittest.TestCase):
    def test_has_no_secret_from_the_environment(self):
        walk = Walk(self, "${CHAT_KEY}")
        walk.use_routes()
        walk.use_commands()
        walk.join()
        self.assertEqual(walk.find_secret(), [])
        self.assertIn(b"${CHAT_KEY}", walk.seen["settings show  as read"])
        self.assertTrue((walk.cluster.directory / "chat.backup").exists())

    def test_shows_a_key_that_the_file_spells_out(self):
        """The control: the search finds what the cluster does store."""
        walk = Walk(self, SECRET)
        walk.use_routes()
        found = walk.find_secret()
        for place in ("GET /api/v1/settings at admin as read", "settings show --data", "a/cluster-view"):
            self.assertIn(place, found)


class Variables(unittest.TestCase):
    def start(self, program, settings, wrapper=PLANTED):
        self.cluster = self.enterContext(Cluster(program, settings, "a", joiners="b", http_port=True))
        self.cluster.start("a", wrapper=wrapper)
        self.cluster.wait_until_ready()

    def restart(self, wrapper=PLANTED):
        self.cluster.kill("a")
        self.cluster.start("a", wrapper=wrapper)

    def settings(self):
        return self.cluster.request("a", "GET", "/api/v1/settings")[1]

    def store(self, old, new):
        """Changes the stored settings as an operator does who has no access to the node's machine."""
        current = self.settings()
        text = re.sub(old, lambda _: new, current["text"], flags=re.S)
        self.assertEqual(self.cluster.request("a", "POST", "/api/v1/settings", {**current, "text": text})[0], 200)

    def expect_exit(self, node, text):
        self.assertNotEqual(self.cluster.processes.pop(node).wait(PATIENCE_S), 0)
        self.assertIn(text, self.cluster.output(node))

    def expect_fallback(self, text):
        self.cluster.wait_until(text, lambda: text in json.dumps(self.cluster.overview("a")))
        self.assertNotIn(SECRET, json.dumps(self.cluster.overview("a")))
        self.assertEqual(files_with_secret(self.cluster.directory), [])

    def await_good_start(self):
        self.cluster.wait_until("a good start", (self.cluster.directory / "a/cluster_id/SETTINGS").exists)

    def test_a_node_without_the_variable_neither_joins_nor_starts(self):
        self.start(CHAT, LOGIN)
        self.cluster.start("b")
        self.expect_exit("b", "CHAT_KEY is not set")
        # A command needs no secret of the nodes.
        self.assertNotIn("\nb ", self.cluster.run("nodes", "list", "--config", "cluster.toml", check=True))
        self.restart(wrapper=())
        self.expect_exit("a", "CHAT_KEY is not set")

    def test_a_new_variable_that_a_node_lacks_has_a_way_back(self):
        self.start(CHAT, LOGIN)
        self.await_good_start()
        self.store("CHAT_KEY", "NEW_KEY")
        self.restart()
        self.expect_fallback("NEW_KEY is not set")

    def test_an_operator_cannot_read_the_environment_through_an_error(self):
        self.start(CONFIGURED, '[service.counter]\n[store]\ndatabase = ""\nlog = ""\n')
        self.await_good_start()
        for keys, error in (('log = "${CHAT_KEY}"', "cannot write ${CHAT_KEY}"),
                            ('log = "${CHAT_KEY:-x}"', "has no default"),
                            ('database = "${CHAT_KEY}"', "without with_variables()")):
            self.store(r"\[store\].*", f"[store]\n{keys}\n")
            self.restart()
            self.expect_fallback(error)

    def test_a_value_that_the_first_release_has_stored_is_replaced(self):
        self.start(CHAT, LOGIN)
        # The command `settings apply` of that release sends the value, and no comment.
        self.store(r"\A.*", '[cluster]\nname = "test"\n' + LOGIN.replace("${CHAT_KEY}", SECRET))
        self.cluster.wait_until("the replacement", lambda: "has replaced the stored values" in self.cluster.output("a"))
        self.cluster.wait_until("the view", lambda: "a/cluster-view" not in files_with_secret(self.cluster.directory))
        self.assertIn("${CHAT_KEY}", self.settings()["text"])
        self.cluster.wait_until_healthy("a")


if __name__ == "__main__":
    unittest.main()
