#!/usr/bin/env python3
"""Takes the screenshot of apps/samples/auction/README.md.

Usage: screenshot.py AUCTION_PROGRAM OUTPUT.png [WIDTH HEIGHT light|dark]
"""

import contextlib
import pathlib
import sys

sys.dont_write_bytecode = True
from harness import AuctionHouse, Browser, wait_for

program, output, width, height, scheme = sys.argv[1:] + ["760", "470", "light"][len(sys.argv) - 3:]
with AuctionHouse(program) as cluster, contextlib.closing(Browser(cluster.directory)) as page:
    cluster.start("abc")
    cluster.call("account/ann/Deposit", {"amount": 100}, "ann")
    cluster.call("auction/lot-0/Open", {"lastsMs": 120_000})
    wait_for("node a to lead", lambda: cluster.leads_all_partitions("a"))
    page.open(cluster.page_url("a", "/auction"))
    page.emulate(int(width), int(height), scheme)
    page.submit("#bid", 42)
    page.expect("#lot-result", "Your bid of 42 was accepted.")
    page.expect("#leader", "ann")
    page.expect("#connection", "Live")
    pathlib.Path(output).write_bytes(page.screenshot())
