#!/usr/bin/env python3
"""Checks that a kv cluster serves a light client beside each of several hostile inputs.

Usage: hostile_test.py KV_PROGRAM [CASE]... [options]
       hostile_test.py CHAT_PROGRAM --lines [CASE]...
       hostile_test.py FLOODED_PROGRAM --floods [CASE]...

Each case starts three node processes with memory_max = "256MiB", the profile lan, TLS and users.
The offender talks to one follower. The light client is a separate process. It reads and writes its
own keys through the Redis port of every node and the HTTP port of that follower. On each of these
paths it sends 100 requests per second over ten connections, and replaces about one connection per
second. A latency counts from the time at which the request was due. The hostile input and the
measurement start once the light client has connected.

A case fails if a node dies, if a node's peak (VmHWM) reaches the limit, if the light client is
refused for lack of memory, or if a path takes no write while the offender keeps its connections.
The light client's other errors, its p99 and the elections depend on the machine's speed, and are
only printed. On an idle machine, expect no errors, less than 250 ms, and no election.

The cases all-at-once and all-at-once-12 fill the nodes, with 1 and 12 partitions, and then send all
inputs together. There, probes, a delete and an operator's command must succeed in place of the
light client.

With --lines, the offender attacks the chat's port `lines`, which has an actor for each connection,
first without TLS and then with TLS. The light client has another IP address and a room of its own.
It posts ten times per second, and must get a post through on a new connection during the attack.

With --floods, the offender floods the idempotency keys or the calls of a port, with 1 and with 12
partitions. 99 % of a quiet client's requests must succeed at every port (floods.py).
"""
import argparse, collections, concurrent.futures, contextlib, http.client, itertools, json
import multiprocessing, pathlib, re, resource, socket, ssl, sys, threading, time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "chat"))
from cluster import PATIENCE_S, Cluster
from floods import FLOODS, run_flood
from lines import ChatCluster

NODES = "abc"
USERS = {"ann": "operate", "writer": "write", "reader": "read", "shop": "write --prefix shop:",
         "bank": "write --prefix bank:", "peek": "read --prefix shop:"}
LIMIT_MIB = 256
LOGIN_BUDGET_MIB = 8  # For the connections without a login at one port, and again for its TLS handshakes.
HOLD = 1.5  # For this long, an offender leaves its replies unread, and its connections open after the input.
PERIOD = 0.1  # Between two requests on one connection of the light client.
POOL = 10  # The light client's connections on one path.
ROW = "{:25} {:>9} {:>7} {:>9}  {:14} {:5} {}"


