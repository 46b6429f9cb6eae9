#!/usr/bin/python3
"""Measures on_each_connection() with three nodes on loopback.

Usage: measure.py build/tests/counter_lines [ROUNDS=3]

Prints the CPU time of all nodes for one Add, over HTTP and over a line protocol. Each load has 64 connections to the leader, one
request in flight per connection, and 1,000 keys. Then prints what 10,000 idle connections cost their node.
"""
import pathlib, random, resource, select, socket, statistics, sys, time

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster, free_port

HTTP = b'POST /api/v1/services/counter/counter/k%d/Add HTTP/1.1\r\nHost: localhost\r\nContent-Length: 12\r\n\r\n{"amount":1}'
REQUESTS, IDLE_CONNECTIONS, IDLE_SECONDS = 40_000, 10_000, 3


def cpu_us(nodes):
    tasks = (task for node in nodes for task in pathlib.Path(f"/proc/{cluster.processes[node].pid}/task").iterdir())
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks) / 1000


def measure_requests(port, request, is_done):
    clients = {each.fileno(): each for each in (socket.create_connection(("127.0.0.1", port)) for _ in range(64))}
    poll, before, replies = select.epoll(), cpu_us("abc"), 0
    for each in clients.values():
        poll.register(each, select.EPOLLIN)
        each.send(request % random.randrange(1000))
    while replies < REQUESTS:
        for descriptor, _ in poll.poll():
            assert is_done(reply := clients[descriptor].recv(4096)), reply
            clients[descriptor].send(request % random.randrange(1000))
            replies += 1
    return (cpu_us("abc") - before) / replies


def measure_idle_node():
    """Returns the resident bytes, and the percentage of a core."""
    before = cpu_us("a")
    time.sleep(IDLE_SECONDS)
    pages = int(pathlib.Path(f"/proc/{cluster.processes['a'].pid}/statm").read_text().split()[1])
    return pages * resource.getpagesize(), (cpu_us("a") - before) / IDLE_SECONDS / 10_000


def connect_and_use():
    client = socket.create_connection(("127.0.0.1", lines_port))
    client.send(b"idle\n")
    return client


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
lines_port = free_port()
with Cluster(sys.argv[1], 'profile = "lan"\n[service.counter]\nreplication = "leader-follower"',
             node_settings={"a": f'priority = 2\nlines = "127.0.0.1:{lines_port}"'}) as cluster:
    cluster.start("abc")
    cluster.wait_until_ready()
    cluster.wait_until("node a to lead", lambda: '"leader":"a"' in cluster.get("a", "/api/v1/status"))
    loads = {"HTTP": (cluster.ports["a"], HTTP, lambda reply: reply.startswith(b"HTTP/1.1 200")),
             "lines": (lines_port, b"k%d\n", lambda reply: reply[-2:-1].isdigit())}
    rounds = [{name: measure_requests(*load) for name, load in loads.items()} for _ in range(int((sys.argv[2:] or [3])[0]))]
    for name in loads:
        print(f"{name}: {statistics.median(each[name] for each in rounds):.1f} us of CPU per request")
    empty_bytes, empty_cpu = measure_idle_node()
    idle = [client for client in (connect_and_use() for _ in range(IDLE_CONNECTIONS)) if client.recv(100)]
    full_bytes, full_cpu = measure_idle_node()
    print(f"{len(idle)} idle connections: {(full_bytes - empty_bytes) / len(idle):.0f} bytes each, "
          f"{full_cpu:.2f} % of a core against {empty_cpu:.2f} % with none")
