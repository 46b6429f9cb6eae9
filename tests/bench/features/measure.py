#!/usr/bin/python3
"""Times large inputs of single features, each against a peer or a simpler operation, and prints the table in Markdown.

A figure is the CPU time of all nodes for one operation, less what they use while idle, with the data on tmpfs. The two sides of a
ratio take turns, and each shows its median. A wrong reply ends the script. The table takes about a minute,
and several with --variants.
"""
import argparse
import contextlib
import functools
import http.client
import itertools
import json
import pathlib
import socket
import statistics
import subprocess
import sys
import time
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

sys.dont_write_bytecode = True
HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parents[1] / "support"), str(HERE.parent / "entity")]
import speed
from cluster import PATIENCE_S, Cluster

JSON, CAPNP = "application/json", "application/x-capnp"
HEARTBEAT_SECONDS = 0.1  # That of the profile lan.
SETTLE_SECONDS = 0.05  # Lets the other replicas finish a write that a client has seen acknowledged.
FILL_COUNT_MAX = 5_000  # One request may store or send this many, and one trim() deletes as many.

Document = dict[str, Any]
Timing = Callable[[], float]  # Measures, and returns the CPU time of one operation in microseconds.
options = argparse.Namespace()
script_exits = contextlib.ExitStack()


# -- Timing and the table --


def cpu_us(pid: int) -> float:
    """Returns the CPU time of a process. /proc would count it in ticks, or omit the threads that have ended."""
    clock = (~pid << 3) | 2  # Linux's clock_getcpuclockid(), which Python lacks.
    return time.clock_gettime_ns(clock) / 1000


def repeat(operation: Callable[[], object]) -> int:
    """Runs `operation` for the length of a timing, but at least once. Returns the number of runs."""
    end = time.monotonic() + options.seconds
    runs = 0
    while runs == 0 or time.monotonic() < end:
        operation()
        runs += 1
    return runs


def require(actual: object, expected: object) -> None:
    if actual != expected:
        raise RuntimeError(f"expected {expected!r:.300}, but got {actual!r:.300}")


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 10 else f"{value:.1f}" if value >= 2 else f"{value:.2f}"


def compare(operation: str, timing: Timing, against: str, baseline: Timing, goal: float | None = None) -> None:
    """Measures and prints one line of the table."""
    rounds = [(timing(), baseline()) for _ in range(options.rounds)]
    cost = statistics.median(own for own, _ in rounds)
    base = statistics.median(other for _, other in rounds)
    ratio = number(cost / base) if min(cost, base) > 0 else "lost in noise; raise --seconds"
    print(f"| {operation} | {number(cost)} | {against} | {number(base)} | {ratio} | {goal or ''} |", flush=True)


def per(count: int, timing: Timing) -> Timing:
    """Turns the timing of `count` operations into that of one."""
    return lambda: timing() / count


# -- The nodes and the peers --


