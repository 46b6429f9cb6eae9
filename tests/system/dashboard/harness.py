"""Three real nodes of any program, clients that load the nodes, and a browser that shows the dashboard."""

import collections
import contextlib
import http.client
import pathlib
import socket
import sys
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from browser import Browser
from cluster import PATIENCE_S, Cluster, request, wait_for


@contextlib.contextmanager
def running(program, settings, **options):
    """Yields the nodes a, b and c, which are not started yet, and a browser. Prints the page's text after a failure.

    Without partitions, the nodes have descending priorities.
    """
    priorities = {} if "partitions" in settings else {"a": "priority = 3", "b": "priority = 2", "c": "priority = 1"}
    with Cluster(program, settings, node_settings=priorities, **options) as cluster, \
            contextlib.closing(Browser(cluster.directory)) as page:
        try:
            yield cluster, page
        except BaseException:
            with contextlib.suppress(Exception):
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
