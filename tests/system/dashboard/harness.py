"""Three real nodes of any program, clients that load the nodes, and a browser that shows the dashboard."""

import collections
import contextlib
import http.client
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from browser import PATIENCE_S, Browser, free_port, request, wait_for


class Cluster:
    """The nodes a, b and c, in descending priority. `settings` continues the table [cluster] of the configuration."""

    def __init__(self, program, directory, settings, redis=False, tls=False, name="test"):
        self.program, self.directory, self.processes = pathlib.Path(program).resolve(), directory, {}
        self.ports = {node: free_port() for node in "abc"}
        self.redis_ports = {node: free_port() for node in "abc"}
        config = f'[cluster]\nname = "{name}"\n{settings}\n'
        for priority, node in zip((3, 2, 1), "abc"):
            config += f'[[node]]\nname = "{node}"\naddress = "127.0.0.1:{free_port()}"\ndata = "{node}"\n'
            config += f'admin = "127.0.0.1:{self.ports[node]}"\n'
            config += f"priority = {priority}\n" if "partitions" not in settings else ""
            config += f'redis = "127.0.0.1:{self.redis_ports[node]}"\n' if redis else ""
            config += f'tls = "certs/{node}"\n' if tls else ""
        (directory / "cluster.toml").write_text(config)

    def url(self, node):
        return f"http://127.0.0.1:{self.ports[node]}/"

    def run(self, *arguments):
        """Runs a command of the program, and returns the standard output."""
        return subprocess.run([self.program, *arguments], cwd=self.directory, stdout=subprocess.PIPE, text=True).stdout

    def start(self, nodes):
        for node in nodes:
            with open(self.directory / "nodes.log", "ab") as log:
                self.processes[node] = subprocess.Popen([self.program, "run", "--config", "cluster.toml", "--node", node],
                                                        cwd=self.directory, stdout=log, stderr=log)

    def kill(self, node):
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def overview(self, node):
        """Returns the JSON of GET /api/v1/cluster, or None."""
        status, cluster = request(self.ports[node], "GET", "/api/v1/cluster")
        return cluster if status == 200 else None

    def wait_until_healthy(self, node):
        wait_for("a healthy cluster", lambda: (cluster := self.overview(node)) and cluster["verdict"]["level"] == "healthy")

    def close(self):
        for node in list(self.processes):
            self.kill(node)


@contextlib.contextmanager
def running(program, settings, **options):
    """Yields a cluster whose nodes are not started yet, and a browser. Prints the nodes' output after a failure."""
    with tempfile.TemporaryDirectory(prefix="dashboard-", ignore_cleanup_errors=True) as name, \
            contextlib.closing(Cluster(program, pathlib.Path(name), settings, **options)) as cluster, \
            contextlib.closing(Browser(pathlib.Path(name))) as page:
        try:
            yield cluster, page
        except BaseException:
            with contextlib.suppress(Exception):
                print((cluster.directory / "nodes.log").read_text(errors="replace")[-8000:])
                print(page.run("return document.body.innerText")[:4000])
            raise


def redis_client(cluster, node):
    """Yields, for each request over one Redis connection, whether the node has answered the request."""
    with socket.create_connection(("127.0.0.1", cluster.redis_ports[node]), PATIENCE_S) as connection:
        replies = connection.makefile("rb")
        while True:
            for command in (b"SET k%d 1\r\n", b"EXISTS k%d\r\n"):
                connection.sendall(command % threading.get_native_id())
                if not (reply := replies.readline()):
                    return
                yield not reply.startswith(b"-")


def http_client(path):
    """Returns a client like redis_client() that posts to `path`."""

    def client(cluster, node):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", cluster.ports[node], timeout=PATIENCE_S)) as connection:
            while True:
                connection.request("POST", path, "{}")
                response = connection.getresponse()
                response.read()
                yield response.status == 200

    return client


class Load:
    """Clients that each stay at one node. A request counts only if a live node has sent an outcome."""

    def __init__(self, cluster, client, nodes, pause_s=0.1):
        self.stopped, self.lock, self.outcomes = threading.Event(), threading.Lock(), collections.Counter()
        self.threads = [threading.Thread(target=self.send, args=(cluster, client, node, pause_s), daemon=True) for node in nodes]
        for thread in self.threads:
            thread.start()

    def send(self, cluster, client, node, pause_s):
        while not self.stopped.wait(pause_s):
            with contextlib.suppress(OSError, http.client.HTTPException):
                for is_answered in client(cluster, node):
                    with self.lock:
                        self.outcomes[node, is_answered] += 1
                    if self.stopped.wait(pause_s):
                        return

    def count(self, nodes="abc", answered=(True, False)):
        with self.lock:
            return sum(self.outcomes[node, each] for node in nodes for each in answered)

    def close(self):
        self.stopped.set()
        for thread in self.threads:
            thread.join()


def shown_state(page):
    """Returns the verdict, the roles in the grid, the current ends of the timeline's lanes, and the outages."""
    return page.run("""
        const all = selector => [...document.querySelectorAll(selector)];
        return {level: document.querySelector("#verdict").dataset.level,
                verdict: document.querySelector("#verdict").innerText,
                roles: all("#grid td").map(cell => cell.dataset.role),
                lanes: all("#timeline [data-lane^=node] .track > :last-child").map(span => span.title.slice(9)),
                outages: all("#outages li").map(item => item.innerText)};""")
