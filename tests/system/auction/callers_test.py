#!/usr/bin/env python3
"""Checks with real nodes and users that a bid counts for its caller, and that only a permitted user can name another caller.

Usage: callers_test.py AUCTION_PROGRAM
"""

import base64
import os
import pathlib
import sys

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from cluster import Cluster


def check(actual, expected, what):
    if actual != expected:
        raise AssertionError(f"{what}: expected {expected!r}, got {actual!r}")


with Cluster(sys.argv[1], 'profile = "lan"\nusers = "users.toml"\nanonymous = "write"\nhttp_origins = ["http://shop.test"]\n[service.house]') as cluster:
    def run(words):
        return cluster.run(*words.split(), check=True)

    rights = {"admin": "operate", "shop": "write --prefix shop:", "web": "write --prefix shop: --group a --group b --impersonate"}
    secrets = {user: run(f"users add {user} --file users.toml --role {role}").split()[-1] for user, role in rights.items()}
    os.environ.update(UNDERSTUDY_CONFIG=str(cluster.config), UNDERSTUDY_SECRET=secrets["admin"])
    cluster.start("abc")
    cluster.wait_until_ready()
    check(run("users list").splitlines()[-1].split(), ["web", "write", "1", "yes", "a,b", "shop:"], "the list of users")

    def call(user, path, body, caller=None, key=None):
        """Returns the status, and the reason of a rejection."""
        headers = {"Authorization": user and f"Bearer {secrets[user]}", "Understudy-Caller": caller, "Idempotency-Key": key}
        status, reply = cluster.request("b", "POST", f"/api/v1/services/house/auction/{path}", body,
                                        {name: value.encode() for name, value in headers.items() if value})
        return status, reply.get("reason")

    def bid(user, amount, *caller_and_key):
        return call(user, "shop:lot/Bid", {"amount": amount}, *caller_and_key)

    def leader():
        return cluster.request("c", "GET", "/api/v1/services/house/auction/shop:lot")[1].get("leader")

    DONE, REFUSED = (200, None), (403, "notPermitted")
    check(call("shop", "shop:lot/Open", {"lastsMs": 3_600_000}), DONE, "Open")
    check(call("shop", "shop:lot/Bid", {"bidder": "bank:1", "amount": 400})[0], 400, "a bidder in the body")
    check(bid("shop", 400, "bank:1"), REFUSED, "a bid with the money of another user")
    check(bid(None, 400, "bank:1"), (401, "notPermitted"), "impersonation without a login")
    check((bid(None, 400), leader()), ((403, "forbidden"), None), "an anonymous bid")
    check((bid("shop", 1), leader()), (DONE, "shop"), "the user's own bid")

    check((bid("web", 2, "Žofie", "k"), leader()), (DONE, "Žofie"), "a bid for an end user")
    check((bid("web", 3, "bob", "k"), leader()), (DONE, "bob"), "the same key for another end user")
    check((bid("web", 2, "Žofie", "k"), leader()), (DONE, "bob"), "a retry")
    check(call("web", "bank:lot/Open", {"lastsMs": 1}, "ann"), REFUSED, "a key outside the prefix of the backend")

    # A browser adds a cached password to the requests of any page.
    for login, expected in (("Basic " + base64.b64encode(f"shop:{secrets['shop']}".encode()).decode(), 403), (f"Bearer {secrets['shop']}", 422)):
        headers = {"Origin": "http://shop.test", "Authorization": login}
        check(cluster.request("b", "POST", "/api/v1/services/house/auction/shop:lot/Bid", {"amount": 1}, headers)[0], expected, "another origin")

    os.environ["UNDERSTUDY_SECRET"] = secrets["web"]
    run('call --as eve --group vip auction shop:lot Bid {"amount":4}')
    check(leader(), "eve", "call --as")

    os.environ["UNDERSTUDY_SECRET"] = secrets["admin"]
    run("users set shop --role write --group x --impersonate")
    cluster.wait_until("the new permission", lambda: bid("shop", 5, "ann") == DONE)
    cluster.wait_until("the audit line", lambda: any("set:shop:write+prefix:shop:+group:x+impersonate" in cluster.output(node) for node in "abc"))
