"""A cluster under TLS whose nodes have disks that can fill up and links that can be cut. Needs private namespaces."""

import os
import pathlib
import shutil
import subprocess
import tempfile

from cluster import Cluster

# The logs are small, so that a run of minutes sees snapshots and compactions.
SETTINGS = """profile = "lan"
[service.bank]
partitions = 4
replicas = 3
[log]
segment_bytes = 1048576
snapshot_bytes = 1048576
retain_bytes = 131072
[moves]
rebuild_after_seconds = 10
"""


class Machines(Cluster):
    def __init__(self, program, nodes, joiners=""):
        super().__init__(program, SETTINGS, nodes, tls=True, joiners=set(joiners))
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

    def command(self, *arguments):
        return self.run(*arguments, "--config", self.config.name, check=True)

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
            super().start([node], group=self.link_ports[node], **options)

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
        return {"memory KiB": int(status["RssAnon"].split()[0]), "disk KiB": shutil.disk_usage(self.directory / node).used // 1024,
                "descriptors": len(os.listdir(process / "fd")), "threads": int(status["Threads"])}
