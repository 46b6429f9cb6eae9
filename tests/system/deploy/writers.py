"""The load of machines.py: Redis clients that set a new key with each write, and record each acknowledgement."""

import contextlib
import itertools
import socket
import ssl
import threading
import time

from support import expect

REDIS_PORT = 6379


class Connection(contextlib.AbstractContextManager):
    """A Redis connection with TLS and a login. All errors are OSErrors, including the server's error replies."""

    def __init__(self, address, workstation, timeout):
        tls = ssl.create_default_context(cafile=workstation / "certs/ca.crt")
        with tls.wrap_socket(socket.create_connection((address, REDIS_PORT), timeout), server_hostname=address) as secured:
            self._stream = secured.makefile("rwb")  # Keeps the socket open.
        self.call("AUTH", "ann", (workstation / "ann.secret").read_text().strip())

    def __exit__(self, *_):
        self._stream.close()

    def call(self, *words):
        """Executes a command whose reply is a status or an integer, and returns the reply as text."""
        self._stream.write((f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode())
        self._stream.flush()
        reply = self._stream.readline().decode()
        if not reply.startswith(("+", ":")):
            raise OSError(reply or "the connection has ended")
        return reply[1:].strip()


class Writers(contextlib.AbstractContextManager):
    """One client for each address. A client waits for each reply, and reconnects after an error or `timeout` seconds."""

    def __init__(self, addresses, workstation, timeout, pause):
        self.addresses = addresses
        self._workstation = workstation
        self._acknowledged = {address: [] for address in addresses}  # Pairs of a time and a key.
        self._stop = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=(address, timeout, pause)) for address in addresses]
        for thread in self._threads:
            thread.start()

    def __exit__(self, *_):
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _write(self, address, timeout, pause):
        # No key is written twice, so a later write cannot hide the loss of an earlier one.
        keys = (f"{address}:{number}" for number in itertools.count())
        while not self._stop.wait(0.1 + pause):
            with contextlib.suppress(OSError), Connection(address, self._workstation, timeout) as connection:
                while not self._stop.wait(pause):
                    key = next(keys)
                    connection.call("SET", key, "x" * 100)
                    self._acknowledged[address].append((time.monotonic(), key))

    def _times(self, addresses):
        return sorted(at for address in addresses for at, _ in self._acknowledged[address])

    def count(self, addresses=None):
        return sum(len(self._acknowledged[address]) for address in addresses or self.addresses)

    def longest_gap(self, addresses, since):
        """Returns the longest time in seconds without a write at any of `addresses`, among the gaps that end after `since`."""
        return max(end - begin for begin, end in itertools.pairwise(self._times(addresses)) if end > since)

    def count_lost(self):
        """Returns the number of acknowledged writes whose keys are missing."""
        keys = [key for writes in self._acknowledged.values() for _, key in writes]
        with Connection(self.addresses[0], self._workstation, timeout=60) as connection:
            def count_missing():
                batches = (keys[first:first + 500] for first in range(0, len(keys), 500))
                return len(keys) - sum(int(connection.call("EXISTS", *batch)) for batch in batches)

            lost = count_missing()
            connection.call("DEL", keys[-1])
            expect(lost or count_missing() == 1, "the count of lost writes has missed a key that was deleted as a control")
        return lost