class Connection:
    """Sends each request in one write. http.client would send the body apart, and so wake the node twice."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def send(self, path: str, body: bytes = b"{}", *, method: str = "POST", content_type: str = JSON, accept: str = JSON) -> None:
        head = (f"{method} /api/v1/services/{path} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                f"Content-Type: {content_type}\r\nAccept: {accept}\r\nContent-Length: {len(body)}\r\n\r\n")
        self.socket.sendall(head.encode() + body)

    def receive(self) -> bytes:
        with http.client.HTTPResponse(self.socket) as response:
            response.begin()
            body = response.read()
        if response.status != 200:
            raise RuntimeError(f"status {response.status}: {body!r:.500}")
        return body


class Nodes:
    """A running cluster. All requests go to node a, which leads."""

    def __init__(self, cluster: Cluster, exits: contextlib.ExitStack) -> None:
        self.cluster, self.exits = cluster, exits
        self.connection = self.connect()
        self.keys = (f"k{index}" for index in itertools.count())

    def connect(self) -> Connection:
        connection = Connection(self.cluster.ports["a"])
        self.exits.enter_context(connection.socket)
        return connection

    def new_entity(self, kind: str) -> str:
        """Returns the path of an entity that no request has used yet."""
        return f"{kind}/{next(self.keys)}"

    def exchange(self, path: str, body: bytes = b"{}", **headers: str) -> bytes:
        self.connection.send(path, body, **headers)
        return self.connection.receive()

    def call(self, path: str, **fields: object) -> Any:
        return json.loads(self.exchange(path, to_json(fields)))

    def drain(self) -> None:
        """Waits until all messages and effects are erased."""

        def outboxes(field: str) -> int:
            return sum(each[field] for each in json.loads(self.cluster.get("a", "/api/v1/status"))["outboxes"])

        self.cluster.wait_until("empty outboxes", lambda: outboxes("messages") == 0, interval_s=0.1)
        require(outboxes("dead_letters"), 0)

    def used_us(self) -> float:
        return sum(cpu_us(process.pid) for process in self.cluster.processes.values())

    @functools.cached_property
    def idle_us_per_second(self) -> float:
        """Takes a median, because the work that follows a start would distort a mean."""

        def sample() -> float:
            before, started = self.used_us(), time.monotonic()
            time.sleep(HEARTBEAT_SECONDS)
            return (self.used_us() - before) / (time.monotonic() - started)

        return statistics.median(sample() for _ in range(7))

    def cost(self, work: Callable[[], int]) -> float:
        """Returns the CPU time of one operation. `work` returns how many operations it has run."""
        idle_us_per_second = self.idle_us_per_second
        before, started = self.used_us(), time.monotonic()
        operations = work()
        time.sleep(SETTLE_SECONDS)
        return (self.used_us() - before - idle_us_per_second * (time.monotonic() - started)) / operations

    def timing(self, operation: Callable[[], object]) -> Timing:
        return lambda: self.cost(lambda: repeat(operation))

    def counting(self, path: str, batch: int = 1) -> Timing:
        """Times a request whose replies count up from 1, in whole batches."""
        values = itertools.count(1)

        def call_batch() -> None:
            for value in itertools.islice(values, batch):
                require(self.call(path), {"value": value})

        return per(batch, self.timing(call_batch))

    def peer(self, job: str, *arguments: str | bytes) -> Timing:
        """Times the process of a job of feature_peers.cpp, which ends with the nodes. Passes bytes in a file."""
        words = []
        for argument in arguments:
            if isinstance(argument, bytes):
                file = self.cluster.directory / next(self.keys)
                file.write_bytes(argument)
                argument = str(file)
            words.append(argument)
        command = [options.build / "tests/feature_peers", job, *words]
        process = self.exits.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

        def run(count: int) -> None:
            assert process.stdin and process.stdout
            print(count, file=process.stdin, flush=True)
            require(process.stdout.readline(), "done\n")

        def timing() -> float:
            batch = 10  # Spreads the cost of the pipes.
            before = cpu_us(process.pid)
            batches = repeat(lambda: run(batch))
            return (cpu_us(process.pid) - before) / (batches * batch)

        run(1)  # Waits until the job is prepared.
        return timing


@contextlib.contextmanager
def running(names: str = "a", *, state: str = "memory", merged: str = "leader-follower") -> Iterator[Nodes]:
    """`merged` is the replication of the service of that name."""
    settings = (f'profile = "lan"\n[service.entities]\nstate = "{state}"\n[service.merged]\nreplication = "{merged}"\n'
                f'[service.records]\nstate = "{state}"')
    program = options.build / "tests/feature_nodes"
    with (Cluster(program, settings, names, node_settings={"a": "priority = 2"}, parent_directory="/dev/shm") as cluster,
          contextlib.ExitStack() as exits):
        cluster.start(names)
        speed.wait_for_leaders(cluster)
        yield Nodes(cluster, exits)


started_nodes: dict[tuple[str, str], Nodes] = {}


def shared_nodes(names: str = "a", state: str = "memory") -> Nodes:
    """Returns nodes that run until the script ends, because a start takes seconds. For rows that other records do not affect."""
    if (names, state) not in started_nodes:
        started_nodes[names, state] = script_exits.enter_context(running(names, state=state))
    nodes = started_nodes[names, state]
    nodes.connection = nodes.connect()  # A node closes a connection that stays idle.
    return nodes


def chunks(count: int) -> Iterator[dict[str, int]]:
    """Divides the ids below `count` among requests."""
    for first in range(0, count, FILL_COUNT_MAX):
        yield {"first": first, "count": min(FILL_COUNT_MAX, count - first)}


# -- Requests and replies --


def to_json(document: Document, is_escaped: bool = False) -> bytes:
    return json.dumps(document, separators=(",", ":"), ensure_ascii=is_escaped).encode()


def items(count: int, name: str = "item-00000") -> Document:
    return {"items": [{"id": 100_000 + i, "name": f"{name}{i:05}", "price": 10.25 + i % 90, "count": i % 100, "active": i % 2 == 0}
                      for i in range(count)]}


def readings(count: int) -> Document:
    union_members: list[Document] = [{"missing": None}, {"level": 0.5}]
    return {"readings": [{"serial": str(2**60 + i), "unit": "pascal", "digest": f"{i:08x}", "place": {"floor": -2, "room": i},
                          "samples": [i / 7, -i / 3], "labels": ["north", "roof"], **union_members[i % 2]} for i in range(count)]}


def text(size: int, sentence: str = "The quick brown fox jumps over the lazy dog. ", is_escaped: bool = False) -> Document:
    """Returns a payload whose JSON has about `size` bytes."""
    sentence_size = len(json.dumps(sentence, ensure_ascii=is_escaped).encode()) - len('""')
    return {"text": sentence * (size // sentence_size)}


def shapes_of_structs() -> dict[str, Document]:
    shapes = {"12,000 structs": items(12_000)}
    if options.variants:
        shapes["12,000 structs with Cyrillic names"] = items(12_000, "товар")
        shapes["12,000 structs with Chinese names"] = items(12_000, "商品名-")
        shapes["5,000 structs with other field types"] = readings(5_000)
    return shapes


class Payload:
    """A body in both encodings, and the timings of its ways through the nodes."""

    def __init__(self, nodes: Nodes, document: Document, is_escaped: bool = False) -> None:
        self.nodes, self.size = nodes, sum(len(each.encode() if isinstance(each, str) else each) for each in document.values())
        self.box = nodes.new_entity("entities/box")
        self.requests = {JSON: to_json(document, is_escaped)}
        nodes.exchange(f"{self.box}/Payload", self.requests[JSON])
        self.replies = {encoding: nodes.exchange(f"{self.box}/Fetch", accept=encoding) for encoding in (JSON, CAPNP)}
        self.requests[CAPNP] = self.replies[CAPNP]

        # A timing only compares the bytes of its replies with these, so check here that they mean the document.
        require(json.loads(self.replies[JSON]), document)
        other_box = nodes.new_entity("entities/box")
        nodes.exchange(f"{other_box}/Payload", self.replies[CAPNP], content_type=CAPNP)
        require(nodes.call(f"{other_box}/Fetch"), document)

    def request(self, encoding: str) -> Timing:
        send = functools.partial(self.nodes.exchange, "entities/gauge/any/Payload", self.requests[encoding], content_type=encoding)
        return self.nodes.timing(lambda: require(json.loads(send()), {"value": self.size}))

    def reply(self, encoding: str) -> Timing:
        return self.nodes.timing(lambda: require(self.nodes.exchange(f"{self.box}/Fetch", accept=encoding), self.replies[encoding]))

    def in_json(self) -> dict[str, Timing]:
        return {"a request in JSON": self.request(JSON), "a reply in JSON": self.reply(JSON)}

    def in_capnp(self) -> dict[str, Timing]:
        body, address, key = self.requests[CAPNP], f"127.0.0.1:{self.nodes.cluster.ports['a']}", self.box.rpartition("/")[2]
        return {"a request in Cap'n Proto": self.request(CAPNP), "a reply in Cap'n Proto": self.reply(CAPNP),
                "a request, in the C++ client": self.nodes.peer("send", body, address),
                "a reply, in the C++ client": self.nodes.peer("fetch", body, address, key)}


def compare_sizes(size: str, large: dict[str, Timing], small_size: str, small: dict[str, Timing]) -> None:
    for way in large:
        compare(f"{way}: {size}", large[way], small_size, small[way])


def json_row() -> None:
    nodes = shared_nodes()
    for shape, document in shapes_of_structs().items():
        payload = Payload(nodes, document)
        for (way, timing), job in zip(payload.in_json().items(), ("parse-json", "write-json")):
            compare(f"{way}: {shape}", timing, "RapidJSON", nodes.peer(job, payload.requests[JSON]), goal=2)
    if options.variants:
        compare_sizes("12,000 structs", Payload(nodes, items(12_000)).in_json(), "12 structs", Payload(nodes, items(12)).in_json())


def capnp_row() -> None:
    nodes = shared_nodes()
    for shape, document in shapes_of_structs().items():
        payload = Payload(nodes, document)
        deep_copy = nodes.peer("copy", payload.requests[CAPNP])
        for way, timing in payload.in_capnp().items():
            compare(f"{way}: {shape}", timing, "a deep copy", deep_copy, goal=10)
    if options.variants:
        compare_sizes("12,000 structs", Payload(nodes, items(12_000)).in_capnp(), "12 structs", Payload(nodes, items(12)).in_capnp())


def text_row() -> None:
    size, against, chinese = 900_000, "the same in Cap'n Proto", "敏捷的棕色狐狸跳过了那只懒狗。"
    nodes = shared_nodes()
    latin = Payload(nodes, text(size))
    payloads = {"text": latin}
    if options.variants:
        payloads["Cyrillic text"] = Payload(nodes, text(size, "Съешь же ещё этих мягких французских булок. "))
        payloads["Chinese text"] = Payload(nodes, text(size, chinese))
        payloads["Chinese text in escapes"] = Payload(nodes, text(size, chinese, is_escaped=True), is_escaped=True)
        payloads["text with quotes and lines"] = Payload(nodes, text(size, 'The fox said "jump" to the lazy dog.\n'))
    for shape, payload in payloads.items():
        compare(f"a request in JSON: 900 KB of {shape}", payload.request(JSON), against, payload.request(CAPNP), goal=2.5)
        if options.variants:
            compare(f"a reply in JSON: 900 KB of {shape}", payload.reply(JSON), against, payload.reply(CAPNP))
    if options.variants:
        compare_sizes("900 KB of text", latin.in_json(), "900 bytes", Payload(nodes, text(900)).in_json())


# -- Merged fields --


def tally_timings(nodes: Nodes, field: str, size: int) -> dict[str, Timing]:
    """Returns the timings by request, for a Tally whose list `field` has an even `size`."""
    tally = nodes.new_entity("merged/tally")
    nodes.call(f"{tally}/Populate", **{field: size})

    def add_and_remove() -> None:
        require(nodes.call(f"{tally}/Toggle"), {"value": size + 1})
        require(nodes.call(f"{tally}/Toggle"), {"value": size})

    return {"Touch": nodes.counting(f"{tally}/Touch"), "Vote": nodes.counting(f"{tally}/Vote"),
            "Peek": nodes.timing(lambda: require(nodes.call(f"{tally}/Peek"), {"value": size})),
            "Toggle": per(2, nodes.timing(add_and_remove))}


def merged_row() -> None:
    shapes = {"names": "set"} | ({"numbers": "set of numbers", "choices": "map"} if options.variants else {})
    for replication in ("leader-leader", "leaderless") if options.variants else ("leader-leader",):
        with running("abc", merged=replication) as nodes:
            for field, shape in shapes.items():
                large, small = tally_timings(nodes, field, 10_000), tally_timings(nodes, field, 10)
                lines: list[tuple[str, str, float | None]] = [("a counter beside", "Touch", 4), ("a query of", "Peek", 3)]
                if options.variants and field == "names":
                    lines.append(("adding or removing an element of", "Toggle", None))
                if field == "choices":
                    lines.append(("a counter in", "Vote", None))
                for operation, request, goal in lines:
                    compare(f"{replication}: {operation} a merged {shape} of 10,000", large[request], "of 10", small[request], goal)


# -- Tables, records and keys --


def engines() -> dict[str, str]:
    """Maps each value of `state` to what a line says about it."""
    return {"memory": ""} | ({"rocksdb": " on RocksDB"} if options.variants else {})


def post_timing(nodes: Nodes, clients: list[Connection], earlier_posts: int) -> Timing:
    """Each post adds to the earlier ones, so each timing has a new room, and makes only two posts for each client."""

    def post(room: str) -> int:
        for _ in range(2):
            for client in clients:
                client.send(f"{room}/Post")
            for client in clients:
                require(json.loads(client.receive()), {"value": 100})
        return 2 * len(clients)

    def timing() -> float:
        room = nodes.new_entity("entities/room")
        for chunk in chunks(earlier_posts):
            nodes.call(f"{room}/Fill", **chunk)
            require(nodes.call(f"{room}/Post"), {"value": 100})
        return nodes.cost(lambda: post(room))

    return timing


def trim_row() -> None:
    for state, where in ({"rocksdb": "on RocksDB"} | ({"memory": "in memory"} if options.variants else {})).items():
        with running(state=state) as nodes:
            clients = [nodes.connect() for _ in range(50)]
            for posts in (10_000, 100_000) if options.variants else (10_000,):
                compare(f"`append()` and `trim()` {where}, after {posts:,} posts", post_timing(nodes, clients, posts),
                        "after 100", post_timing(nodes, clients, 100), goal=3)


def scan_timing(nodes: Nodes, receiver: str, count: int) -> Timing:
    """Stores `count` items in `receiver`, and times a scan of all of them."""
    for chunk in chunks(count):
        nodes.call(f"{receiver}/Fill", **chunk)

    def scan() -> None:
        pages = [nodes.call(f"{receiver}/Scan")]
        while cursor := pages[-1]["cursor"]:
            pages.append(nodes.call(f"{receiver}/Scan", cursor=cursor))
        require(sum(page["idSum"] for page in pages), count * (count - 1) // 2)

    return nodes.timing(scan)


def scan_row() -> None:
    count = 100_000
    for state, where in engines().items():
        nodes = shared_nodes("a", state)
        table = scan_timing(nodes, nodes.new_entity("entities/room"), count)
        sqlite = per(count, nodes.peer("scan", str(count)))
        compare(f"a row of a scan of 100,000{where}", per(count, table), "SQLite", sqlite, goal=3)
        if options.variants:
            compare(f"a scan of 100,000 rows{where}", table, "of 100", scan_timing(nodes, nodes.new_entity("entities/room"), 100))

            # A scan covers the whole service, so each size needs nodes of its own.
            with running(state=state) as many, running(state=state) as few:
                compare(f"`records::scan()` of 100,000 records{where}", scan_timing(many, "records", count),
                        "of 100", scan_timing(few, "records", 100))


def listing_timing(nodes: Nodes, count: int) -> Timing:
    """Creates `count` entities, and times all pages of the list for a prefix that one of them has."""
    for chunk in chunks(count):
        burst(nodes, "counters", **chunk)
    nodes.drain()
    key = f"item-{count // 2:010}"

    def list_keys() -> None:
        keys, query = [], {"prefix": key}
        while True:
            page = json.loads(nodes.exchange(f"entities/counter?{urllib.parse.urlencode(query)}", b"", method="GET"))
            keys += page.get("keys", [])
            if not page.get("cursor"):
                return require(keys, [key])
            query["cursor"] = page["cursor"]

    return nodes.timing(list_keys)


def keys_row() -> None:
    for state, where in engines().items():
        with running(state=state) as many:
            large = listing_timing(many, 100_000)
            for count, goal in ((1_000, 3), (100, None)) if options.variants else ((1_000, 3),):
                with running(state=state) as few:
                    compare(f"listing one key by its prefix among 100,000{where}", large,
                            f"among {count:,}", listing_timing(few, count), goal)


# -- Messages and effects --


def burst(nodes: Nodes, receiver: str, count: int, first: int = 0) -> None:
    """Sends pings from one handler, and waits until all have arrived."""
    sender = "entities/sender/one"
    expected = nodes.call(f"{sender}/Peek")["value"] + count
    nodes.call(f"{sender}/Burst", receiver=receiver, first=first, count=count)

    # The nodes' time includes these queries, so they are rare.
    deadline = time.monotonic() + PATIENCE_S
    arrived = 0
    while arrived < expected and time.monotonic() < deadline:
        time.sleep(0.02)
        arrived = nodes.call(f"{sender}/Peek")["value"]
    require(arrived, expected)


def burst_timing(nodes: Nodes, receiver: str, count: int = 1_000) -> Timing:
    """Times a whole burst, including the erasure of its messages."""

    def work() -> int:
        bursts = repeat(lambda: burst(nodes, receiver, count))
        nodes.drain()
        return bursts

    burst(nodes, receiver, 1)  # A new leader starts no effect for one election timeout.
    nodes.drain()
    return lambda: nodes.cost(work)


def effects_row() -> None:
    for state, where in engines().items():
        nodes = shared_nodes("abc", state)
        message, effect, relayed = (per(1_000, burst_timing(nodes, each)) for each in ("counters", "unorderedEffect", "relays"))
        compare(f"an empty effect{where}, 1,000 at once, unordered", effect, "a message", message, goal=4)
        # A message makes each entity send its effect, and is not part of the effect's cost.
        compare("the same in order, from as many entities", lambda: relayed() - message(), "a message", message, goal=4)
        if options.variants and state == "memory":
            for kind, receiver in ("messages", "counters"), ("unordered effects", "unorderedEffect"):
                compare(f"5,000 {kind} at once", burst_timing(nodes, receiver, 5_000), "5", burst_timing(nodes, receiver, 5))


def ordered_row() -> None:
    for state, where in engines().items():
        nodes = shared_nodes("abc", state)
        message, effect = (per(1_000, burst_timing(nodes, each)) for each in ("counters", "orderedEffect"))
        compare(f"an empty effect{where}, 1,000 at once, in order from one entity", effect, "a message", message, goal=24)
        if options.variants and state == "memory":
            compare("5,000 effects in order", burst_timing(nodes, "orderedEffect", 5_000), "5", burst_timing(nodes, "orderedEffect", 5))


# -- Large states --


def touch_timing(nodes: Nodes, request: str, **fields: object) -> Timing:
    """Times the change of a counter in a state that `request` has filled."""
    box = nodes.new_entity("entities/box")
    nodes.call(f"{box}/{request}", **fields)
    # Sixteen writes of 1 MB fill a segment of the log, so each timing pays its share of the new segments.
    return nodes.counting(f"{box}/Touch", batch=16)


def state_row() -> None:
    item_bytes = 48
    for state, where in engines().items():
        nodes = shared_nodes("abc", state)
        plain, large = touch_timing(nodes, "Fill", count=0), touch_timing(nodes, "Fill", count=1_000_000 // item_bytes)
        compare(f"one field of a state of 1 MB{where}", large, "a plain write", plain, goal=12)
        if options.variants:
            small = touch_timing(nodes, "Fill", count=1_000 // item_bytes)
            compare(f"one field of a state of 1 MB{where}", large, "of 1 KB", small)
            compare("the same, if the state is one text", touch_timing(nodes, "Payload", **text(1_000_000)),
                    "a plain write", plain, goal=12)


ROWS = {each.__name__.removesuffix("_row"): each
        for each in (json_row, capnp_row, text_row, merged_row, trim_row, scan_row, keys_row, effects_row, ordered_row, state_row)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path, help="a build directory with the targets feature_nodes and feature_peers")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS)
    parser.add_argument("--variants", action="store_true",
                        help="adds other field types, scripts, patterns and engines, and inputs a thousand times smaller")
    parser.add_argument("--rounds", type=int, default=3, help="the timings of each side of a ratio")
    parser.add_argument("--seconds", type=float, default=0.2, help="the length of one timing")
    parser.parse_args(namespace=options)

    print("\n| operation | CPU time, µs | against | its CPU time, µs | ratio | goal |\n|---|---|---|---|---|---|")
    with script_exits:
        for row in options.rows:
            ROWS[row]()


if __name__ == "__main__":
    main()