def encode(*words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Redis:
    def __init__(self, cluster, node, user):
        self.socket = cluster.connect(cluster.redis_ports[node])
        self.replies = self.socket.makefile("rb")
        self.login = self.run("AUTH", cluster.secrets[user]) if user else None

    def read(self):
        """Reads one reply, and returns its first line, or the first error inside the reply."""
        line = self.replies.readline().decode("latin-1").rstrip()
        if not line:
            raise ConnectionError("closed")
        if line[0] == "$" and line != "$-1":
            self.replies.read(int(line[1:]) + 2)
        inner = [self.read() for _ in range(int(line[1:]))] if line[0] == "*" else []
        return next((each for each in inner if each[0] == "-"), line)

    def run(self, *words):
        return self.pipeline([words])[0]

    def pipeline(self, commands):
        self.socket.sendall(b"".join(encode(*words) for words in commands))
        return [self.read() for _ in commands]

    def close(self):
        self.replies.close()
        self.socket.close()


class Http(http.client.HTTPSConnection):
    def __init__(self, cluster, node, user):
        super().__init__("127.0.0.1", cluster.ports[node], timeout=PATIENCE_S, context=cluster.tls)
        self.login = {"Authorization": "Bearer " + cluster.secrets[user]}
        self.connect()

    def start(self, path, body=None, headers={}):
        self.request("GET" if body is None else "POST", path, body, self.login | headers)
        return self

    def read(self):
        """Returns the body after the status 200, and otherwise an error in the form of Redis."""
        response = self.getresponse()
        body = response.read().decode()
        return body if response.status == 200 else f"-{response.status} {body}"

    def run(self, *words, headers={}):
        return self.start("/api/v1/services/kv/Command", json.dumps({"arguments": words}), headers).read()


def attempt(action, *arguments):
    """Returns the result of `action`, or its exception as an error in the form of Redis."""
    try:
        return action(*arguments)
    except (OSError, http.client.HTTPException) as error:
        return f"-({error})"


def is_error(reply):
    return reply.startswith(("-", '{"error"'))


class HostileCluster(Cluster):
    def __init__(self, options, partitions):
        settings = f'memory_max = "{LIMIT_MIB}MiB"' + (f"\nhttp_threads = {options.http_threads}" if options.http_threads else "")
        super().__init__(options.program,
                         f'profile = "lan"\nusers = "users.toml"\n[service.kv]\nfailover = "active-active"\n'
                         f'replication = "{options.replication}"\npartitions = {partitions}'
                         + ("" if options.replication == "leader-follower" else "\n[kv]\nallow_two_winners = true"),
                         redis=True, tls=True, node_settings=dict.fromkeys(NODES, settings))
        self.held, self.offenders = [], []
        self.kv("certs init --dir certs")
        for node in NODES:
            self.kv(f"certs node {node} --dir certs --host 127.0.0.1")
        self.secrets = {user: self.kv(f"users add {user} --role {role} --file users.toml").split()[-1]
                        for user, role in USERS.items()}
        self.tls = ssl.create_default_context(cafile=self.directory / "certs/ca.crt")

    def __exit__(self, *error):
        self.kill_all()  # Ends an unfinished input.
        for each in self.offenders:
            each.join()
        for each in self.held:
            each.close()
        super().__exit__(*error)

    def kv(self, words):
        return self.run(*words.split(), "--config", self.config.name, check=True)

    def start_and_choose_target(self):
        self.start(NODES)
        for node in NODES:
            self.insist(f"node {node} to be ready", self.fetch, node, "/readyz")
        statuses = {node: json.loads(self.insist("the status", self.fetch, node, "/api/v1/status")) for node in NODES}
        self.target = next((node for node in NODES if statuses[node]["services"][0].get("role") != "leader"), "a")

    def insist(self, what, action, *arguments):
        """Repeats `action` until its reply is no error, which a slow machine can cause. Returns that reply."""
        def succeeds():
            assert self.processes, "the case has ended"
            return not is_error(reply := attempt(action, *arguments)) and reply
        try:
            return self.wait_until(what, succeeds)
        except TimeoutError as error:  # attempt() would take this for a broken connection.
            raise AssertionError(error) from None

    def fetch(self, node, path):
        with contextlib.closing(Http(self, node, "ann")) as client:
            return client.start(path).read()

    def command(self, kind, node, user, *words, **options):
        """Runs one command on a new connection of the class `kind`."""
        with contextlib.closing(kind(self, node, user)) as client:
            return client.run(*words, **options)

    def connect(self, port, uses_tls=True, source=None):
        plain = socket.create_connection(("127.0.0.1", port), PATIENCE_S, source and (source, 0))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.tls.wrap_socket(plain, server_hostname="127.0.0.1") if uses_tls else plain

    def hold(self, connection):
        """Keeps a connection of the offender open until the end of the case."""
        self.held.append(connection)
        return connection

    def redis(self, user):
        return self.hold(Redis(self, self.target, user))

    def http(self, user):
        return self.hold(Http(self, self.target, user))

    def elections(self):
        """Returns the number of elections that the nodes have started."""
        pages = "".join(self.insist("the metrics", self.fetch, node, "/metrics") for node in NODES)
        return sum(map(int, re.findall(r"^understudy_elections_started_total\S* (\d+)", pages, re.M)))

    def memory_mib(self, node, field):
        """Returns the resident size (VmRSS) or its peak (VmHWM), or None if the node has died."""
        with open(f"/proc/{self.processes[node].pid}/status") as status:
            size = re.search(field + r":\s*(\d+)", status.read())
        return size and int(size[1]) >> 10


def light_paths(cluster):
    return [(Redis, node) for node in NODES] + [(Http, cluster.target)]


def light_client(cluster, stop, results):
    """Sends None to `results` once it has connected, and at the end one (latency, error or "") for each request that was due."""
    def run(kind, node, number):
        client = attempt(kind, cluster, node, "bank")
        connected.wait()
        samples, due = [], time.monotonic() + PERIOD * number / POOL
        for count in itertools.count():
            time.sleep(max(0, due - time.monotonic()))
            if stop.is_set():  # The requests that are still due have waited until now.
                late = time.monotonic() - due
                return samples + [(late - i * PERIOD, "") for i in range(int(late / PERIOD))]
            client = client or attempt(kind, cluster, node, "bank")
            key = f"bank:{kind.__name__}:{node}"
            words = ("GET", key) if count % 2 else ("SET", key, "x" * 100)
            reply = client if isinstance(client, str) else attempt(client.run, *words)
            samples.append((time.monotonic() - due, reply if is_error(reply) else ""))
            if is_error(reply) or count % 100 == 10 * number + 9:
                if not isinstance(client, str):
                    client.close()
                client = None
            due += PERIOD

    paths = [(*path, number) for path in light_paths(cluster) for number in range(POOL)]
    connected = threading.Barrier(len(paths), lambda: results.send(None))
    with concurrent.futures.ThreadPoolExecutor(len(paths)) as pool:
        results.send([sample for samples in pool.map(run, *zip(*paths)) for sample in samples])


# A case is a generator. The code before the first `yield` prepares the data. The rest is the hostile
# input, and yields lists of the replies that the offender gets.
CASES = {}


def case(function):
    CASES[function.__name__.replace("_", "-")] = function


def in_parallel(count, action):
    with concurrent.futures.ThreadPoolExecutor(min(count, 50)) as pool:
        return list(pool.map(lambda _: attempt(action), range(count)))


def unasked_reply(client):
    """Returns what the node has sent to a Redis client that waits for nothing."""
    client.socket.settimeout(0.01)
    reply = attempt(client.read)
    return "+open" if "timed out" in reply else reply


def hold_input(cluster, count, user, data):
    """Sends `data` on each of `count` Redis connections, and returns what the node says."""
    def send():
        client = cluster.redis(user)
        attempt(client.socket.sendall, data)
        return client
    return [each if isinstance(each, str) else unasked_reply(each) for each in in_parallel(count, send)]


def store(cluster, value):
    cluster.insist("a write", cluster.command, Redis, cluster.target, "shop", "SET", "shop:1", value)


def store_mebibyte(cluster):
    store(cluster, b"v" * (1 << 20))


def huge_changes():
    return [["SETRANGE", f"shop:{i}", "16777000", "x"] for i in range(40)]


@case
def read_only_changes(cluster):
    yield
    body = json.dumps({"commands": [{"arguments": words} for words in huge_changes()]})
    yield [cluster.http("peek").start("/api/v1/services/kv/Transaction", body).read()]


@case
def multi_changes(cluster):
    yield
    yield cluster.redis("shop").pipeline([["MULTI"], *huge_changes(), ["EXEC"]])


@case
def multi_replies(cluster):
    yield store_mebibyte(cluster)
    yield cluster.redis("peek").pipeline([["MULTI"], *[["GET", "shop:1"]] * 600, ["EXEC"]])


def flood_handshakes(cluster, hello):
    """Sends `hello` on 1,024 connections to each client port, from an address of its own. Returns the sockets."""
    sockets = []
    for port in [cluster.redis_ports[cluster.target], cluster.ports[cluster.target]] * 1024:
        sockets.append(cluster.hold(cluster.connect(port, uses_tls=False, source="127.0.0.2")))
        sockets[-1].sendall(hello)
    return sockets


@case
def large_hellos(cluster):
    yield
    first = flood_handshakes(cluster, bytes.fromhex("16 03 01 3e 84 01 02 00 00") + bytes(16000))[0]
    yield ["-TLS alert" if first.recv(1) == b"\x15" else "-(closed)"]


def client_hello():
    hello = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), hello, server_hostname="127.0.0.1").do_handshake()
    return hello.read()


