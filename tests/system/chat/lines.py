"""Nodes of the chat with their port `lines`, and a client for that port."""

import pathlib
import re
import socket
import ssl
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import PATIENCE_S, Cluster, free_port


class Guest:
    """Enters `room`, unless that is None. Raises OSError if the node refuses the connection."""

    def __init__(self, plain, tls, room, host="127.0.0.1"):
        self.socket = tls.wrap_socket(plain, server_hostname=host) if tls else plain
        self.lines = self.socket.makefile("rb")
        self.read()
        if room:
            self.socket.sendall(f"{room} ann\n".encode())

    def read(self):
        if not (line := self.lines.readline()):
            raise ConnectionError("closed")
        return line.decode().rstrip()

    def say(self, text, ahead=()):
        """Posts `ahead` and then `text`. Returns "" once the room has shown `text`, and otherwise the node's error."""
        self.socket.sendall("\n".join([*ahead, text, ""]).encode())
        while (line := self.read()) != "~ann: " + text:
            if line.startswith("Not confirmed"):
                return line
        return ""

    def say_many(self, texts):
        """Posts `texts` in batches that fit into the buffers of the sockets."""
        for first in range(0, len(texts), 25):
            *batch, last = texts[first:first + 25]
            self.say(last, ahead=batch)

    def close(self):
        self.lines.close()
        self.socket.close()


class ChatCluster(Cluster):
    def __init__(self, program, nodes="abc", *, tls=False, service="", node_settings="", host="127.0.0.1"):
        """The clients connect to `host`."""
        self.line_ports, self.host, self.tls = {node: free_port() for node in nodes}, host, None
        super().__init__(program, f'profile = "lan"\nanonymous = "operate"\nauto_init = true\n[service.chat]\npartitions = 1\n{service}',
                         nodes, tls=tls, node_settings=dict.fromkeys(nodes, node_settings))
        if tls:
            self.run("certs", "init", "--config", self.config.name, check=True)
            for node in nodes:
                self.run("certs", "node", node, "--host", host, "--config", self.config.name, check=True)
            self.tls = ssl.create_default_context(cafile=self.directory / "certs/ca.crt")

    def _locations(self, node):
        return [*super()._locations(node), ("lines", f"127.0.0.1:{self.line_ports[node]}")]

    def connect(self, node, source=None, timeout_s=PATIENCE_S):
        return socket.create_connection((self.host, self.line_ports[node]), timeout_s, source and (source, 0))

    def guest(self, node, room, **options):
        return Guest(self.connect(node, **options), self.tls, room, self.host)

    def post(self, node, room, text, **options):
        """Repeats a post on new connections until the room shows it. Returns the guest."""
        def attempt():
            guest = self.guest(node, room, **options)
            return not guest.say(text) and guest
        return self.wait_until(f"the post {text}", attempt)

    def memory_kib(self, node, field):
        return int(re.search(field + r":\s*(\d+)", pathlib.Path(f"/proc/{self.processes[node].pid}/status").read_text())[1])
