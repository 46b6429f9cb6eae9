#!/usr/bin/env python3
"""Uses the dashboard in Chromium with TLS and logins: the actions and their role, the lookup, hostile texts, a phone's
screen, the keyboard, and the death of the page's own node.

Usage: tools_test.py COURIER_PROGRAM [SCREENSHOT_DIRECTORY]
"""

import http.client
import json
import pathlib
import ssl
import sys
import urllib.parse

sys.dont_write_bytecode = True
from harness import running, shown_state, wait_for

HOSTILE = "<img/src=x/onerror=alert(1)></script>&amp;"
ENTER, ESCAPE, TAB = "\ue007", "\ue00c", "\ue004"


class Scenario:
    def __init__(self, cluster, page):
        self.cluster, self.page = cluster, page
        cluster.run("certs", "init", "--dir", "certs", "--config", "cluster.toml")
        self.secrets = {role: cluster.run("users", "add", role, "--role", role, "--file", "users.toml").split()[-1]
                        for role in ("read", "operate")}
        for node in "abc":
            cluster.run("certs", "node", node, "--dir", "certs", "--config", "cluster.toml")
        self.tls = ssl.create_default_context(cafile=cluster.directory / "certs/ca.crt")

    def send(self, user, path, body=None):
        """Returns the status and the body of a response of node c, or (None, "")."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.cluster.ports["c"], context=self.tls)
        try:
            connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body),
                               {"Authorization": f"Bearer {self.secrets[user]}"} if user else {})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except OSError:
            return None, ""
        finally:
            connection.close()

    def call(self, entity, key, request, body):
        path = f"/api/v1/services/kv/{entity}/-/{request}?key={urllib.parse.quote(key, safe='')}"
        wait_for(f"{request} to be executed", lambda: self.send("operate", path, body)[0] == 200)

    def log_in(self, user, node):
        self.page.command("/url", {"url": f"https://{user}:{self.secrets[user]}@127.0.0.1:{self.cluster.ports[node]}/"})
        wait_for("a healthy cluster", lambda: shown_state(self.page)["level"] == "healthy")

    def shows(self, selector, text):
        wait_for(f"{selector} to show {text}", lambda: text in self.page.text(selector))

    def exists(self, selector):
        return self.page.run("return document.querySelector(arguments[0]) !== null", selector)

    def press(self, selector, *keys):
        """Moves the focus to `selector`, and presses `keys`."""
        wait_for(selector, lambda: self.page.run("""const element = document.querySelector(arguments[0]);
                                                    element?.focus();
                                                    return element && element === document.activeElement;""", selector))
        actions = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.page.command("/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": actions}]})

    def save(self, name):
        if len(sys.argv) > 2:
            (pathlib.Path(sys.argv[2]) / f"{name}.png").write_bytes(self.page.screenshot())

    def check_reader(self):
        for path in ("/", "/api/dashboard/dashboard.js", "/api/v1/cluster"):
            assert self.send(None, path)[0] == 401, path
        assert self.send("read", "/api/v1/leaders/kv", {"node": "b"})[0] == 403
        self.log_in("read", "b")
        self.shows("#letters", "needs the role operate")
        assert not self.exists("#grid button") and not self.exists("#letters button")
        assert "told to reject" not in self.send("read", "/api/v1/cluster")[1]

    def check_hostile_texts(self):
        assert self.send("operate", "/api/v1/leaders/kv", {"node": HOSTILE})[0] == 400
        self.shows("#events", "user=operate")
        for selector in ("#events", "#letters"):
            self.shows(selector, HOSTILE)
        self.page.submit("#lookup", HOSTILE)
        self.shows("#state", HOSTILE + '\n{"sent":1,')
        self.page.submit("#lookup", HOSTILE + "\0")
        self.shows("#state", f'without a zero byte, but is "{HOSTILE}')
        assert not self.exists("img")

    def check_inspection(self):
        self.page.run("document.querySelector('#key').value = ''")
        self.press("#list-keys", ENTER)
        self.press("#keys button[data-key]", ENTER)
        self.shows("#state", "dead_letters: [")
        self.call("source", "stuck", "Mail", {"behavior": "bug"})
        self.press("#verdict a[data-key=stuck]", ENTER)
        self.shows("#state", '"attempts":')
        assert self.send("operate", "/api/v1/pending/kv/mailer/park?all_types=true&all_keys=true", {})[0] == 200
        assert self.send("read", "/api/v1/entities/kv/source?key=stuck")[0] == 403
        wait_for("a healthy cluster", lambda: not self.exists("#verdict a"))
        assert self.send("operate", "/api/v1/pending/kv/mailer/unpark?all_types=true&all_keys=true", {})[0] == 200

    def check_actions(self):
        self.call("sink", HOSTILE, "Repair", {})
        self.press("#letters button", ENTER, ESCAPE)
        self.press("#letters button", ENTER)
        self.save("confirmation")
        assert "replay" not in self.send("operate", "/api/v1/cluster")[1], "the page has acted without a confirmation"
        self.press("#cancel", TAB, ENTER)
        self.shows("#result", "Done")
        wait_for("the dead letter to disappear", lambda: not self.exists("#letters li"))
        # Node c serves the page, and is neither the old nor the new leader.
        self.press("#grid button[data-target=b]", ENTER, TAB, ENTER)
        self.shows("#result", "Done: b leads kv")
        wait_for("the grid to show the leader b", lambda: shown_state(self.page)["roles"][1] == "leader")

    def run(self):
        self.cluster.start("abc")
        self.page.open("about:blank")
        self.page.emulate(1280, 1700)
        self.call("source", HOSTILE, "Emit", {"to": HOSTILE, "asNote": True, "behavior": "reject"})
        self.check_reader()
        self.log_in("operate", "c")
        self.check_hostile_texts()
        self.check_inspection()
        events = self.send("operate", "/api/v1/cluster")[1]
        assert "action=POST " in events and "action=GET " not in events
        self.shows("#tree-details[open] #tree", "relay kv")
        self.save("operator")
        self.page.emulate(360, 3600, "dark")
        wait_for("the page to fit a phone", lambda: self.page.run("return document.documentElement.scrollWidth <= 360"))
        self.save("phone")
        self.page.emulate(1280, 1700, "dark")
        self.check_actions()
        self.cluster.kill("c")
        wait_for("the page to be stale", lambda: self.exists("body.stale"))
        self.save("stale")
        links = self.page.run("return [...document.querySelectorAll('#verdict a')].map(link => link.href)")
        assert links == [f"https://127.0.0.1:{self.cluster.ports[node]}/" for node in "ab"], links
        self.cluster.start("c")
        wait_for("the page to be live again", lambda: shown_state(self.page)["level"] == "healthy")
        errors = self.page.command("/se/log", {"type": "browser"})
        assert not [each for each in errors if each["source"] != "network"], errors


with running(sys.argv[1], 'profile = "lan"\nusers = "users.toml"\n[service.kv]', tls=True) as parts:
    Scenario(*parts).run()