@case
def stalled_hellos(cluster):
    yield
    flood_handshakes(cluster, client_hello())


@case
def no_login(cluster):
    yield
    yield hold_input(cluster, 300, None, encode("AUTH", b"x" * 16000)[:-100])


def hold_input_without_login(cluster, port, data):
    """Sends `data` on 100 connections. The node may grow by its two budgets for them, and by a third for freed memory."""
    before = cluster.memory_mib(cluster.target, "VmRSS")
    replies = in_parallel(100, lambda: cluster.hold(cluster.connect(port)).sendall(data))
    # Each thread of the node reads its connections in the order of their arrival.
    for kind in [Redis, Http] * 8:
        cluster.insist("a read", cluster.command, kind, cluster.target, "peek", "GET", "shop:none")
    growth = cluster.memory_mib(cluster.target, "VmRSS") - before
    assert growth <= 3 * LOGIN_BUDGET_MIB, f"the node has grown by {growth} MiB"
    return list(filter(None, replies))


@case
def many_parameters(cluster):
    yield
    head = b"GET /healthz?" + b"a&" * 8000 + b" HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\n"
    yield hold_input_without_login(cluster, cluster.ports[cluster.target], head + b"x")


@case
def many_arguments(cluster):
    yield
    yield hold_input_without_login(cluster, cluster.redis_ports[cluster.target], b"a " * 8000 + b"\r\n")


