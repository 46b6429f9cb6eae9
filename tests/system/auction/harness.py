"""Three real nodes of the auction house. Also exports the browser of tests/support."""

import pathlib
import subprocess
import sys
import uuid

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from browser import Browser, free_port, request, wait_for


class Cluster:
    """The nodes a, b and c. While node a is up, its priority makes it the leader of every partition."""

    def __init__(self, program, directory):
        self.program, self.directory, self.processes = program, directory, {}
        self.ports = {name: free_port() for name in "abc"}
        config = '[cluster]\nname = "auction-test"\nprofile = "lan"\n'
        config += '[service.house]\nreplication = "leader-follower"\npartitions = 4\n'
        for name, port in self.ports.items():
            config += f'[[node]]\nname = "{name}"\naddress = "127.0.0.1:{free_port()}"\nadmin = "127.0.0.1:{port}"\n'
            config += f'data = "{name}"\npriority = {2 if name == "a" else 1}\n'
        (directory / "auction.toml").write_text(config)

    def start(self, name):
        with open(self.directory / "nodes.log", "ab") as log:
            self.processes[name] = subprocess.Popen([self.program, "run", "--config", "auction.toml", "--node", name],
                                                    cwd=self.directory, stdout=log, stderr=log)

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def close(self):
        for name in list(self.processes):
            self.kill(name)

    def output(self):
        return (self.directory / "nodes.log").read_text(errors="replace")

    def leads_all_partitions(self, name):
        status, node = request(self.ports[name], "GET", "/api/v1/status")
        return status == 200 and any(each["leader_partitions"] == 4 for each in node["services"])

    def call(self, path, body=None):
        """Reads an entity, or sends `body`, through node b. Returns the status and the JSON once the outcome is known."""
        method, headers = ("GET", {}) if body is None else ("POST", {"Idempotency-Key": str(uuid.uuid4())})

        def attempt():
            status, reply = request(self.ports["b"], method, "/api/v1/services/house/" + path, body, headers)
            return status is not None and status < 500 and (status, reply)

        return wait_for(f"the outcome of {path}", attempt)
