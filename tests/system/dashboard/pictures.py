#!/usr/bin/env python3
"""Takes the pictures of the docs: the dashboard during a failover of kv under load, and the report of `lab compare`.

Usage: pictures.py BIN_DIRECTORY docs/images [dashboard] [lab]
Needs pngquant, which reduces the colours. The pictures in the repository use the font of Debian's fonts-inter.
"""

import contextlib
import pathlib
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
from harness import Browser, Load, redis_client, running, shown_state, wait_for

BYTES_MAX = 150_000
LAB_OPTIONS = ["--faults", "leader-dies,split", "--only", "active-active"]  # The README shows the same options.
programs, output = pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2])


def save(page, name):
    small = subprocess.run(["pngquant", "--nofs", "--strip", "--speed", "1", "96", "-"], input=page.screenshot(),
                           stdout=subprocess.PIPE, check=True).stdout
    assert len(small) <= BYTES_MAX, f"{name} has {len(small)} bytes"
    (output / name).write_bytes(small)


def dashboard():
    with running(programs / "kv", 'profile = "lan"\n[service.kv]', redis=True, name="demo") as (cluster, page):
        cluster.start("abc")
        cluster.wait_until_healthy("c")
        seconds = lambda: len(cluster.overview("c")["requests"]["all"]["done"])
        with contextlib.closing(Load(cluster, redis_client, "bc" * 8, pause_s=0.03)):
            page.open(cluster.url("c"))
            page.emulate(1100, 700, scale=1.5)
            wait_for("a history", lambda: seconds() >= 24)
            cluster.kill("a")
            wait_for("the failover", lambda: seconds() >= 38 and shown_state(page)["level"] == "degraded")
            bottom = page.run("return document.querySelector('.columns').getBoundingClientRect().bottom")
            page.emulate(1100, round(bottom) + 10, scale=1.5)
            save(page, "dashboard.png")


def lab():
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name, contextlib.closing(Browser(pathlib.Path(name))) as page:
        subprocess.run([programs / "lab", "compare", *LAB_OPTIONS, "--html", f"{name}/page.html"], stdout=subprocess.DEVNULL, check=True)
        page.open(f"file://{name}/page.html")
        page.emulate(1100, 700)
        height = page.run("""const table = document.querySelector("#glance");
                             document.body.replaceChildren(table);
                             document.body.style.fontFamily = "Inter, system-ui";
                             return table.getBoundingClientRect().bottom;""")
        page.emulate(1100, round(height) + 16, scale=1.5)
        save(page, "lab.png")


for picture in sys.argv[3:] or ["dashboard", "lab"]:
    {"dashboard": dashboard, "lab": lab}[picture]()