@case
def long_names(cluster):
    yield
    yield in_parallel(12, lambda: cluster.redis("peek").run("CLIENT", "SETNAME", b"n" * 16_000_000))


@case
def open_commands(cluster):
    yield
    yield hold_input(cluster, 24, "peek", encode("GET", b"shop:" + b"k" * 16_000_000)[:-100])


@case
def unread_replies(cluster):
    yield store_mebibyte(cluster)
    clients = [cluster.redis("peek") for _ in range(8)]
    for client in clients:
        client.socket.sendall(encode("GET", "shop:1") * 1000)
    time.sleep(HOLD)
    yield [attempt(client.read) for client in clients for _ in range(20)]


@case
def unread_responses(cluster):
    store(cluster, b"v" * (4 << 20))
    yield
    body = json.dumps({"arguments": ["GET", "shop:1"]})
    clients = [cluster.http("peek").start("/api/v1/services/kv/Command", body) for _ in range(50)]
    time.sleep(HOLD)
    yield [attempt(client.read)[:200] for client in clients]


@case
def long_patterns(cluster):
    keys = [b"key:%016d" % i for i in range(1000)] + [b"a" * 60_000]
    cluster.redis("writer").pipeline([["SET", key, "v"] for key in keys])
    yield
    for pattern in b"*[" + b"x" * 400_000 + b"]", b"*" + b"a" * 30_000 + b"b":
        yield [cluster.redis("reader").run("KEYS", pattern)]


@case
def colliding_keys(cluster):
    keys = [b"shop:xxxxxxxxxxx" + bytes.fromhex("de d4 6d e9 83 90 97 db") + b"%08d" % i for i in range(50_000)]
    yield
    client = cluster.redis("shop")
    for first in range(0, 30_000, 1000):
        yield client.pipeline([["SET", key, "v"] for key in keys[first:first + 1000]])
    yield [client.run("EXISTS", *keys[30_000:])]


