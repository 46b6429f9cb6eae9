#!/usr/bin/env python3
"""Usage: live_test.py KV AUCTION GUARD ECHO_ACTOR SINGLETON_DESK BALANCE

Sends known requests to real nodes, and checks their /metrics: promtool accepts the text, each request counts exactly
once, and every metric and label that the Grafana dashboard or an alert rule uses exists.
"""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import re
import socket
import ssl
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests" / "support"))
from browser import find_program
from cluster import PATIENCE_S, Cluster, free_port, wait_for

KV, AUCTION, GUARD, ECHO, DESK, BALANCE = (str(pathlib.Path(each).resolve()) for each in sys.argv[1:])
PROMTOOL = find_program("promtool")
labels_seen = collections.defaultdict(set, up=set())  # The label names of each metric of all nodes so far.


def expect(actual, expected, what):
    if actual != expected:
        raise AssertionError(f"{what}: expected {expected}, got {actual}")


def promtool(*arguments, text=None):
    result = subprocess.run([PROMTOOL, *arguments], input=text, capture_output=True, text=True)
    expect(result.returncode, 0, f"promtool {' '.join(arguments)}: {result.stdout}{result.stderr}")


class Node:
    def __init__(self, processes, name, tls):
        self.processes, self.name, self.tls = processes, name, tls
        self.admin, self.redis = processes.ports[name], processes.redis_ports.get(name)

    def http(self, path, body=None):
        """Returns the status and the text of the response, or (None, "") if there is no response."""
        connection = (http.client.HTTPSConnection("127.0.0.1", self.admin, timeout=PATIENCE_S, context=self.tls) if self.tls
                      else http.client.HTTPConnection("127.0.0.1", self.admin, timeout=PATIENCE_S))
        try:
            connection.request("GET" if body is None else "POST", path, body)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return None, ""
        finally:
            connection.close()

    def call(self, path, body, status=200):
        actual, text = self.http("/api/v1/services/" + path, body)
        expect(actual, status, f"{path} ({text})")

    def send_commands(self, *commands):
        """Sends a pipeline of Redis commands, and returns the replies as text."""
        with socket.create_connection(("127.0.0.1", self.redis), PATIENCE_S) as connection:
            connection.sendall("".join(each + "\r\n" for each in (*commands, "QUIT")).encode())
            return connection.makefile().read()

    def samples(self):
        """Returns the name, the labels and the value of each sample."""
        found = [(name, dict(re.findall(r'(\w+)="([^"]*)"', labels)), float(value))
                 for name, labels, value in re.findall(r"^(\w+)(\{.*\})? (\S+)$", self.http("/metrics")[1], re.M)]
        for name, labels, _ in found:
            labels_seen[name].update(labels)
        return found

    def values(self, metric, **wanted):
        return [value for name, labels, value in self.samples() if name == metric and wanted.items() <= labels.items()]

    def requests(self):
        return {(labels["type"], labels["outcome"]): value for name, labels, value in self.samples()
                if name == "understudy_requests_total" and value > 0}

    def expect_requests(self, expected):
        """Waits for the total, because a reply may leave the node just before its batch is counted."""
        wait_for(f"the counts {expected}", lambda: sum(self.requests().values()) >= sum(expected.values()))
        expect(self.requests(), expected, "the counted requests")
        promtool("check", "metrics", text=self.http("/metrics")[1])

    def kill(self):
        self.processes.kill(self.name)


@contextlib.contextmanager
def cluster(program, tables, names="abc", secure=False):
    """Starts the nodes, and yields them once all nodes are ready."""
    settings = 'profile = "lan"\n' + ('users = "users.toml"\nanonymous = "operate"\n' if secure else "") + tables
    listeners = {name: f'dns = "127.0.0.1:{free_port()}"' for name in names if program == BALANCE}
    with Cluster(program, settings, names, redis=program == KV, tls=secure, node_settings=listeners) as processes:
        if secure:
            for command in ["certs init --dir certs", "users add ann --role read --file users.toml",
                            *(f"certs node {name} --dir certs --config cluster.toml" for name in names)]:
                processes.run(*command.split(), check=True)
        tls = ssl.create_default_context(cafile=processes.directory / "certs/ca.crt") if secure else None
        processes.start(names)
        nodes = [Node(processes, name, tls) for name in processes.processes]
        for node in nodes:
            wait_for(f"node {node.name} to be ready", lambda: node.http("/readyz")[0] == 200 if program in (GUARD, BALANCE, ECHO)
                     else set(node.values("understudy_service_ready")) == {1})
        yield nodes


