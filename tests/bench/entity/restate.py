"""Runs restate.mjs on three Restate nodes with replication 2, fsync and one partition, for report.py."""
import contextlib, os, pathlib, re, subprocess, tempfile, types

from cluster import free_port, request, wait_for


def configuration(name, own, peers):
    return f"""
node-name = "{name}"
auto-provision = {str(name == "a").lower()}
default-num-partitions = 1
default-replication = 2
disable-telemetry = true
log-filter = "warn,restate_worker::partition::leadership=info"
listen-mode = "tcp"
bind-address = "127.0.0.1:{own.link}"
advertised-address = "http://127.0.0.1:{own.link}/"
admin.bind-address = "127.0.0.1:{own.admin}"
ingress.bind-address = "127.0.0.1:{own.ingress}"
metadata-client.addresses = {[f"http://127.0.0.1:{each.link}/" for each in peers]}
"""


@contextlib.contextmanager
def running_restate(packages):
    """`packages` is the directory of `npm install @restatedev/restate-server @restatedev/restate-sdk`.
    Yields an object with the members `directory` and `url` of a Cluster. Restate cannot be told where to place its leader, so
    `url` ignores its argument and returns the address of the current leader."""
    server = next(packages.glob("node_modules/@restatedev/restate-server-*/bin/restate-server"))
    ports = {name: types.SimpleNamespace(link=free_port(), admin=free_port(), ingress=free_port()) for name in "abc"}
    with contextlib.ExitStack() as exits:
        directory, service_port = pathlib.Path(exits.enter_context(tempfile.TemporaryDirectory())), free_port()

        def start(name, *command):
            log = exits.enter_context(open(directory / f"{name}.log", "w"))
            process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log, env=os.environ | {"RESTATE_LOGGING": "WARN"})
            exits.callback(exits.enter_context(process).kill)

        def accepts(port, path, body):
            with contextlib.suppress(ValueError):
                return request(port, "POST", path, body, {"Content-Type": "application/json"}, timeout_s=10)[0] in (200, 201)

        def leader():
            epochs = [(int(epoch), name) for name in ports
                      for epoch in re.findall(r"became leader of epoch e(\d+)", (directory / f"{name}.log").read_text())]
            return max(epochs)[1]

        start("handlers", "node", pathlib.Path(__file__).resolve().with_suffix(".mjs"), packages, str(service_port))
        for name, own in ports.items():
            (directory / f"{name}.toml").write_text(configuration(name, own, ports.values()))
            start(name, server, "-c", f"{name}.toml")
        wait_for("Restate's deployment", lambda: accepts(ports["a"].admin, "/deployments", {"uri": f"http://127.0.0.1:{service_port}"}))
        wait_for("Restate's first reply", lambda: accepts(ports["a"].ingress, "/counter/0/Add", {"amount": 1}))
        yield types.SimpleNamespace(directory=directory, url=lambda _: f"http://127.0.0.1:{ports[leader()].ingress}/")
