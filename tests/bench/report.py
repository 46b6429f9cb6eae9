#!/usr/bin/python3
"""Measures the tables of docs/reference/performance.md, prints them in Markdown, and draws the page's plots.

`make bench` runs this script. It takes about 40 minutes, and needs an otherwise idle machine. The sections "failover" and "scaling" need root.
Each run starts a new cluster on loopback, and the systems of a table take turns, so that a change in the machine's speed affects
all of them. A run with a failed request ends the script, because its rate would mean nothing.
"""
import argparse, contextlib, functools, json, os, pathlib, re, resource, statistics, subprocess, sys, tempfile

sys.dont_write_bytecode = True
HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "support"), str(HERE / "entity")]
import messages as message_costs
import scaling as equal_quotas
import speed
from cluster import Cluster, free_port, wait_for
from restate import running_restate

LATENCY_SECONDS = 3  # One client does not write enough for snapshots or compaction to matter.


def output_of(*command):
    return subprocess.check_output(list(map(str, command)), text=True)


def number(value):
    return f"{value:,.0f}" if value >= 10 else f"{value:.1f}" if value >= 2 else f"{value:.2f}"


def print_table(title, rows, rounds=1, goals=None):
    """`rows` maps a name to a function that returns the figures by their columns. With several rounds, each cell has the median,
    and the first column also has the range. `goals` maps the names of some rows to the text of a further column. Returns the
    figures of each run, by the name of the row."""
    results = {name: [] for name in rows}
    for _ in range(rounds):
        for name, measure in rows.items():
            results[name].append(measure())
    print_results(title, results, goals)
    return results


def print_results(title, results, goals=None):
    columns = list(next(iter(results.values()))[0])
    heads = [title, *columns, *(["goal"] if goals else [])]
    print(f"\n| {' | '.join(heads)} |\n|{'---|' * len(heads)}")
    for name, runs in results.items():
        values = [[run[column] for run in runs] for column in columns]
        cells = [number(statistics.median(each)) for each in values]
        if len(runs) > 1:
            cells[0] += f" ({number(min(values[0]))} to {number(max(values[0]))})"
        if goals:
            cells.append(goals.get(name, ""))
        print(f"| {name} | {' | '.join(cells)} |", flush=True)


# -- The key-value stores. Each context yields a function that runs a load for some seconds. --


def load_generator(program, ports, *words):
    """Returns a function that returns the rate, and the median and p99 in ms."""

    def run(seconds, *load):
        line = output_of(options.build / "bench" / program, 1, seconds, *load, *(() if "read" in load else words), *ports)
        if not (found := re.search(r" (\d+) /s .* p50 (\d+) us +p99 (\d+) us .* errors 0\b", line)):
            sys.exit(f"some requests failed: {line}")
        return float(found[1]), float(found[2]) / 1000, float(found[3]) / 1000

    return run


@contextlib.contextmanager
def kv_cluster(replication, partitions, program=None):
    """Yields the cluster and the ports for its clients: that of the leader if there is only one, and all otherwise."""
    has_one_leader = replication == "leader-follower" and partitions == 1
    settings = f'profile = "lan"\n[service.kv]\nreplication = "{replication}"\nacknowledge = "quorum"\npartitions = {partitions}'
    priorities = {"a": "priority = 2"} if has_one_leader else {}
    with Cluster(program or options.build / "bin/kv", settings, redis=True, node_settings=priorities) as cluster:
        cluster.start("abc")
        cluster.wait_until_ready()
        if replication == "leader-follower":
            speed.wait_for_leaders(cluster, partitions)
        yield cluster, [cluster.redis_ports[node] for node in ("a" if has_one_leader else "abc")]


@contextlib.contextmanager
def running_kv(replication="leader-follower", partitions=1):
    with kv_cluster(replication, partitions) as (_, ports):
        yield load_generator("kv_throughput_bench", ports)