@case
def invalid_bodies(cluster):
    body = '{"arguments":[' + "0," * 500_000 + "0]}"
    yield
    yield in_parallel(50, lambda: cluster.http("peek").start("/api/v1/services/kv/Command", body).read())


@case
def reply_cache(cluster):
    def pay():
        return cluster.insist("the payment", lambda: cluster.command(
            Http, cluster.target, "bank", "INCRBY", "bank:paid", "100", headers={"Idempotency-Key": "order-1"}))
    first = pay()
    yield
    shop = cluster.http("shop")
    yield [shop.run("SETRANGE", "shop:1", "9000000", "x")]
    yield [attempt(lambda: shop.run("GETDEL", "shop:1", headers={"Idempotency-Key": "1"})[:200])]
    assert pay() == first, "the retry of another user was executed again"


@case
def reserved_key(cluster):
    yield
    yield [cluster.redis("writer").run("SET", b"\0.restore\0", "x")]


def repeat_in_parallel(count, connect, request):
    """Repeats `request` on `count` connections for three seconds. Returns one reply of each connection, an error if any."""
    end = time.monotonic() + 3

    def run():
        client = connect()
        return min(iter(lambda: request(client)[:200] if time.monotonic() < end else None, None),
                   key=lambda reply: not reply.startswith("-"), default="")
    return in_parallel(count, run)


@case
def large_writes(cluster):
    yield
    yield repeat_in_parallel(24, lambda: cluster.redis("shop"), lambda client: client.run("SET", "shop:1", b"v" * (1 << 20)))


@case
def amplified_writes(cluster):
    store_mebibyte(cluster)
    clients = [cluster.redis("shop") for _ in range(30)]
    yield
    for client in clients:
        client.socket.sendall(encode("SETRANGE", "shop:1", 0, "x") * 64)
    yield [client.read() for client in clients for _ in range(64)]


@case
def expanding_json(cluster):
    store(cluster, b"z" * 5_000_000 + b"\xff")
    yield
    yield repeat_in_parallel(6, lambda: cluster.http("peek"), lambda client: client.run("GET", "shop:1"))


@case
def local_commands(cluster):
    client = cluster.redis("peek")
    cluster.insist("WATCH", client.run, "WATCH", *[f"shop:{{w}}{i}" for i in range(5000)])
    yield
    client.socket.sendall(b"CLIENT REPLY OFF\r\nMULTI\r\n" + b"PING\r\n" * 6000 + b"DISCARD\r\n"
                          + b"COMMAND\r\n" * 20_000 + b"CLIENT REPLY ON\r\n")
    yield [client.read()]


def connect_until_refused(cluster, connect, operator):
    """Gives up far beyond the node's limit. Returns whether a connection was refused."""
    def run():
        for _ in range(500):
            if (reply := connect()).startswith("-"):
                break
        return reply
    replies = in_parallel(4, run)
    yield replies
    cluster.insist("the operator to get in", operator)
    return any(map(is_error, replies))


@case
def redis_connections(cluster):
    yield
    is_refused = yield from connect_until_refused(cluster, lambda: cluster.redis("peek").login,
                                                  lambda: cluster.redis("ann").login)
    assert is_refused, "the node has accepted all connections of one user"


@case
def http_connections(cluster):
    """A slow offender is never refused, because its idle connections make room."""
    yield
    yield from connect_until_refused(cluster, lambda: cluster.http("peek").start("/api/v1/services").read(),
                                     lambda: cluster.fetch(cluster.target, "/api/v1/status"))


