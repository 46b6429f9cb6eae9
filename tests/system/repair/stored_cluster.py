"""A cluster of `kv` whose log is compacted, and which remembers its acknowledged writes, for the tests that damage files."""

import contextlib
import os
import random
import shutil
import signal
import socket

from harness import LIMIT_S, OperatedCluster

SHORT_LOG = "[log]\nsegment_bytes = 65536\nsnapshot_bytes = 131072\nretain_bytes = 262144\n"
VALUE_BYTES = 1024
KEYS_PER_BATCH = 10


def value_of(key):
    """Returns a value that RocksDB cannot compress, and that every kind of file therefore holds unchanged."""
    return random.Random(key).randbytes(VALUE_BYTES)


def used_bytes(path):
    """Returns the size of a file without the zeros that are preallocated at its end."""
    return len(path.read_bytes().rstrip(b"\0"))


def overwrite(path, offset, change):
    """Writes change(the bytes from `offset` on) at `offset`."""
    with open(path, "r+b") as file:
        file.seek(offset)
        changed = change(file.read())
        file.seek(offset)
        file.write(changed)


class DiskImage:
    """The files of a stopped node. Hard links keep the files' birth times, so that a node takes restored files for its own."""

    def __init__(self, directory, links):
        self.directory, self.links = directory, links
        shutil.copytree(directory, links, copy_function=os.link)
        self.contents = {each.relative_to(links): each.read_bytes() for each in links.rglob("*") if each.is_file()}

    def restore(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        for path, content in self.contents.items():
            (self.links / path).write_bytes(content)
        shutil.copytree(self.links, self.directory, copy_function=os.link)


class StoredCluster(OperatedCluster):
    def __init__(self, settings, nodes="abc", partitions=1, **options):
        super().__init__(settings + SHORT_LOG, nodes, partitions=partitions, **options)
        self.acknowledged, self.next_key = {}, 0

    def pipeline(self, node, commands):
        """Returns the replies: a bulk reply as bytes, nil as None, and any other reply as its line. Raises OSError."""
        with socket.create_connection(("127.0.0.1", self.redis_ports[node]), LIMIT_S) as connection, connection.makefile("rwb") as stream:
            for command in commands:
                words = [each if isinstance(each, bytes) else str(each).encode() for each in command]
                stream.write(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(each), each) for each in words))
            stream.flush()

            def reply():
                if not (line := stream.readline().decode().strip()):
                    raise ConnectionError(f"{node} has closed the connection")
                return None if line == "$-1" else stream.read(int(line[1:]) + 2)[:-2] if line.startswith("$") else line

            return [reply() for _ in commands]

    def try_batch(self, node):
        """Sends one batch of new keys, and returns whether all were acknowledged."""
        keys = range(self.next_key, self.next_key + KEYS_PER_BATCH)
        self.next_key = keys.stop
        replies = self.pipeline(node, [("SET", key, value_of(key)) for key in keys])
        self.acknowledged.update({key: value_of(key) for key, reply in zip(keys, replies) if reply == "+OK"})
        return set(replies) == {"+OK"}

    def add_keys(self, count, node="a"):
        for _ in range(count // KEYS_PER_BATCH):
            self.wait_until("an acknowledged batch", lambda: self.try_batch(node))

    def add_keys_until_compacted(self, nodes):
        """Writes until every log of `kv` on `nodes` has lost its first segment, so that the records depend on a snapshot."""
        self.wait_until("compacted logs", lambda: self.add_keys(100, nodes[0]) or not any(
            list((self.directory / node / "kv").rglob("log/0000000000000001-*")) for node in nodes))

    def missing_keys(self, node, *first_commands):
        """Returns the acknowledged keys that `node` reads without their value, or None if a read is refused."""
        replies = self.pipeline(node, [*first_commands, *(("GET", key) for key in self.acknowledged)])[len(first_commands):]
        if any(isinstance(each, str) for each in replies):
            return None
        return [key for (key, value), reply in zip(self.acknowledged.items(), replies) if reply != value]

    def check_all_keys(self, nodes):
        """Waits until the own replica of each of `nodes` has all acknowledged keys."""
        for node in nodes:
            self.wait_until(f"all keys on {node}", lambda: self.missing_keys(node, ("CLIENT", "READS", "local")) == [])

    def stop(self, nodes):
        for node in nodes:
            self.processes[node].terminate()
            assert self.processes[node].wait(LIMIT_S) == 0
            self.kill(node)

    @contextlib.contextmanager
    def paused(self, node):
        """Keeps `node`, if it runs, from changing its files."""
        if not (process := self.processes.get(node)):
            yield
            return
        process.send_signal(signal.SIGSTOP)
        os.waitpid(process.pid, os.WUNTRACED)
        try:
            yield
        finally:
            process.send_signal(signal.SIGCONT)

    def take_image(self, node):
        return DiskImage(self.directory / node, self.directory / f"image-of-{node}")

    def wait_for_event(self, node, text):
        self.wait_until(f"the event `{text}` on {node}", lambda: text in self.output(node))
