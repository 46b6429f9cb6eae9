#!/usr/bin/env python3
"""Drives two pages of the chat in Chromium against three real nodes, and kills each node while posts arrive.
Checks the logins, that each page shows every post once and in order, and that presence expires.

Usage: chat_test.py CHAT_PROGRAM
"""

import base64
import concurrent.futures
import contextlib
import hmac
import json
import pathlib
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from browser import Browser
from cluster import PATIENCE_S, Cluster, request, wait_for

ROOM = "/api/v1/services/chat/room/hall/"
KEY = "only for this demo, in which the page gets its tokens from the chat"
SETTINGS = f'profile = "lan"\n[service.chat]\nreplication = "leader-follower"\npartitions = 2\n[login]\nkey = "{KEY}"'


def post(cluster, request, body, **headers):
    """Repeats a request at all nodes until it is done."""
    headers["Idempotency-Key"] = str(body)
    wait_for(request, lambda: any(cluster.request(node, "POST", ROOM + request, body, headers)[0] == 200 for node in "cab"))


def token_of(claims, key=KEY, algorithm="HS256"):
    encode = lambda data: base64.urlsafe_b64encode(data).rstrip(b"=")
    signed = b".".join(encode(json.dumps(each).encode()) for each in ({"alg": algorithm, "typ": "JWT"}, claims))
    return (signed + b"." + (b"" if algorithm == "none" else encode(hmac.digest(key.encode(), signed, "sha256")))).decode()


def check_tokens(cluster):
    def announce(token):
        status, reply = request(cluster.http_ports["a"], "POST", "/api/v1/services/chat/room/attic/Here", {}, {"Authorization": "Bearer " + token})
        return status, reply.get("code")

    claims = {"sub": "eve", "exp": int(time.time()) + 3600}
    for further in ({}, {"aud": "chat"}, {"aud": ["shop", "chat"]}, {"nbf": 1}):
        assert announce(token_of(claims | further)) == (200, None), further
    for further in ({"aud": "shop"}, {"aud": ["shop"]}, {"aud": []}, {"aud": {"a": "chat"}}, {"sub": ""}, {"sub": "a,b"},
                    {"nbf": claims["exp"]}, {"nbf": claims["exp"] + 0.5}, {"nbf": "1"}):
        assert announce(token_of(claims | further)) == (403, "invalid_token"), further
    for forged in (token_of(claims, key=KEY.upper()), token_of(claims, algorithm="none"), token_of({"exp": claims["exp"]}), "x"):
        assert announce(forged) == (403, "invalid_token"), forged
    for expired in (token_of({"sub": "eve", "exp": 1}), token_of({"sub": "eve", "exp": -9_300_000_000}), token_of({"sub": "eve"})):
        assert announce(expired) == (403, "expired"), expired


def shown(page):
    return page.run("return [...document.querySelectorAll('#posts span')].map(each => each.textContent)")


def check_demo_key(program):
    """The key in chat.toml is public, so other machines must not reach a node that has it."""
    demo = (pathlib.Path(__file__).resolve().parents[3] / "apps/samples/chat/chat.toml").read_text()
    with Cluster(program, SETTINGS, "a") as cluster:
        cluster.config.write_text(demo.replace("127.0.0.1:8812", "0.0.0.0:8812").replace("[cluster]", "[cluster]\ninsecure = true"))
        ran = subprocess.run([cluster.program, "run", "--config", cluster.config, "--node", "a"], cwd=cluster.directory,
                             capture_output=True, text=True, timeout=PATIENCE_S)
        assert ran.returncode == 2 and "login.key: is public" in ran.stderr, ran


def main():
    check_demo_key(sys.argv[1])
    with Cluster(sys.argv[1], SETTINGS, http_port=True) as cluster, contextlib.ExitStack() as stack, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        cluster.start("abc")
        cluster.wait_until_ready()
        check_tokens(cluster)
        posts = {"old": [f"old {i}" for i in range(120)], "bot": [], "ann": [], "bob": []}  # More than one event can hold.
        for text in posts["old"]:
            post(cluster, "Say", {"text": text})
        pages = {}
        for name, node in (("ann", "a"), ("bob", "b")):
            (cluster.directory / name).mkdir()
            pages[name] = stack.enter_context(contextlib.closing(Browser(cluster.directory / name)))
            pages[name].open(cluster.page_url(node, "/"))
            wait_for("the form of the login", lambda: pages[name].run("return !document.querySelector('#login').hidden"))
            pages[name].submit("#login", name)
            wait_for("the login", lambda: name in pages[name].text("#members"))
        post(cluster, "Here", {}, **{"Understudy-Caller": "eve"})
        wait_for("eve to be present", lambda: "eve" in pages["ann"].text("#members"))

        def type_posts():
            for name, page in pages.items():
                posts[name].append(f"{name} <i>{len(posts[name])}</i>")
                page.submit("#say", posts[name][-1])

        for node in "abc":
            texts = [f"bot {node}{i}" for i in range(30)]
            posts["bot"] += texts
            bot = pool.submit(lambda: [post(cluster, "Say", {"text": text}) for text in texts])
            type_posts()
            cluster.kill(node)
            type_posts()
            bot.result()
            cluster.start(node)
            cluster.wait_until_ready()

        for page in pages.values():
            wait_for("all posts", lambda: set(shown(page)) >= {text for texts in posts.values() for text in texts})
        history = shown(pages["ann"])
        assert history == shown(pages["bob"]), "the pages differ"
        for author, texts in posts.items():
            assert [text for text in history if text.startswith(author)] == texts, f"the posts of {author} in {history}"
        pages["bob"].expect("#members", "Here: ann, bob")
        authors = pages["bob"].run("return [...document.querySelectorAll('#posts b')].map(each => each.textContent)")
        assert set(authors) == {"anonymous", "ann", "bob"}, authors
        print(f"both pages show {len(history)} posts once and in order")


if __name__ == "__main__":
    main()
