"""A cluster under TLS whose nodes have disks that can fill up and links that can be cut. Needs private namespaces."""

import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile

from cluster import PATIENCE_S, Cluster, wait_for

# The logs are small, so that a run of minutes sees snapshots and compactions.
SETTINGS = """profile = "lan"
users = "users.toml"
anonymous = "operate"
[service.kv]
partitions = 6
replicas = 3
[service.bank]
partitions = 4
replicas = 3
[log]
segment_bytes = 1048576
snapshot_bytes = 1048576
retain_bytes = 131072
[moves]
rebuild_after_seconds = 10
bytes_per_second = 67108864
"""


class Machines(Cluster):
    def __init__(self, program, nodes, joiners=""):
        super().__init__(program, SETTINGS, nodes, redis=True, tls=True, joiners=set(joiners))
        self.command("users", "add", "admin", "--role", "operate", "--file", "users.toml")
        self.command("certs", "init")
        for node in nodes:
            self.command("certs", "node", node)
            self._mount_disk(node)

    def __exit__(self, error, *details):
        if error:
            logs = tempfile.mkdtemp(prefix="understudy-soak-logs-")
            for log in self.directory.glob("*.log"):
                shutil.copy(log, logs)
            print(f"the complete logs are in {logs}")
        for node in self.ports:
            self._discard_disk(node)
        super().__exit__(error, *details)

    def attempt(self, *arguments):
        """Runs a command once, and returns its CompletedProcess. The command may time out, but must be valid."""
        ran = subprocess.run([self.program, *arguments, "--config", self.config.name], cwd=self.directory, stdout=subprocess.PIPE,
                             text=True, timeout=5 * PATIENCE_S)
        assert ran.returncode in (0, 1), f"{arguments} exited with {ran.returncode}"
        return ran

    def command(self, *arguments):
        """Repeats a command until it succeeds, and returns its output."""
        return wait_for(f"{arguments} to succeed", lambda: (ran := self.attempt(*arguments)).returncode == 0 and ran, interval_s=1).stdout

    def connect(self, port):
        return self._tls_context.wrap_socket(socket.create_connection(("127.0.0.1", port), PATIENCE_S), server_hostname="127.0.0.1")

    def redis(self, node, *commands):
        """Sends a pipeline of inline commands whose replies have one line each, and returns these lines."""
        with self.connect(self.redis_ports[node]) as connection, connection.makefile() as replies:
            connection.sendall("".join(each + "\r\n" for each in commands).encode())
            return [replies.readline().strip() for _ in commands]

    def join(self, node):
        """Starts `node` with an empty disk and a join token. A removed node may have had the same name."""
        self.joiners.add(node)
        self._mount_disk(node)
        token = self.command("nodes", "token", "--authority", "certs").strip()
        self.start([node], env={**os.environ, "UNDERSTUDY_JOIN_TOKEN": token})

    def _locations(self, node):
        """Omits `tls` for a joiner, whose certificate comes from the cluster."""
        return [(key, value) for key, value in super()._locations(node) if key != "tls" or node not in self.joiners]

    def _mount_disk(self, node):
        self._discard_disk(node)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128m,mode=700,X-mount.mkdir", "none", self.directory / node], check=True)

    def _discard_disk(self, node):
        if (self.directory / node).is_mount():
            subprocess.run(["umount", "--lazy", self.directory / node], check=True)

    def start(self, nodes, **options):
        """Runs each node with its port as its group id, by which cut() tells the senders on loopback apart."""
        for node in nodes:
            super().start([node], wrapper=("env", f"SOAK_LIVE_BYTES={node}.live"), group=self.link_ports[node], **options)

    def cut(self, links):
        """Silently drops all packets between the two nodes of each pair in `links`, and repairs all other links."""
        marks = ", ".join(f"{port} : {port}" for port in self.link_ports.values())
        drops = "".join(f"meta l4proto {{ tcp, udp }} ct mark {self.link_ports[source]} ct original proto-dst {self.link_ports[target]} drop\n"
                        for link in links for source, target in (link, link[::-1]))
        subprocess.run(["nft", "-f", "-"], text=True, check=True, input=f"""table ip soak
            flush table ip soak
            table ip soak {{
                chain output {{ type filter hook output priority 0; ct direction original ct mark set meta skgid map {{ {marks} }}; }}
                chain input {{ type filter hook input priority 0; {drops} }}
            }}\n""")

    def fill(self, node):
        """Takes all free space on the node's disk, as another program would, and returns the path of the file."""
        ballast = self.directory / node / "ballast"
        subprocess.run(["dd", "if=/dev/zero", f"of={ballast}", "bs=1M"], stderr=subprocess.DEVNULL)
        return ballast

    def usage(self, node):
        """Returns the resources that `node` holds. The memory excludes mapped files, which the kernel loads and drops."""
        process = pathlib.Path(f"/proc/{self.processes[node].pid}")
        status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
        counter = self.directory / f"{node}.live"  # See live_bytes.cpp. A build with a sanitizer has no such file.
        live = int.from_bytes(counter.read_bytes(), sys.byteorder, signed=True) if counter.exists() else 0
        return {"memory KiB": int(status["RssAnon"].split()[0]), "disk KiB": shutil.disk_usage(self.directory / node).used // 1024,
                "live KiB": live // 1024, "descriptors": len(os.listdir(process / "fd")), "threads": int(status["Threads"])}
