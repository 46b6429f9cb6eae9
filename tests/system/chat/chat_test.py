#!/usr/bin/env python3
"""Drives two pages of the chat in Chromium against three real nodes, and kills each node while posts arrive.
Checks that each page shows every post once and in order, and that presence expires.

Usage: chat_test.py CHAT_PROGRAM
"""

import concurrent.futures
import contextlib
import pathlib
import sys

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from browser import Browser
from cluster import Cluster, wait_for

ROOM = "/api/v1/services/chat/room/hall/"


def post(cluster, request, body, **headers):
    """Repeats a request at all nodes until it is done."""
    headers["Idempotency-Key"] = str(body)
    wait_for(request, lambda: any(cluster.request(node, "POST", ROOM + request, body, headers)[0] == 200 for node in "cab"))


def shown(page):
    return page.run("return [...document.querySelectorAll('#posts span')].map(each => each.textContent)")


def main():
    with Cluster(sys.argv[1], 'profile = "lan"\n[service.chat]\nreplication = "leader-follower"\npartitions = 2', http_port=True) as cluster, \
            contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as pool:
        cluster.start("abc")
        cluster.wait_until_ready()
        posts = {"old": [f"old {i}" for i in range(120)], "bot": [], "ann": [], "bob": []}  # More than one event can hold.
        for text in posts["old"]:
            post(cluster, "Say", {"text": text})
        pages = {}
        for name, node in (("ann", "a"), ("bob", "b")):
            (cluster.directory / name).mkdir()
            pages[name] = stack.enter_context(contextlib.closing(Browser(cluster.directory / name)))
            pages[name].open(cluster.page_url(node, f"/chat?name={name}"))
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
        print(f"both pages show {len(history)} posts once and in order")


if __name__ == "__main__":
    main()
