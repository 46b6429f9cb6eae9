#!/usr/bin/python3
"""Counts the instructions and the allocations of one request, in all threads of a node, and prints them in Markdown.

Example: tests/bench/calls/counts.py build-release/tests/actor_calls build-release/bin/counter build-release/bin/kv
Requires cc and valgrind. Takes under 10 s of CPU time for each row, and needs no idle machine.

One node runs under callgrind, and one client sends a request after the other. The figures are the difference between a series of
requests and a series of twice as many, so whatever a series costs once cancels out. The node's clocks stand still meanwhile
(stop_clock.c). Otherwise a slow machine would see more heartbeats for each request, and fewer requests in each time slice.
"""
import argparse, contextlib, http.client, json, pathlib, re, socket, struct, subprocess, sys, time

sys.dont_write_bytecode = True
HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "support"))
from cluster import PATIENCE_S, Cluster

NODE = "c"  # actor_calls measures rates by itself on node a.
KEYS, VALUE = 50, "x" * 128
ALLOCATOR = re.compile(r"operator new|(mi_|__libc_)?(new|malloc|calloc|realloc|aligned_alloc|memalign|posix_memalign)")


# -- The clients. Each context yields a function that makes the given number of requests. --


@contextlib.contextmanager
def http_connection(cluster):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", cluster.ports[NODE], timeout=PATIENCE_S)) as connection:
        connection.connect()

        def post(path, body):
            # http.client would send the body apart from the header, which the node would then read once or twice, by chance.
            text = json.dumps(body)
            connection.sock.sendall(f"POST /api/v1/{path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
                                    f"Content-Length: {len(text)}\r\n\r\n{text}".encode())
            response = http.client.HTTPResponse(connection.sock)
            response.begin()
            reply = response.read()
            if response.status != 200:
                sys.exit(f"a request failed: {reply}")

        yield post


@contextlib.contextmanager
def actor_calls(cluster):
    with http_connection(cluster) as post:
        yield lambda count: post("services/repeater/Repeat", {"count": count})


@contextlib.contextmanager
def http_calls(cluster):
    with http_connection(cluster) as post:
        yield lambda count: [post(f"services/counter/counter/key{i % KEYS:03}/Add", {"amount": 1}) for i in range(count)]


@contextlib.contextmanager
def redis_commands(cluster, name, *arguments, expected):
    with socket.create_connection(("127.0.0.1", cluster.redis_ports[NODE]), PATIENCE_S) as connection:

        def execute(*words):
            connection.sendall((f"*{len(words)}\r\n" + "".join(f"${len(each)}\r\n{each}\r\n" for each in words)).encode())
            if (reply := connection.recv(4096)) != expected.encode():
                sys.exit(f"a request failed: {reply}")

        yield lambda count: [execute(name, f"key{i % KEYS:03}", *arguments) for i in range(count)]


# The rows of each program, in their order: GET reads what SET has written.
CLIENTS = {"actor_calls": {"a call between plain actors": actor_calls},
           "counter": {"an HTTP call": http_calls},
           "kv": {"SET": lambda cluster: redis_commands(cluster, "SET", VALUE, expected="+OK\r\n"),
                  "GET": lambda cluster: redis_commands(cluster, "GET", expected=f"${len(VALUE)}\r\n{VALUE}\r\n")}}


# -- Callgrind --


@contextlib.contextmanager
def node_with_stopped_clocks(program):
    service = "" if program.name == "actor_calls" else f'[service.{program.name}]\nreplication = "leader-follower"'
    with Cluster(program, f'profile = "lan"\n{service}', NODE, redis=program.name == "kv") as cluster:
        library, stop_times = cluster.directory / "stop_clock.so", cluster.directory / "stop_times"
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, HERE / "stop_clock.c"], check=True)
        times_ns = [0] * 8
        stop_times.write_bytes(struct.pack("8q", *times_ns))
        cluster.start(NODE, wrapper=["env", f"LD_PRELOAD={library}", f"STOP_CLOCK={stop_times}", "valgrind", "--tool=callgrind",
                                     "--instr-atstart=no", "--compress-strings=no", "--callgrind-out-file=profile",
                                     f"--vgdb-prefix={cluster.directory}/vgdb"])
        cluster.wait_until_ready()
        # The clocks stop in a second. A time that the node has already passed would turn them back.
        for clock in (time.CLOCK_REALTIME, time.CLOCK_MONOTONIC, time.CLOCK_BOOTTIME):
            times_ns[clock] = time.clock_gettime_ns(clock) + 10**9
        with open(stop_times, "r+b") as file:  # Must not truncate the file, which the node has mapped.
            file.write(struct.pack("8q", *times_ns))
        time.sleep(1)
        tell_callgrind(cluster, "instrumentation", "on")
        yield cluster


def tell_callgrind(cluster, *command):
    subprocess.run(["vgdb", f"--vgdb-prefix={cluster.directory}/vgdb", *command], check=True, capture_output=True)


def allocations_in(profile):
    """Counts the calls to the allocator, except for those that it makes itself."""
    count = 0
    for key, value in re.findall(r"^(fn|cfn|calls)=(.*)", profile, re.MULTILINE):
        if key == "fn":
            caller = value
        elif key == "cfn":
            callee = value
        elif ALLOCATOR.match(callee) and not ALLOCATOR.match(caller):
            count += int(value.split()[0])
    return count


def take_counts(cluster):
    """Returns the instructions and the allocations since the last call."""
    tell_callgrind(cluster, "dump")
    newest = max(cluster.directory.glob("profile.*"), key=lambda path: int(path.suffix[1:]))
    profile = newest.read_text()
    return int(re.search(r"^totals: (\d+)", profile, re.MULTILINE)[1]), allocations_in(profile)


def measure(cluster, client, count):
    with client(cluster) as send:
        send(2 * KEYS)  # Creates the keys, and lets the buffers grow.
        take_counts(cluster)
        send(count)
        short = take_counts(cluster)
        send(2 * count)
        long = take_counts(cluster)
    return [(more - fewer) / count for fewer, more in zip(short, long)]


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("programs", nargs="+", type=pathlib.Path, help=f"the paths of any builds of {', '.join(CLIENTS)}")
parser.add_argument("--requests", type=int, default=100, help="the length of the shorter series, or a twentieth of it for actors")
options = parser.parse_args()
if unknown := [each for each in options.programs if each.name not in CLIENTS]:
    parser.error(f"{unknown[0]} is none of {', '.join(CLIENTS)}")
print("\n| request | instructions | allocations |\n|---|---|---|")
for program in options.programs:
    with node_with_stopped_clocks(program) as cluster:
        for name, client in CLIENTS[program.name].items():
            # One HTTP request starts a whole series of calls. What that request costs varies by as much as dozens of calls.
            count = options.requests * (20 if client is actor_calls else 1)
            instructions, allocations = measure(cluster, client, count)
            print(f"| {name} | {instructions:,.0f} | {allocations:.1f} |", flush=True)