def all_at_once(cluster):
    inputs = [each(cluster) for each in CASES.values() if each is not all_at_once]
    for steps in inputs:
        next(steps)
    writer = cluster.redis("writer")
    # A full node rejects new keys, so the light client must find its keys there.
    writer.pipeline([["SET", f"bank:{kind}:{node}", "x" * 100] for kind in ("Redis", "Http") for node in NODES])
    for first in itertools.count(0, 100):
        replies = writer.pipeline([["SET", f"fill:{first + i}", "v" * 4000] for i in range(100)])
        if all(reply.startswith("-OOM") for reply in replies):
            break
    yield

    def send(steps):
        with contextlib.suppress(AssertionError, RuntimeError):  # An input's own checks assume room for records.
            attempt(list, steps)
    senders = [threading.Thread(target=send, args=(steps,), daemon=True) for steps in inputs]
    cluster.offenders += senders
    for each in senders:
        each.start()
    for number in range(3):
        time.sleep(HOLD)
        cluster.insist("a probe", cluster.fetch, cluster.target, "/readyz")
        cluster.insist("an operator's command", cluster.fetch, cluster.target, "/api/v1/nodes")
        cluster.insist("a delete", cluster.command, Redis, cluster.target, "writer", "DEL", f"fill:{number}")


PARTITIONS = {"all-at-once": 1, "all-at-once-12": 12}
CASES.update(dict.fromkeys(PARTITIONS, all_at_once))


def measure(cluster, name):
    """Prints the row of one case. Returns whether the case has passed."""
    errors, violations = collections.Counter(), []
    steps = CASES[name](cluster)
    next(steps)

    def offend():
        try:
            for replies in steps:
                errors.update(reply[1:] for reply in replies if reply.startswith("-"))
        except AssertionError as violation:
            violations.append(str(violation))

    elections = cluster.elections()
    forked = multiprocessing.get_context("fork")
    stop, (results, results_input) = forked.Event(), forked.Pipe(duplex=False)
    light = forked.Process(target=light_client, args=(cluster, stop, results_input), daemon=True)
    light.start()
    results_input.close()
    results.recv()
    errors.update([(attempt(offend) or "-")[1:]])
    time.sleep(HOLD)
    stop.set()
    samples = sorted(results.recv())
    light.join()
    failures = [error for _, error in samples if error]
    if name not in PARTITIONS:
        violations += [error[:160] for error in failures if error.startswith(("-OOM", "-507"))][:1]
        for kind, node in [] if violations else light_paths(cluster):
            cluster.insist(f"a write at node {node}", cluster.command, kind, node, "bank", "SET", "bank:last", "x")
    peaks = [cluster.memory_mib(node, "VmHWM") for node in NODES]
    has_passed = not violations and all(peak is not None and peak < LIMIT_MIB for peak in peaks)
    # The node's own words say more than a broken connection.
    error = min(filter(None, errors), key=lambda text: (text[0] == "(", -errors[text]), default="none")
    print(ROW.format(name, f"{len(failures)}/{len(samples)}", f"{samples[len(samples) * 99 // 100][0] * 1000:.0f}",
                     cluster.elections() - elections, " ".join(f"{peak or 'dead':>4}" for peak in peaks),
                     "ok" if has_passed else "FAIL", "; ".join(violations + [error[:160]])), flush=True)
    return has_passed


def run_case(options, name):
    with HostileCluster(options, PARTITIONS.get(name, 1)) as cluster:
        cluster.start_and_choose_target()
        return measure(cluster, name)


# A case for the port `lines` returns the offender's sockets, and the bytes that each of them repeats for ever.
LINE_CASES = {}
OFFENDER = "127.0.0.2"


def line_case(function):
    LINE_CASES[function.__name__.replace("_", "-")] = function


def offending_guests(cluster, count, room):
    """Returns the sockets of `count` guests, or of as many as the node admits."""
    sockets = []
    with contextlib.suppress(OSError):
        while len(sockets) < count:
            sockets.append(cluster.guest("a", room, source=OFFENDER).socket)
    return sockets


