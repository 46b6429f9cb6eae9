"""A cluster with TLS and users, and its operator."""

import os
import pathlib
import re
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster


def actions_of(program, words=()):
    """Yields the words of each action, and a dictionary that tells whether each of its options takes a value."""
    text = subprocess.run([program, *words, "--help"], stdout=subprocess.PIPE, text=True, check=True).stdout
    if listed := re.search(r"^subcommands:\n(.*?)(\n\n|\Z)", text, re.I | re.M | re.S):
        for name in re.findall(r"^  ([a-z-]+)", listed[1], re.M):
            yield from actions_of(program, (*words, name))
    else:
        options = re.findall(r"^ {2,10}(?:-\w, *)?(--[a-z-]+)( (?:TEXT|U?INT))?", text, re.M)
        yield words, {name: bool(kind) for name, kind in options if name != "--help"}


class SecureCluster(Cluster):
    """`settings` continues the table [cluster]. Starts no node."""

    def __init__(self, program, settings, nodes, operator="ann", **options):
        super().__init__(program, f'profile = "lan"\nusers = "users.toml"\n{settings}', nodes, tls=True, **options)
        self.secret = None
        self.secret = self.add_user(operator, "--role", "operate", "--group", "managers", "--file", "users.toml")
        self.command("certs", "init")
        for node in nodes:
            self.command("certs", "node", node)

    def command(self, first, *words, code=0, certificate=None):
        """Runs a command once, checks its exit code unless `code` is None, and returns its errors and then its output."""
        login = {"UNDERSTUDY_TLS": certificate} if certificate else {"UNDERSTUDY_SECRET": self.secret} if self.secret else {}
        ran = subprocess.run([self.program, first, "--config", self.config.name, *words], cwd=self.directory, capture_output=True,
                             text=True, timeout=5 * PATIENCE_S, env={**os.environ, **login})
        assert code in (None, ran.returncode), f"{first} {words} exited with {ran.returncode}: {ran.stdout[-1000:]}{ran.stderr}"
        return ran.stderr + ran.stdout

    def add_user(self, *words):
        """Returns the secret."""
        return self.command("users", "add", *words).split()[-1]

    def request(self, node, method, path, body=None, headers=None, secret=None):
        return super().request(node, method, path, body, {"Authorization": f"Bearer {secret or self.secret}", **(headers or {})})

    def api(self, method, path, *arguments, **options):
        """Sends a request to the node that has run longest."""
        return self.request(next(iter(self.processes)), method, "/api/v1/" + path, *arguments, **options)

    def wait_until_ready(self, **pace):
        for node in self.processes:
            self.wait_until(f"node {node} to be ready", lambda: self.request(node, "GET", "/readyz")[0] == 200, **pace)
