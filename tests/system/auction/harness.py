"""Three real nodes of the auction house. Also exports the browser of tests/support."""

import pathlib
import sys
import uuid

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from browser import Browser
from cluster import Cluster, request, wait_for


class AuctionHouse(Cluster):
    """The nodes a, b and c. While node a is up, its priority makes it the leader of every partition."""

    def __init__(self, program):
        super().__init__(program, 'profile = "lan"\n[service.house]\nreplication = "leader-follower"\npartitions = 4\n[demo]\ntrust_names = true',
                         node_settings={"a": "priority = 2", "b": "priority = 1", "c": "priority = 1"}, http_port=True)

    def leads_all_partitions(self, name):
        status, node = request(self.ports[name], "GET", "/api/v1/status")
        return status == 200 and any(each["leader_partitions"] == 4 for each in node["services"])

    def call(self, path, body=None, caller=None):
        """Reads an entity, or sends `body`, through node b. Returns the status and the JSON once the outcome is known."""
        method, headers = ("GET", {}) if body is None else ("POST", {"Idempotency-Key": str(uuid.uuid4())})
        if caller:
            headers["Bidder"] = caller

        def attempt():
            status, reply = request(self.http_ports["b"], method, "/api/v1/services/house/" + path, body, headers)
            return status is not None and status < 500 and (status, reply)

        return wait_for(f"the outcome of {path}", attempt)