@line_case
def endless_lines(cluster):
    return offending_guests(cluster, 100, "flood"), b"x" * 16000


@line_case
def small_posts(cluster):
    return offending_guests(cluster, 100, "flood"), b"x\n" * 8000


@line_case
def large_posts(cluster):
    return offending_guests(cluster, 100, "flood"), (b"x" * 4000 + b"\n") * 4


@line_case
def unread_errors(cluster):
    return offending_guests(cluster, 100, None), b"\n" * 16000


@line_case
def unread_posts(cluster):
    cluster.post("a", "flood", "first").say_many([f"{number:04}" * 1000 for number in range(1500)])
    return offending_guests(cluster, 400, "flood"), b""


@line_case
def many_connections(cluster):
    return offending_guests(cluster, sys.maxsize, "flood"), b""


@line_case
def unfinished_handshakes(cluster):
    sockets, hello = [cluster.connect("a", OFFENDER) for _ in range(2048)], client_hello()
    for each in sockets:
        attempt(each.sendall, hello)
    return sockets, b""


def repeat_without_reading(sockets, data, stop):
    for each in sockets:
        each.setblocking(False)
    while data and not stop.wait(0.001):
        for each in sockets:
            attempt(each.send, data)


def run_line_case(options, name, uses_tls):
    with ChatCluster(options.program, tls=uses_tls, node_settings=f'memory_max = "{LIMIT_MIB}MiB"') as cluster:
        cluster.start(NODES)
        light, stop, samples = cluster.post("a", "calm", "first"), threading.Event(), []
        sockets, data = LINE_CASES[name](cluster)
        offender = threading.Thread(target=repeat_without_reading, args=(sockets, data, stop), daemon=True)
        offender.start()
        end = time.monotonic() + 2 * HOLD
        while (started := time.monotonic()) < end:
            error = light.say(f"post {len(samples)}")
            samples.append((time.monotonic() - started, error))
            time.sleep(PERIOD)
        cluster.post("a", "calm", "last")
        stop.set()
        offender.join()
        peaks = [cluster.memory_kib(node, "VmHWM") >> 10 for node in NODES]
        failures = [error for _, error in samples if error]
        print(ROW.format(name + " tls" * uses_tls, f"{len(failures)}/{len(samples)}", f"{max(samples)[0] * 1000:.0f}", "",
                         " ".join(f"{peak:>4}" for peak in peaks), "ok" if max(peaks) < LIMIT_MIB else "FAIL",
                         "; ".join([f"{len(sockets)} connections", *failures[:1]])), flush=True)
        return max(peaks) < LIMIT_MIB


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("program")
parser.add_argument("cases", nargs="*", metavar="CASE", help="one of: " + ", ".join(CASES | LINE_CASES | FLOODS))
parser.add_argument("--lines", action="store_true", help="attack the chat instead of kv")
parser.add_argument("--floods", action="store_true", help="attack the program of flooded_main.cpp")
parser.add_argument("--replication", default="leader-follower",
                    choices=["leader-follower", "leader-leader", "leaderless"])
parser.add_argument("--http-threads", type=int, metavar="N", help="the key http_threads of each node")
arguments = parser.parse_intermixed_args()
known = FLOODS if arguments.floods else LINE_CASES if arguments.lines else CASES
for unknown in set(arguments.cases) - set(known):
    parser.error(f"there is no case {unknown}; see --help")
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
names = arguments.cases or known
if arguments.floods:
    sys.exit(not all([run_flood(arguments.program, name, partitions) for name in names for partitions in (1, 12)]))
print(ROW.format("case", "failed", "p99 ms", "elections", "peak MiB a b c", "", "the offender's error"))
if not all([run_line_case(arguments, name, uses_tls) for name in names for uses_tls in (False, True)] if arguments.lines else
           [run_case(arguments, name) for name in names]):
    sys.exit("a case has failed")
