"""The node processes of a demo, and the network between them."""
import asyncio
import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import time
import tomllib
import urllib.request

# The kernel ends a child with this prefix when the demo ends, even after SIGKILL.
DIES_WITH_DEMO = ["setpriv", "--pdeathsig", "KILL"]
PATIENCE = 30  # In seconds. Only a broken cluster needs that long for any step.


class DemoError(Exception):
    """Ends the demo with a message for the user."""


async def wait_until(what, probe):
    """Awaits `probe()` repeatedly, and returns its first result that is true. An OSError counts as false."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if found := await probe():
                return found
        await asyncio.sleep(0.02)
    raise DemoError(f"gave up waiting for {what} after {PATIENCE} s")


def endpoint(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


def listen_on_free_loopback(port, other_ports):
    """Returns a socket that listens on `port` of the first loopback address on which `other_ports` are free too.

    A demo can thus run beside `make run`, and beside other demos.
    """
    for number in range(1, 255):
        with contextlib.suppress(OSError), contextlib.ExitStack() as opened:
            listener = opened.enter_context(socket.create_server((f"127.0.0.{number}", port)))
            for each in other_ports:
                socket.create_server((f"127.0.0.{number}", each)).close()
            opened.pop_all()
            return listener
    raise DemoError(f"the ports {port} and {other_ports} are in use on all loopback addresses")


class Relay:
    """Forwards the TCP connections of the socket `listener` to the (host, port) `target`, unless it is cut."""

    def __init__(self, listener, target):
        self._listener, self._target = listener, target
        self._writers = set()
        self._is_cut = False

    async def start(self):
        self._server = await asyncio.start_server(self._forward, sock=self._listener)

    def cut(self, is_cut):
        self._is_cut = is_cut
        for each in self._writers if is_cut else ():
            each.transport.abort()

    async def _forward(self, reader, writer):
        # Some versions of Python log the cancellation of a connection's task as an error.
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            far_reader, far_writer = await asyncio.open_connection(*self._target)
            await asyncio.gather(self._copy(reader, far_writer), self._copy(far_reader, writer))

    async def _copy(self, reader, writer):
        self._writers.add(writer)
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while not self._is_cut and (data := await reader.read(65536)):
                writer.write(data)
                await writer.drain()
        self._writers.remove(writer)


class Cluster:
    """Runs one process of `program` for each node of the configuration `text`, with all files in `directory`."""

    def __init__(self, program, text, directory):
        self._program, self._directory = program, directory
        self._processes = {}
        (directory / "cluster.toml").write_text(text)
        self.config = tomllib.loads(text)
        self.nodes = {each["name"]: each for each in self.config["node"]}

    def close(self):
        for each in self._processes.values():
            each.kill()
            each.wait()

    def spawn(self, name, command):
        with open(self._directory / f"{name}.log", "a") as log:
            self._processes[name] = subprocess.Popen(DIES_WITH_DEMO + command, cwd=self._directory, stdin=subprocess.DEVNULL,
                                                     stdout=log, stderr=log, start_new_session=True)
        return self._processes[name]

    def start(self, node, prefix=()):
        """Starts `node`, in place of the process that has failed."""
        if failed := self._processes.get(node):
            failed.kill()
            failed.wait()
        self.spawn(node, [*prefix, self._program, "run", "--config", "cluster.toml", "--node", node])

    def fail(self, node):
        """Silences `node`, as a power failure does. After SIGKILL, the kernel would tell the peers by closing the connections."""
        self._processes[node].send_signal(signal.SIGSTOP)

    async def form(self):
        for each in self.nodes:
            self.start(each)

    async def command(self, *words):
        """Runs a command of the program, and returns True if it has succeeded."""
        process = self.spawn("command", [self._program, *words, "--config", "cluster.toml"])
        while process.poll() is None:
            await asyncio.sleep(0.02)
        return process.returncode == 0

    async def get(self, node, path):
        def fetch():
            direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with direct.open(f"http://{self.nodes[node]['admin']}{path}", timeout=1) as response:
                return response.read()
        return await asyncio.to_thread(fetch)

    async def status(self, node, service="kv"):
        """Returns what `node` reports about its replica of `service`, or an empty dict."""
        services = json.loads(await self.get(node, "/api/v1/status"))["services"]
        return next((each for each in services if each["name"] == service), {})

    async def wait_until_ready(self):
        for each in self.nodes:
            await wait_until(f"node {each} to be ready", lambda: self.get(each, "/readyz"))

    def replicas(self):
        """Returns the Redis host and port of each node."""
        return {name: (endpoint(each["admin"])[0], endpoint(each["redis"])[1]) for name, each in self.nodes.items()}

    def servers(self):
        """Returns the Redis hosts and ports that the clients know, by name."""
        return self.replicas()

    def recent_output(self):
        return "".join(f"\n{log.stem} | {line}" for log in sorted(self._directory.glob("*.log"))
                       for line in log.read_text().splitlines()[-5:])


class RelayedCluster(Cluster):
    """A cluster on loopback whose nodes reach each other through relays, so that the links can be cut without any rights."""

    def __init__(self, program, text, directory):
        self._relays = []
        super().__init__(program, re.sub(r'(?m)^address = "(.*)"', self._add_relay, text), directory)

    def _add_relay(self, line):
        own = endpoint(line[1])
        listener = socket.create_server((own[0], 0))
        self._relays.append(Relay(listener, own))
        return f'address = "{own[0]}:{listener.getsockname()[1]}"\nlisten = "{line[1]}"'

    async def form(self):
        for each in self._relays:
            await each.start()
        await super().form()

    def cut_links(self, is_cut):
        for each in self._relays:
            each.cut(is_cut)


class NamespacedCluster(Cluster):
    """Gives each node a network namespace, with a cable to a bridge. The caller must run in a network namespace of its own.

    The namespaces have no names, so the kernel removes them with their last process.
    """

    async def form(self):
        self._hosts = {}
        self._ip("link add br0 type bridge", "addr add 10.77.0.254/24 dev br0", "link set br0 up", "link set lo up")
        for name, node in self.nodes.items():
            host = self.spawn(f"host-{name}", ["unshare", "--net", "sleep", "infinity"]).pid

            async def has_namespace():
                return os.readlink(f"/proc/{host}/ns/net") != os.readlink("/proc/self/ns/net")
            await wait_until("a network namespace", has_namespace)
            self._hosts[name] = ["nsenter", "--net", "--target", str(host)]
            self._ip(f"link add to-{name} type veth peer name e0 netns {host}")
            self._ip(f"addr add {endpoint(node['address'])[0]}/24 dev e0", "link set e0 up", "link set lo up", prefix=self._hosts[name])
        await super().form()
        await wait_until("init to succeed", lambda: self.command("init"))

    def start(self, node):
        self._ip(f"link set to-{node} master br0 up")
        super().start(node, self._hosts[node])

    def fail(self, node):
        self._ip(f"link set to-{node} nomaster")
        super().fail(node)

    def servers(self):
        address = self.config["service"]["kv"]["addresses"][0].partition("/")[0]
        return {address: (address, endpoint(self.nodes["a"]["redis"])[1])}

    @staticmethod
    def _ip(*commands, prefix=()):
        done = subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(commands), text=True, capture_output=True)
        if done.returncode != 0:
            raise DemoError(f"cannot build the demo's network: {done.stderr.strip()}")