def check_pattern(pattern):
    settings = f'[timing]\nrequest_timeout_ms = 4000\n[service.kv]\nreplication = "{pattern}"\npartitions = 4'
    with cluster(KV, settings) as nodes:
        a, b, c = nodes
        replies = a.send_commands(*(f"SET key{i} x" for i in range(40)), "GET key1", "PING", "KEYS *", "GET",
                                  "MSET " + " ".join(f"key{i} y" for i in range(40)), *(f"JUNK{i}" for i in range(300)))
        expect(replies.count("+OK"), 41, f"the replies {replies}")
        a.call("kv/Command", '{"arguments":["GET","key1"]}')
        a.call("kv/Command", '{"arguments":["KEYS","*"]}')
        a.call("kv/Command", "not JSON", 400)
        a.call("kv/Junk", "{}", 404)
        a.call("junk/Junk", "{}", 404)
        a.expect_requests({("set", "done"): 40, ("get", "done"): 1, ("keys", "done"): 1, ("get", "rejected"): 1,
                           ("mset", "rejected"): 1, ("other", "rejected"): 301, ("Command", "done"): 2,
                           ("Command", "rejected"): 1})
        expect(a.values("understudy_request_duration_seconds_count", type="set"), [40], "the timed requests")
        for each in (b, c):
            each.expect_requests({})
        for stage in ("handler", "commit", "fsync"):
            counts = [each.values(f"understudy_{stage}_duration_seconds_count") for each in nodes]
            expect([len(each) for each in counts], [1, 1, 1], f"the number of {stage} histograms")
            expect(sum(map(sum, counts)) > 0, True, f"the {stage} histograms have observations")
        if pattern == "leader-follower":
            won = sum(sum(each.values("understudy_elections_won_total")) for each in nodes)
            expect(won >= 4, True, "each partition has had an election")

        c.kill()
        wait_for("a write without node c", lambda: a.send_commands("SET late x").count("+OK") == 2)
        wait_for("the lag of node c", lambda: any(
            sum(each.values("understudy_replication_lag_seconds", peer="c")) > 0 for each in (a, b)))
        wait_for("the finding about node c", lambda: a.values("understudy_findings", code="node_unreachable", level="degraded") == [1])
        wait_for("a leader for each partition", lambda: sum(a.values("understudy_findings", level="unavailable")) == 0)
        if pattern == "leader-leader":
            return  # A single node keeps serving.
        b.kill()
        wait_for("the service to be unready", lambda: a.values("understudy_service_ready") == [0])
        wait_for("an outage", lambda: sum(a.values("understudy_findings", level="unavailable")))
        expect(a.send_commands("INCR n")[0], "-", "the reply without a majority")
        outcomes = wait_for("the count", lambda: [(key[1], n) for key, n in a.requests().items() if key[0] == "incr"])
        expect(outcomes in ([("unavailable", 1)], [("unknown", 1)]), True, f"{outcomes} is one unanswered request")


def check_entities():
    with cluster(AUCTION, "[service.house]", "a", secure=True) as (a,):
        a.call("house/account/ann/Deposit", '{"amount":100}', 403)
        a.call("house/auction/hat/Bid", '{"amount":10}', 403)
        a.call("house/auction/hat/Open", '{"lastsMs":1}')
        a.call("house/auction/none", None, 404)
        expect(a.http("/api/v1/dead-letters/house")[0], 200, "the list of dead letters")
        # The relay fires the timer that closes the auction.
        reads = []
        wait_for("the auction to close", lambda: reads.append(a.http("/api/v1/services/house/auction/hat")[1])
                 or json.loads(reads[-1])["phase"] != "open")
        wait_for("the relay's metrics", lambda: a.values("understudy_dead_letters"))
        a.expect_requests({("account.Deposit", "rejected"): 1, ("auction.Bid", "rejected"): 1, ("auction.Open", "done"): 1,
                           ("auction.read", "done"): 1 + len(reads)})


