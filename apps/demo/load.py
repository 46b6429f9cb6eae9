"""The clients of a demo: a steady stream of writes, and what became of them."""
import asyncio
import itertools
import time

WRITES_PER_SECOND = 200
REQUEST_TIMEOUT = 1.0  # In seconds, like all times here.
ATTEMPT_TIMEOUT = REQUEST_TIMEOUT / 4


async def redis(server, commands):
    """Sends `commands` to the (host, port) `server`, and returns the replies: a text, or None for a missing key.

    Raises OSError if the connection fails, or if a reply is an error.
    """
    reader, writer = await asyncio.open_connection(*server)
    try:
        writer.write("".join(f"{each}\r\n" for each in commands).encode())
        replies = []
        for _ in commands:
            line = (await reader.readline()).decode().strip()
            if not line.startswith(("+", "$")):
                raise OSError(line or "the connection was closed")
            if line.startswith("+"):
                replies.append(line[1:])
            else:
                replies.append(None if line == "$-1" else (await reader.readline()).decode().strip())
        return replies
    finally:
        writer.close()


class Load:
    """Writes to `servers` (a dict from a name to a host and a port) in turn, and avoids a server for a while after a failure.

    The requests start on a schedule. If each waited for the one before, an outage would count as a single failed request.
    """

    def __init__(self, servers):
        self.servers = servers
        self.requests = 0
        self.acknowledged = []  # The time, server, key and value of each acknowledged write.
        self._turns = itertools.count()
        self._failed_at = dict.fromkeys(servers, -REQUEST_TIMEOUT)
        self._started_at = self._stopped_at = None

    async def run(self):
        """Returns after stop(), once all requests have ended."""
        self._started_at = time.monotonic()
        requests = []
        while self._stopped_at is None:
            requests.append(asyncio.create_task(self.write(f"key-{len(requests)}", "1")))
            await asyncio.sleep(self._started_at + len(requests) / WRITES_PER_SECOND - time.monotonic())
        await asyncio.gather(*requests)

    def stop(self):
        self._stopped_at = time.monotonic()

    async def write(self, key, value, server=None):
        """Tries `server`, or else any server, until the request times out. Returns True if the write was acknowledged."""
        self.requests += 1
        deadline = time.monotonic() + REQUEST_TIMEOUT
        while (left := deadline - time.monotonic()) > 0:
            name = server or self._next_server()
            try:
                await asyncio.wait_for(redis(self.servers[name], [f"SET {key} {value}"]), min(left, ATTEMPT_TIMEOUT))
            except (OSError, asyncio.TimeoutError):
                self._failed_at[name] = time.monotonic()
                await asyncio.sleep(ATTEMPT_TIMEOUT / 10)
            else:
                self.acknowledged.append((time.monotonic(), name, key, value))
                return True
        return False

    def _next_server(self):
        working = [name for name, at in self._failed_at.items() if time.monotonic() - at > REQUEST_TIMEOUT] or list(self.servers)
        return working[next(self._turns) % len(working)]

    def servers_since(self, start):
        """Returns the server of each write that was acknowledged after `start`."""
        return [server for at, server, _, _ in self.acknowledged if at > start]

    def longest_gap(self):
        """Returns the longest time in which no client got an acknowledgement."""
        times = sorted([self._started_at, self._stopped_at] + [each[0] for each in self.acknowledged])
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    async def lost_writes(self, server):
        """Returns the keys and values of the acknowledged writes that the (host, port) `server` does not have."""
        stored = await redis(server, [f"GET {key}" for _, _, key, _ in self.acknowledged])
        return {(key, value) for (_, _, key, value), found in zip(self.acknowledged, stored) if found != value}
