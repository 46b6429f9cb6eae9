"""The clients of bank_main.cpp, and the audit that compares the accounts with the clients' own ledger."""

import concurrent.futures
import contextlib
import random
import threading

from cluster import wait_for

ACCOUNTS = [f"account-{number}" for number in range(10)]
STAGES = ("ordered", "released", "confirmed", "completed")


class Bank:
    def __init__(self, cluster, seed):
        self.cluster, self.seed = cluster, seed
        self.ledger = {account: [] for account in ACCOUNTS}  # The acknowledged transfers from each account, in order.
        self.restored = set()  # The transfers whose receipts another cluster may have printed.
        self.nodes = {}  # The node that each account's client uses until a request fails.

    def _call(self, account, method, path="", body=None, headers=None):
        """Retries at random nodes until the request is answered, and returns the reply."""

        def attempt():
            node = self.nodes.pop(account, None) or random.choice(list(self.cluster.processes) or [self.cluster.seed])
            status, reply = self.cluster.request(node, method, f"/api/v1/services/bank/account/{account}{path}", body, headers,
                                                 timeout_s=6)
            assert status in (200, None, 503, 504, 507), f"{node} answered {method} {account}{path} with {status}: {reply}"
            if status == 200:
                self.nodes[account] = node
                return [reply]

        return wait_for(f"a reply to {method} {account}{path}", attempt, interval_s=0.5)[0]

    def transfer(self, account):
        """Orders the account's next transfer, which depends only on the seed."""
        name = f"{account}/{len(self.ledger[account])}"
        draw = random.Random(f"{self.seed} {name}")
        transfer = {"name": name, "to": draw.choice(ACCOUNTS), "amount": draw.randrange(1, 10**6), "delayMs": draw.randrange(2000)}
        self._call(account, "POST", "/Transfer", transfer, {"Idempotency-Key": name})
        self.ledger[account].append(transfer)

    @contextlib.contextmanager
    def load(self):
        """Orders about seven transfers per second. Afterwards, no transfer has an unknown outcome."""
        stop = threading.Event()
        self.nodes.clear()

        def order(account):
            self.transfer(account)
            while not stop.wait(random.uniform(1, 2)):
                self.transfer(account)

        with concurrent.futures.ThreadPoolExecutor(len(ACCOUNTS)) as pool:
            clients = pool.map(order, ACCOUNTS)
            try:
                yield
            finally:
                stop.set()
                list(clients)  # Raises the exception of a client.

    def counts(self):
        return {account: len(transfers) for account, transfers in self.ledger.items()}

    def wait_until_completed(self, further=0):
        """Waits until each account has completed as many transfers as it has ordered so far, and `further` more."""
        for account, count in self.counts().items():
            self.cluster.wait_until(f"{account} to complete {count + further} transfers", interval_s=1,
                                    condition=lambda: self.ledger[account] and self._call(account, "GET")["completed"] >= count + further)

    def adopt(self, original, counts_min):
        """Copies the part of the ledger of `original` that a backup has restored, which must reach `counts_min`."""
        for account, count_min in counts_min.items():
            count = self._call(account, "GET")["ordered"]
            assert count >= count_min, f"the backup has {count} of the {count_min} acknowledged transfers of {account}"
            self.ledger[account] = original.ledger[account][:count]
            self.restored.update(transfer["name"] for transfer in self.ledger[account])

    def audit(self):
        """Checks that money is conserved, and that each stage of each transfer has happened once. Call without load."""
        self.wait_until_completed()
        states = {account: self._call(account, "GET") for account in ACCOUNTS}
        assert sum(state["balance"] for state in states.values()) == 0, f"money is not conserved: {states}"
        transfers = [transfer for sent in self.ledger.values() for transfer in sent]
        for account, sent in self.ledger.items():
            received = [transfer["amount"] for transfer in transfers if transfer["to"] == account]
            expected = {"balance": sum(received) - sum(transfer["amount"] for transfer in sent), "deposits": len(received),
                        **dict.fromkeys(STAGES, len(sent))}
            assert states[account] == expected, f"{account} is {states[account]}, but the ledger gives {expected}"
        # An effect may run several times, but always under the same id, which no other effect has.
        receipts = {tuple(line.split(" ", 1)) for line in (self.cluster.directory / "receipts").read_text().split("\n")[:-1]}
        names, ids = map(set, zip(*receipts))
        assert len(names) == len(ids) == len(receipts), f"{len(names)} effects have run under {len(ids)} ids"
        wrong = (names ^ {transfer["name"] for transfer in transfers}) - self.restored
        assert not wrong, f"missing or unexpected receipts: {sorted(wrong)}"