def check_actor_and_singleton():
    for program, service, request in [(ECHO, "echo", "Echo"), (DESK, "tickets", "Take")]:
        with cluster(program, "", "ab") as nodes:
            if program == DESK:  # The first lease can take longer than a request may wait.
                wait_for("an instance", lambda: any(sum(each.values("understudy_singleton_starts_total")) for each in nodes))
            for each in nodes:
                each.call(f"{service}/{request}", "{}")
                each.call(f"{service}/{request}", "not JSON", 400)
            for each in nodes:
                each.expect_requests({(request, "done"): 1, (request, "rejected"): 1})


def check_guard():
    with cluster(GUARD, '[vip]\nsafety = "heartbeat"\naddresses = []\n[hook]\nactive = ["/bin/true"]', "ab") as nodes:
        for metric in ("understudy_vip_active", "understudy_vip_standby_ready"):
            wait_for(f"one node with {metric}", lambda: sorted(sum((each.values(metric) for each in nodes), [])) == [0, 1])
        for each in nodes:
            each.expect_requests({})


def check_balance():
    with cluster(BALANCE, f'[zone]\nname = "example.test"\n[[backend]]\nname = "web"\naddress = "127.0.0.1:{free_port()}"', "a") as (a,):
        wait_for("the dead backend", lambda: a.values("understudy_name_backends_alive", name="example.test") == [0])
        wait_for("the finding", lambda: a.values("understudy_findings", code="name_down") == [1])
        a.expect_requests({})


def check_queries():
    dashboard = json.loads((ROOT / "deploy/grafana/understudy.json").read_text())
    targets = [target for panel in dashboard["panels"] for target in panel.get("targets", [])]
    expressions = [re.sub(r"\$__\w+", "5m", each["expr"]) for each in targets]
    with tempfile.NamedTemporaryFile("w") as file:
        rules = [{"record": f"query:{i}", "expr": each} for i, each in enumerate(expressions)]
        json.dump({"groups": [{"name": "dashboard", "rules": rules}]}, file)
        file.flush()
        promtool("check", "rules", file.name)

    alerts = (ROOT / "deploy/prometheus/alerts.yml").read_text().split("- alert: ")[1:]
    tested = (ROOT / "deploy/prometheus/alerts_test.yml").read_text()
    expect([each.split()[0] for each in alerts if f"alertname: {each.split()[0]}\n" not in tested], [], "untested alerts")
    queries = alerts + [each["expr"] + " " + each["legendFormat"] for each in targets]
    queries += [each["query"] for each in dashboard["templating"]["list"] if each["type"] == "query"]
    problems = []
    for query in queries:
        metrics = re.findall(r"\b(?:understudy_\w+|process_\w+|up\b(?=\{))", query)
        used = re.findall(r'by \(([^)]*)\)|(\w+)=~?"|\{\{(\w+)\}\}|\$labels\.(\w+)', query)
        known = {"job", "instance"}.union(*(labels_seen.get(each, ()) for each in metrics))
        unknown = [each for each in metrics if each not in labels_seen]
        unknown += [each for each in re.findall(r"\w+", " ".join(map(" ".join, used))) if each not in known]
        if unknown or not metrics:
            problems.append((unknown, query))
    expect(problems, [], "queries with metrics or labels that no node exports")


with concurrent.futures.ThreadPoolExecutor(3) as pool:  # The checks mostly wait for timeouts.
    checks = [pool.submit(check_pattern, each) for each in ("leader-follower", "leaderless", "leader-leader")]
    checks += map(pool.submit, (check_entities, check_actor_and_singleton, check_guard, check_balance))
for finished in checks:
    finished.result()
check_queries()
