"""Starts the nodes of any program as processes on loopback, for the tests and benchmarks that are written in Python."""

import contextlib
import functools
import http.client
import json
import os
import pathlib
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.request

PATIENCE_S = 120  # Only catches hangs.
port_claims = []


def wait_for(what, condition, limit_s=PATIENCE_S, interval_s=0.05):
    """Polls `condition` until it returns a true value, and returns that value."""
    deadline = time.monotonic() + limit_s
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out while waiting for {what}")
        time.sleep(interval_s)
    return value


def free_port():
    """Claims a port below the ephemeral range, in the same way as tests/support/free_ports.cpp."""
    for i in range(20000):
        port = 12000 + (os.getpid() * 997 + i) % 20000
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0understudy-port-{port}".ljust(108, "\0"))
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                with socket.socket(type=kind) as probe:
                    probe.bind(("127.0.0.1", port))
        except OSError:
            claim.close()
            continue
        port_claims.append(claim)
        return port
    raise RuntimeError("no free port on loopback")


def free_ports(count):
    """Claims `count` consecutive ports, and returns the first."""
    while (ports := [free_port() for _ in range(count)])[-1] != ports[0] + count - 1:
        pass
    return ports[0]


def request(port, method, path, body=None, headers=None, *, tls=None, timeout_s=PATIENCE_S):
    """Returns the status and the JSON of the response, or (None, None) if there is no response. `tls` is an SSLContext."""
    connect = functools.partial(http.client.HTTPSConnection, context=tls) if tls else http.client.HTTPConnection
    connection = connect("127.0.0.1", port, timeout=timeout_s)
    try:
        connection.request(method, path, None if body is None else json.dumps(body), headers or {})
        response = connection.getresponse()
        return response.status, json.load(response)
    except (OSError, http.client.HTTPException):
        return None, None
    finally:
        connection.close()


class Cluster:
    """A configuration file in a temporary directory, and the processes of its nodes. Starts no node by itself.

    Use the cluster in a `with` statement, whose end kills the nodes, and prints their last output after a failure.
    """

    def __init__(self, program, settings, nodes="abc", *, name="test", redis=False, tls=False, node_settings=None, joiners=(),
                 ports_per_address=1, http_port=False, parent_directory=None):
        """`settings` continues the table [cluster], and `node_settings` maps a node to further lines of its table.
        The file does not list the `joiners`, which start with `run --join`. With `tls`, the caller creates certs/NODE."""
        self.program, self.processes, self.seed = pathlib.Path(program).resolve(), {}, nodes[0]
        self.temporary = tempfile.TemporaryDirectory(prefix="understudy-cluster-", dir=parent_directory, ignore_cleanup_errors=True)
        self.directory = pathlib.Path(self.temporary.name)
        self.config, self.joiners, self.has_tls = self.directory / "cluster.toml", joiners, tls
        self.link_ports, self.ports = ({node: free_ports(ports_per_address) for node in (*nodes, *joiners)} for _ in range(2))
        self.redis_ports = {node: free_ports(ports_per_address) for node in self.ports if redis}
        self.http_ports = {node: free_ports(ports_per_address) for node in self.ports if http_port}
        text = f'[cluster]\nname = "{name}"\n{settings}\n'
        for node in nodes:
            text += f'[[node]]\nname = "{node}"\n' + "".join(f'{key} = "{value}"\n' for key, value in self._locations(node))
            text += (node_settings or {}).get(node, "") + "\n"
        self.config.write_text(text)

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        self.kill_all()
        if error:
            for node in self.ports:
                print(f"-- {node}\n{self.output(node)[-4000:]}")
        stalls = [line for node in self.ports for line in self.output(node).splitlines() if "replica_stalled" in line]
        self.temporary.cleanup()
        assert not stalls, stalls

    def _locations(self, node):
        for key, ports in (("address", self.link_ports), ("admin", self.ports), ("redis", self.redis_ports), ("http", self.http_ports)):
            if node in ports:
                yield key, f"127.0.0.1:{ports[node]}"
        yield "data", node
        if self.has_tls:
            yield "tls", f"certs/{node}"

    def start(self, nodes, *further_options, wrapper=(), **popen_options):
        """`wrapper` is a command that executes its further arguments in the same process, such as `env`."""
        for node in nodes:
            options = ["--config", self.config.name]
            if node in self.joiners:
                options = [f"--join=127.0.0.1:{self.link_ports[self.seed]}", *(f"--{key}={value}" for key, value in self._locations(node))]
            with open(self.directory / f"{node}.log", "ab") as log:
                self.processes[node] = subprocess.Popen([*wrapper, self.program, "run", "--node", node, *options, *further_options],
                                                        cwd=self.directory, stdout=log, stderr=log, **popen_options)

    def kill(self, node):
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def kill_all(self):
        for node in list(self.processes):
            self.kill(node)

    def run(self, *arguments, check=False):
        """Runs a command of the program in the cluster's directory, and returns the standard output."""
        return subprocess.run([self.program, *arguments], cwd=self.directory, stdout=subprocess.PIPE, text=True, check=check).stdout

    def output(self, node):
        """Returns what `node` has printed, also before restarts."""
        log = self.directory / f"{node}.log"
        return log.read_text(errors="replace") if log.exists() else ""

    def url(self, node):
        return f"http://127.0.0.1:{self.ports[node]}/"

    def page_url(self, node, path):
        return f"http://127.0.0.1:{self.http_ports[node]}{path}"

    def get(self, node, path):
        """Returns the text of the response. Raises OSError unless the node answers with 200."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.ports[node]}{path}", timeout=PATIENCE_S) as response:
            return response.read().decode()

    @functools.cached_property
    def _tls_context(self):
        return ssl.create_default_context(cafile=self.directory / "certs/ca.crt") if self.has_tls else None

    def request(self, node, *arguments, **options):
        """Like request(), but takes a node, and uses TLS if the cluster does."""
        return request(self.ports[node], *arguments, tls=self._tls_context, **options)

    def overview(self, node):
        """Returns the JSON of GET /api/v1/cluster, or None."""
        status, cluster = self.request(node, "GET", "/api/v1/cluster")
        return cluster if status == 200 else None

    def wait_until(self, what, condition, **pace):
        """Like wait_for(), but treats an OSError of `condition` as false, and fails at once if a node has exited."""

        def holds():
            if exited := [node for node, process in self.processes.copy().items() if process.poll() is not None]:
                raise RuntimeError(f"node {exited[0]} exited while waiting for {what}")
            with contextlib.suppress(OSError):
                return condition()

        return wait_for(what, holds, **pace)

    def wait_until_ready(self):
        for node in self.processes:
            self.wait_until(f"node {node} to be ready", lambda: self.get(node, "/readyz"))

    def wait_until_healthy(self, node):
        self.wait_until("a healthy cluster", lambda: (cluster := self.overview(node)) and cluster["verdict"]["level"] == "healthy")

    def resident_bytes(self, node):
        with open(f"/proc/{self.processes[node].pid}/statm") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def cpu_seconds(self, node):
        with open(f"/proc/{self.processes[node].pid}/stat") as stat:
            return sum(map(int, stat.read().rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")