@contextlib.contextmanager
def running_processes(commands):
    with contextlib.ExitStack() as exits:
        for command in commands:
            directory = exits.enter_context(tempfile.TemporaryDirectory())
            process = subprocess.Popen(command.split(), cwd=directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            exits.callback(exits.enter_context(process).kill)
        yield


@contextlib.contextmanager
def running_etcd():
    peers, clients = ({name: free_port() for name in "abc"} for _ in range(2))
    url = "http://127.0.0.1:{}".format
    members = ",".join(f"{name}={url(port)}" for name, port in peers.items())
    with running_processes(f"etcd --name {name} --initial-cluster {members} --listen-peer-urls {url(peers[name])} "
                           f"--initial-advertise-peer-urls {url(peers[name])} --listen-client-urls {url(clients[name])} "
                           f"--advertise-client-urls {url(clients[name])}" for name in peers):
        yield load_generator("kv_etcd_load", clients.values())  # The program waits for the leader, and sends everything there.


@contextlib.contextmanager
def running_redis():
    primary, replica = free_port(), free_port()
    server = "redis-server --bind 127.0.0.1 --appendonly yes --appendfsync always --repl-diskless-sync-delay 0 --port"
    ask = lambda text: subprocess.run(["redis-cli", "-p", str(primary)], input=text, text=True, capture_output=True).stdout.split()
    with running_processes([f"{server} {primary}", f"{server} {replica} --replicaof 127.0.0.1 {primary}"]):
        wait_for("the replica of Redis", lambda: ask("SET warm 1\nWAIT 1 1000\n") == ["OK", "1"])
        yield load_generator("kv_throughput_bench", [primary], "wait")


def measure_store(running, *arguments):
    with running(*arguments) as run:
        writes, _, p99_ms = run(options.seconds, "load=64")
        return {"writes/s": writes, "p99, ms": p99_ms, "one client's write, ms": run(LATENCY_SECONDS, "load=1")[1],
                "reads/s": run(LATENCY_SECONDS, "load=64", "read")[0]}


def stores():
    rows = {"kv": running_kv, "etcd": running_etcd, "Redis": running_redis}
    print_table("store", {name: functools.partial(measure_store, each) for name, each in rows.items()}, options.rounds)


def patterns():
    rows = (("leader-follower", 1), ("leader-follower", 12), ("leader-follower", 63), ("leaderless", 1), ("leader-leader", 1))
    print_table("replication, partitions", {"{}, {}".format(*row): functools.partial(measure_store, running_kv, *row) for row in rows})


def cpu_us_per_command(program, command, value_bytes, clients, partitions):
    with kv_cluster("leader-follower", partitions, program) as (cluster, ports):

        def run(name, count):
            words = f"redis-benchmark -q -t {name} -d {value_bytes} -r 100 -n {count // len(ports)}"
            runs = [subprocess.Popen(f"{words} -c {(clients + i) // len(ports)} -p {port}".split(), stdout=subprocess.DEVNULL)
                    for i, port in enumerate(ports)]
            if any([each.wait() for each in runs]):
                sys.exit(f"some requests failed: {words}")

        run("set", 1500)
        count, before = 30_000, sum(map(cluster.cpu_seconds, "abc"))
        run(command, count)
        return (sum(map(cluster.cpu_seconds, "abc")) - before) / count * 1e6


def measure_cost(*load):
    own = cpu_us_per_command(options.build / "bin/kv", *load)
    if not options.baseline:
        return {"CPU time, µs": own}
    baseline = cpu_us_per_command(options.baseline, *load)
    return {"CPU time, µs": own, "baseline": baseline, "ratio": own / baseline}


def costs():
    rows = (("set", 128, 64, 12), ("set", 128, 384, 12), ("get", 128, 50, 1), ("get", 65536, 50, 1))
    print_table("command, bytes, clients, partitions", {", ".join(map(str, row)): functools.partial(measure_cost, *row) for row in rows},
                options.rounds, options.baseline and {"set, 128, 64, 12": "0.75 of release 0.1.0"})


def counts():
    programs = (options.build / each for each in ("tests/actor_calls", "bin/counter", "bin/kv"))
    subprocess.run([HERE / "calls/counts.py", *programs], check=True)


def features():
    subprocess.run([HERE / "features/measure.py", options.build, "--rounds", str(options.rounds)], check=True)


# -- Entities --


@contextlib.contextmanager
def running_sample(name):
    with speed.running(options.build / "bin" / name, name) as cluster:
        speed.wait_for_leaders(cluster)
        if name == "orders":
            speed.restock(cluster)
        yield cluster


def request_of(sample, prefix=None):
    """Returns the path, the body and the number of keys. No two orders may have the same key, so each load needs a new path."""
    prefix = prefix or f"/api/v1/services/{sample}/"
    return (speed.order_path(prefix), speed.ORDER, 10**9) if sample == "orders" else (prefix + "counter/KEY/Add", speed.AMOUNT, 100_000)


def measure_entities(sample, is_restate):
    with running_restate(options.restate) if is_restate else running_sample(sample) as cluster:

        def run(clients, seconds):
            path, body, keys = request_of(sample, "/" if is_restate else None)
            return speed.wrk(cluster, path, body, clients, keys, seconds)

        run(1, LATENCY_SECONDS)  # Lets Restate's leader settle, and warms up the compiler of Node.js.
        one_ms = run(1, LATENCY_SECONDS)[1]
        rate, _, p99_ms = run(64, options.seconds)
        return {"per second": rate, "p99, ms": p99_ms, "one client's request, ms": one_ms}


def entities():
    systems = {"Understudy": False} | ({"Restate": True} if options.restate else {})
    for title, sample, rounds in ("calls", "counter", options.rounds), ("orders", "orders", 1):
        print_table(title, {name: functools.partial(measure_entities, sample, each) for name, each in systems.items()}, rounds)


def measure_keys():
    """Compares calls with and without an Idempotency-Key. The keys' memory is the growth of a follower, which holds no connections."""
    with speed.running(options.build / "bin/counter", "counter", memory_max="8GiB") as cluster:
        speed.wait_for_leaders(cluster)
        path, body, entity_count = request_of("counter")
        run = functools.partial(speed.wrk, cluster, path, body, 64, entity_count, options.seconds)
        plain = run()[0]
        run(is_keyed=True)  # Lets the log's buffers grow to the size of keyed entries.
        before = cluster.resident_bytes("b")
        keyed, _, p99_ms = run(is_keyed=True)
        return {"keyed calls per second": keyed, "p99, ms": p99_ms, "plain calls per second": plain,
                "resident bytes per key": (cluster.resident_bytes("b") - before) / (keyed * options.seconds)}


def keyed_calls():
    print_table("calls", {"Understudy": measure_keys}, options.rounds)


def scaling():
    if not equal_quotas.parent_cgroup():
        return print("\nThe table of scaling is left out, because it needs root and the CPU controller of cgroups.")
    measure = lambda *size: {"calls per second": equal_quotas.calls_per_second(options.build / "bin/counter", *size)}
    sizes = {f"{nodes}, {partitions}": (nodes, partitions) for nodes, partitions in ((3, 1), (3, 3), (3, 12), (6, 6), (12, 12))}
    results = print_table("nodes, partitions", {name: functools.partial(measure, *size) for name, size in sizes.items()}, options.rounds)

    import matplotlib.pyplot as pyplot
    pyplot.rcParams["svg.fonttype"] = "none"
    figure, panel = pyplot.subplots(figsize=(6, 3.2), layout="constrained")
    rates = [statistics.median(run["calls per second"] for run in runs) for runs in results.values()]
    panel.bar_label(panel.bar(list(sizes), rates), labels=map(number, rates))
    panel.set(xlabel=f"nodes, partitions; {equal_quotas.CORES_PER_NODE} cores for each node", ylabel="calls per second")
    panel.margins(y=0.1)
    figure.savefig(options.build / "scaling.svg", metadata={"Date": None, "Creator": None})
    print(f"\nThe plot is {options.build}/scaling.svg.")


def messages():
    row = lambda *arguments: functools.partial(message_costs.measure, options.build / "tests/entity_messages", *arguments, LATENCY_SECONDS)
    print_table("message", {"1 partition": row(1, "near"), "12 partitions, within each": row(12, "near"),
                            "12 partitions, between them": row(12, "far")}, options.rounds)


def measure_parallel(handler_us):
    settings = 'profile = "lan"' + "".join(f'\n[service.{name}]\nreplication = "leader-follower"' for name in ("serial", "parallel"))
    with Cluster(options.build / "tests/parallel_handlers", settings, "a") as cluster:
        cluster.start("a")
        cluster.wait_until_ready()
        rate = lambda name: speed.wrk(cluster, f"/api/v1/services/{name}/counter/KEY/Add", f'{{"amount":{handler_us}}}', 100, 100,
                                      LATENCY_SECONDS)[0]
        serial, parallel = rate("serial"), rate("parallel")
        return {"ratio": parallel / serial, "calls per second": serial, "with `parallel`": parallel}


def parallel():
    print_table("handler, us", {us: functools.partial(measure_parallel, us) for us in (1000, 200, 0)}, options.rounds)


def measure_connections(has_login, has_tls, counts):
    """Returns the successful calls per second at the port `http` for each number of connections."""
    users = 'users = "users.toml"\n' if has_login else ""
    settings = {node: 'memory_max = "1GiB"' for node in "abc"}
    settings["a"] += "\npriority = 2"
    with Cluster(options.build / "bin/counter", f'profile = "lan"\n{users}[service.counter]', tls=has_tls, http_port=True,
                 node_settings=settings) as cluster:
        headers = []
        if has_login:
            secret = cluster.run(*"users add ann --role operate --file users.toml".split(), check=True).split()[-1]
            headers = ["-H", f"Authorization: Bearer {secret}"]
        for words in ("init", "node a", "node b", "node c") if has_tls else ():
            cluster.run("certs", *words.split(), "--dir", "certs", "--config", "cluster.toml", check=True)
        cluster.start("abc")
        cluster.wait_until("ready nodes", lambda: all(cluster.request(node, "GET", "/readyz")[0] == 200 for node in "abc"))
        script = cluster.directory / "load.lua"
        script.write_text("""n = 0
            init = function() head, tail = wrk.format("POST", "/api/v1/services/counter/counter/KEY/Add", nil, '{"amount":1}'):match("(.*)KEY(.*)") end
            request = function() n = n + 1; return head .. n % 100000 .. tail end
            done = function(s) print("result", (s.requests - s.errors.status) / s.duration * 1e6, s.errors.connect + s.errors.read + s.errors.write) end""")

        def rate(count):
            url = f"{'https' if has_tls else 'http'}://127.0.0.1:{cluster.http_ports['a']}"
            text = output_of("wrk", "-t1", "--timeout=30s", f"-c{count}", f"-d{options.seconds}s", "-s", script, *headers, url)
            successes, broken = map(float, text.split("result")[1].split())
            if broken:
                sys.exit(f"some connections were reset:\n{text}")
            return successes

        return {f"{count:,}": rate(count) for count in counts}


def connections():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    row = lambda *arguments: functools.partial(measure_connections, *arguments)
    counts = (100, 1000, 4096, 10_000)
    print_table("connections", {"without users": row(False, False, counts), "with a login": row(True, False, counts)})
    print_table("connections", {"with a login and TLS": row(True, True, (100, 1000, 2000))})


def plot():
    import matplotlib.pyplot as pyplot
    pyplot.rcParams["svg.fonttype"] = "none"
    figure, panels = pyplot.subplots(1, 2, figsize=(9, 3.2), layout="constrained")
    for panel, (name, sample) in zip(panels, (("calls", "counter"), ("orders", "orders"))):
        with running_sample(sample) as cluster:
            path, body, keys = request_of(sample)
            highest = speed.wrk(cluster, path, body, 64, keys, LATENCY_SECONDS)[0]
            rates, results = [round(highest * share) for share in (0.05, 0.2, 0.4, 0.6, 0.8, 1, 1.5, 2, 2.5)], []
            for rate in rates:
                if sample == "orders":
                    speed.drain(cluster)
                results.append(json.loads(output_of(options.build / "tests/open_loop", *request_of(sample), rate, 4, cluster.ports["a"])))
        for field, label in (("p50_ms", "median"), ("p99_ms", "p99")):
            panel.semilogy(rates, [each[field] for each in results], "o-", label=label)
        panel.set(xlabel=f"offered {name} per second", ylabel="latency of successful attempts, ms")
        panel.yaxis.set_major_formatter("{x:g}")
        panel.minorticks_off()
        right, successes = panel.twinx(), [each["succeeded_per_s"] for each in results]
        right.set(ylabel="successful per second", ylim=(0, rates[-1]))
        panel.legend(loc="lower center", bbox_to_anchor=(0.5, 1), ncol=3, frameon=False,
                     handles=panel.lines[:] + right.plot(rates, successes, "k:", label="successful"))
        worst = min(each for rate, each in zip(rates, successes) if rate > 1.25 * highest)
        print(f"\nFrom 1.5 to 2.5 times their highest rate, the successful {name} keep at least {worst / max(successes):.2f} of their peak.")
    figure.savefig(options.build / "latency.svg", metadata={"Date": None, "Creator": None})
    print(f"The plot is {options.build}/latency.svg.")


# -- Actors --


def phases_in(text):
    """Returns the calls per second and the CPU time of a call in µs, by the style, the calls in flight and the bytes of a phase."""
    lines = re.findall(r"^RATE (\w+) (\d+) (\d+) (\S+) (\S+) (\d+)$", text, re.MULTILINE)
    if not lines or any(failed != "0" for *_, failed in lines):
        sys.exit(f"some calls failed: {text}")
    return {(style, int(window), int(size)): (float(rate), float(cpu_ns) / 1000) for style, window, size, rate, cpu_ns, _ in lines}


def measure_actors():
    with Cluster(options.build / "tests/actor_calls", 'profile = "lan"', "ab") as cluster:
        cluster.start("ab")
        cluster.wait_until("the last phase", lambda: "\nDONE\n" in cluster.output("a"), interval_s=1)
        return phases_in(cluster.output("a"))


def measure_caf():
    return phases_in(output_of(options.build / "tests/actor_calls", "caf"))


def measure_erlang():
    port = free_port()
    with tempfile.TemporaryDirectory() as directory:
        output_of("erlc", "-o", directory, HERE / "calls/calls.erl")
        erl = (f"env HOME={directory} ERL_EPMD_PORT={port} erl -noshell -setcookie {os.urandom(16).hex()} -start_epmd false "
               f"-kernel inet_dist_use_interface {{127,0,0,1}} -pa {directory}")
        names = lambda: subprocess.run(["epmd", "-port", str(port), "-names"], text=True, capture_output=True).stdout
        with running_processes([f"epmd -port {port} -address 127.0.0.1"]):
            wait_for("epmd", lambda: "up and running" in names())
            with running_processes([f"{erl} -name s@127.0.0.1 -eval calls:server()"]):
                wait_for("Erlang's server", lambda: "name s " in names())
                return phases_in(output_of(*erl.split(), "-name", "c@127.0.0.1", "-eval", "calls:client('s@127.0.0.1')"))


def actors():
    runs = [measure_actors() | measure_erlang() | measure_caf() for _ in range(options.rounds)]

    def table(title, figures, windows, goals=None):
        """Passes `figures` a run's rates and CPU times of one row, each by their styles."""
        of_row = lambda run, row, index: {style: values[index] for (style, *key), values in run.items() if key == row}
        print_results(title, {f"{size}, {window}": [figures(of_row(run, [window, size], 0), of_row(run, [window, size], 1)) for run in runs]
                              for size in (128, 16384) for window in windows}, goals)

    def within_a_node(rate, _):
        return {"plain actors": rate["callbacks"], "with coroutines": rate["coroutines"], "Erlang": rate["erlang"], "CAF": rate["caf"],
                "ratio to Erlang": rate["callbacks"] / rate["erlang"], "ratio to CAF": rate["callbacks"] / rate["caf"]}

    def between_nodes(rate, _):
        return {"plain actors": rate["remote"], "Erlang": rate["erlang_remote"], "ratio": rate["remote"] / rate["erlang_remote"]}

    def through_a_handle(_, cpu_us):
        return {"through a handle": cpu_us["handle"], "CAF alone": cpu_us["caf"], "ratio": cpu_us["handle"] / cpu_us["caf"]}

    table("calls per second within a node: bytes, in flight", within_a_node, (1, 100),
          {"128, 1": "2 to Erlang, 1 to CAF", "128, 100": "2 to Erlang"})
    table("calls per second between nodes: bytes, in flight", between_nodes, (1, 100))
    table("CPU time of a call between CAF actors, µs: bytes, in flight", through_a_handle, (100,), {"128, 100": "20"})


# -- Failover, memory and restarts --


def measure_pause(*arguments):
    text = output_of(HERE / "network/measure.py", options.build / "bin", *arguments, "--profiles", "lan", "--settle", 1)
    return {"longest pause, s": float(re.search(r"longest pause in s: (\S+)", text)[1])}


def failover():
    if os.geteuid() != 0:
        return print("\nThe table of failovers is left out, because its network namespaces need root.")
    row = lambda system, fault, *more: functools.partial(measure_pause, system, "--faults", fault, "--seconds", 4, *more)
    print_table("fault", {"the leader's machine goes silent": row("faults", "silent"), "the same in etcd": row("etcd", "silent")},
                2 * options.rounds + 1)
    print_table("fault", {"the leader's process is killed": row("faults", "kill"), "the same in etcd": row("etcd", "kill"),
                          "the leader's disk hangs": row("faults", "disk", "--seconds", 7),
                          "leaderless: a machine goes silent": row("faults", "silent", "--patterns", "leaderless"),
                          "leader-leader: a machine goes silent": row("faults", "silent", "--patterns", "leader-leader")}, options.rounds)


def measure_restart(engine):
    with tempfile.TemporaryDirectory() as directory:
        text = output_of(options.build / "bench/restart_bench", directory, 1_000_000, engine)
    seconds, memory, disk = map(float, re.search(r"snapshot: (\S+) s, \d+ keys, (\S+) resident bytes per key, (\S+) disk", text).groups())
    return {"memory per key, bytes": memory, "disk per key, bytes": disk, "start from a snapshot, s": seconds}


def measure_idle(partitions):
    text = output_of(options.build / "bench/kv_idle_bench", partitions, 5)
    highest = lambda unit: max(map(float, re.findall(rf": (\S+) {unit}", text)))
    return {"memory, MiB": highest("MiB"), "% of a core": highest("ms of processor") / 10}


def resources():
    print_table("state", {engine: functools.partial(measure_restart, engine) for engine in ("memory", "rocksdb")})
    print_table("partitions of an idle node", {count: functools.partial(measure_idle, count) for count in (1, 1000)})


SECTIONS = {each.__name__: each for each in (failover, stores, patterns, costs, counts, features, entities, keyed_calls, scaling, messages,
                                             parallel, connections, actors, plot, resources)}

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
path = lambda text: pathlib.Path(text).resolve()
parser.add_argument("build", type=path, help="the build directory, after `make benchmarks`")
parser.add_argument("--sections", nargs="+", choices=SECTIONS, default=SECTIONS)
parser.add_argument("--restate", type=path, help="the directory of `npm install @restatedev/restate-server @restatedev/restate-sdk`")
parser.add_argument("--baseline", type=path, help='the kv of another build, which takes turns with this one in the section "costs"')
parser.add_argument("--rounds", type=int, default=3, help="the runs of each system in a comparison")
parser.add_argument("--seconds", type=int, default=30, help="the length of a run at full load")
options = speed.options = parser.parse_args()
for section in options.sections:
    SECTIONS[section]()
