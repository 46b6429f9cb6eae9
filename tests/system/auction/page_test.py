#!/usr/bin/env python3
"""Drives the auction's page in Chromium against three real nodes, and kills the leader of all lots during the bidding.
Checks in the page and over HTTP that each winner has paid exactly once, and that nobody else has paid.

Usage: page_test.py AUCTION_PROGRAM
"""

import concurrent.futures
import contextlib
import itertools
import re
import sys
import time
import urllib.parse

sys.dont_write_bytecode = True
from harness import AuctionHouse, Browser, wait_for

ANN = "<i>ann</i> & ../? Ž"  # The user of the page. The name must survive in HTML, in URLs and in a header.
PAUPER = "pauper"  # Has no money.
DEPOSIT = 1_000_000
NOT_OPEN = "the lot is not open"


def check(actual, expected, what):
    if actual != expected:
        raise AssertionError(f"{what}: expected {expected!r}, got {actual!r}")


class Scenario:
    def __init__(self, cluster, page):
        self.cluster, self.page = cluster, page
        self.deposits = {PAUPER: 0}
        self.best_bids = {}  # For each lot, the amount and the bidder of the last accepted bid.

    def read(self, entity, key):
        return self.cluster.call(f"{entity}/-?key={urllib.parse.quote(key, safe='')}", caller="cashier")[1]

    def bid(self, lot, bidder, amount):
        """Returns False if the lot has closed."""
        status, reply = self.cluster.call(f"auction/{lot}/Bid", {"amount": amount}, bidder)
        if status == 200:
            self.best_bids[lot] = (amount, bidder)
        else:
            check(reply["text"], NOT_OPEN, f"the reason for rejecting a bid on {lot}")
        return status == 200

    def bid_until_closed(self, lot, bidders):
        for amount, bidder in enumerate(itertools.cycle(bidders), start=1):
            if not self.bid(lot, bidder, amount):
                return
            time.sleep(0.05)  # Limits the load.

    def deposit(self):
        for name in ("bob", "eve", "loser"):
            check(self.cluster.call(f"account/{name}/Deposit", {"amount": DEPOSIT}, "cashier")[0], 200, "the status of a deposit")
            self.deposits[name] = DEPOSIT
        # The cluster executes the page's deposit, but the response is lost. The retry must not deposit again.
        self.page.run("""const original = fetch;
                         window.fetch = async (url, options) => {
                           const response = await original(url, options);
                           if (options.method !== "POST" || !response.ok) return response;
                           window.fetch = original;
                           throw new TypeError("the response was lost");
                         };""")
        self.page.fill("#bidder", ANN)
        self.page.submit("#deposit", DEPOSIT)
        self.page.expect("#account-result", f"Deposited {DEPOSIT}.")
        self.deposits[ANN] = DEPOSIT
        check(self.read("account", ANN), {"balance": DEPOSIT}, "the account after a repeated deposit")
        self.page.expect("#balance", str(DEPOSIT))

    def bid_in_page(self, lot, seconds):
        """Opens `lot` and outbids another bidder. Returns False if the lot closed first."""
        self.page.fill("#lot", lot)
        self.page.expect("#phase", "Not opened yet")
        self.page.submit("#open", seconds)
        self.page.expect("#lot-result", "The lot was opened.")
        self.best_bids[lot] = (0, "")
        if self.bid(lot, "loser", 5):
            self.page.expect("#leader", "loser")
        self.page.submit("#bid", 70)
        accepted = "Your bid of 70 was accepted."
        if self.page.expect("#lot-result", accepted, f"Rejected: {NOT_OPEN}") != accepted:
            return False
        self.best_bids[lot] = (70, ANN)
        self.page.expect("#leader", ANN)
        return True

    def run_round(self, seconds):
        """Sells five lots, and kills node a, which leads all partitions and serves the page.
        Returns False if the lots closed too early for bids to be accepted both before and after the failover."""
        wait_for("node a to lead", lambda: self.cluster.leads_all_partitions("a"))
        in_time = self.bid_in_page(f"page-{seconds}", seconds)
        contests = {f"lot-{seconds}-{i}": bidders for i, bidders in enumerate([["bob", "eve"], ["eve", "bob"], [PAUPER]])}
        late_lot = f"late-{seconds}"
        for lot in [*contests, late_lot]:
            check(self.cluster.call(f"auction/{lot}/Open", {"lastsMs": seconds * 1000})[0], 200, "the status of Open")
            self.best_bids[lot] = (0, "")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            bidding = [pool.submit(self.bid_until_closed, *contest) for contest in contests.items()]
            wait_for("bids", lambda: all(self.best_bids[lot][0] or job.done() for lot, job in zip(contests, bidding)))
            self.cluster.kill("a")
            self.page.expect("#connection", "Stale: reconnecting…")
            self.page.submit("#deposit", 3)
            self.page.expect("#account-result", "Not confirmed yet. Retrying…")
            in_time &= self.bid(late_lot, "bob", 9)
            self.cluster.start("a")
            self.page.expect("#connection", "Live")
            self.page.expect("#account-result", "Deposited 3.")
            self.deposits[ANN] += 3
            for job in bidding:
                job.result()
        return in_time and all(self.best_bids[lot][0] for lot in contests)

    def check_lots(self):
        """Returns the price and the buyer of each sold lot."""
        sales = []
        for lot, (price, winner) in self.best_bids.items():
            state = wait_for(f"the end of {lot}", lambda: (s := self.read("auction", lot))["phase"].endswith("sold") and s)
            phase = {"": "Unsold: no bids", PAUPER: "Unsold: not enough money"}.get(winner, "Sold")
            check((state["price"], state.get("leader", ""), state["phase"]), (price, winner, phase.split(":")[0].lower()), lot)
            if self.page.run("return document.querySelector('#lot').value") != lot:  # Keeps the stream that has recovered.
                self.page.fill("#lot", lot)
            self.page.expect("#phase", phase)
            check((self.page.text("#price"), self.page.text("#leader")), (str(price or "–"), winner or "–"), f"{lot} in the page")
            if phase == "Sold":
                sales.append((price, winner))
        return sales

    def check_payments(self, sales):
        for name, deposited in self.deposits.items():
            balance = deposited - sum(price for price, buyer in sales if buyer == name)
            check(self.read("account", name).get("balance", 0), balance, f"the balance of {name}")
            self.page.fill("#bidder", name)
            self.page.expect("#balance", str(balance))

        def payouts():  # An effect may repeat, but only under the same id.
            return dict(re.findall(r"payout (\S+): (\d+)\n", "".join(map(self.cluster.output, "abc"))))

        wait_for("the payouts", lambda: len(payouts()) >= len(sales))
        check(sorted(map(int, payouts().values())), sorted(price for price, _ in sales), "the payouts")

    def run(self):
        self.deposit()
        seconds = 5
        while not self.run_round(seconds):  # A slow machine needs later deadlines.
            seconds *= 2
        sales = self.check_lots()
        self.check_payments(sales)
        listed = lambda: set(self.page.run("return [...document.querySelectorAll('#lots button')].map(each => each.textContent)"))
        wait_for("the page to list the lots", lambda: listed() <= set(self.best_bids) and len(listed()) == min(20, len(self.best_bids)))
        print(f"{len(sales)} of {len(self.best_bids)} lots were sold, and each was paid once: {sales}")


def main():
    with AuctionHouse(sys.argv[1]) as cluster, contextlib.closing(Browser(cluster.directory)) as page:
        try:
            cluster.start("abc")
            wait_for("node a to lead", lambda: cluster.leads_all_partitions("a"))
            page.open(cluster.page_url("a", "/auction"))
            Scenario(cluster, page).run()
        except Exception:
            with contextlib.suppress(RuntimeError):
                print("The page:", page.run("return document.body.innerText"), sep="\n")
            raise


if __name__ == "__main__":
    main()
