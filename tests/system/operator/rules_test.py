#!/usr/bin/env python3
"""Checks on a real node that the HTTP API enforces the same rules as the commands, and that both do only what was asked.

Usage: rules_test.py ORDERS_PROGRAM [TEST...]
"""

import concurrent.futures
import re
import subprocess
import sys
import unittest
import urllib.parse

sys.dont_write_bytecode = True
from harness import SecureCluster


class Rules(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(sys.argv[1], "[service.orders]\npartitions = 4\n", "a"))
        cls.cluster.start("a")
        cls.cluster.wait_until_ready()
        cls.api, cls.command = cls.cluster.api, cls.cluster.command

    def expect(self, status, text, *arguments, **options):
        response = self.api(*arguments, **options)
        self.assertEqual(response[0], status, response)
        self.assertIn(text, str(response[1]))

    def expect_output(self, text):
        self.cluster.wait_until(text, lambda: text in self.cluster.output("a"))

    def edited(self, path, edit):
        current = self.api("GET", path)[1]
        return {**current, "text": edit(current["text"])}

    def restock(self, key):
        self.command("call", "--", "product", key, "Restock", '{"count":1,"price":1000}')

    def stock(self, key):
        return self.api("GET", "services/orders/product/-?key=" + urllib.parse.quote(key))[1].get("stock")

    def test_a_message_reaches_only_the_selected_entities(self):
        keys = ["late", "lateA", "lateA1", "lateB"]
        for key in keys:
            self.restock(key)
        send = lambda count, *options, **more: self.command("entities", "send", "product", "Restock", f'{{"count":{count}}}', *options, **more)
        for _ in range(2):
            self.assertIn("delivered to 2 entities", send(10, "--prefix", "lateA", "--id", "some"))
            self.assertIn("delivered to 1 entity", send(100, "--key", "late", "--id", "one"))
        self.assertIn("other receivers", send(10, "--all", "--id", "some", code=2))
        self.assertIn("another rate", send(10, "--prefix", "lateA", "--rate", "5", "--id", "some", code=2))
        self.command("entities", "cancel", "some")
        self.assertIn("was cancelled", send(10, "--prefix", "lateA", "--id", "some", code=2))
        self.expect(400, "prefix", "POST", "entities/orders/product/Restock?id=x&key=late&prefix=lateA", {})
        self.expect(400, "the body is missing", "POST", "entities/orders/product/Restock?id=x&all=true")
        self.assertEqual([self.stock(key) for key in keys], [101, 11, 11, 1])

    def test_settings_that_the_program_cannot_run_are_an_invalid_configuration(self):
        # systemd restarts a node after any other exit code.
        for replication, error in (("leaderless", "service orders has"), ("leader-leader", "service orders has"), ("none", "is not leader")):
            with SecureCluster(sys.argv[1], "[service.orders]\n", "a") as other:
                other.config.write_text(other.config.read_text().replace("[service.orders]", f'[service.orders]\nreplication = "{replication}"'))
                for command in ("run", "cluster"):
                    self.assertIn(error, other.command(command, code=2))

    def test_a_key_may_look_like_syntax(self):
        for key in ("[a,b]", "++", "{}", "--all", "list", "..", "a//b", "-"):
            self.restock(key)
            self.assertIn('"stock":1}', self.command("entities", "inspect", "--", "product", key))

    def test_the_advice_for_a_rule_can_be_pasted(self):
        for key in ("x$(echo y)", "k Restock", "--", "it's\\n", "a\n'\\"):
            self.command("pending", "park", "product", "--all-types", "--key=" + key, "--discard")
            self.assertIn("drops", self.command("entities", "send", "product", "Restock", "{}", "--key=" + key, code=1))
            advice = self.cluster.wait_until("the advice", lambda: re.search("run `(pending unpark .*)` once", self.command("status")))[1]
            self.command(*subprocess.check_output(["bash", "-c", "printf '%s\\0' " + advice], text=True).split("\0")[:-1])
            self.cluster.wait_until("the end of the rule", lambda: "unpark" not in self.command("status"))

    def test_a_request_cannot_leave_its_path(self):
        for path in ("tea/Restock?key=bank", "tea/../bank/Restock", "tea/%2E%2e/bank/Restock", "/bank/Restock"):
            self.expect(400, "key", "POST", "services/orders/product/" + path, {"count": 1})
        self.assertIsNone(self.stock("bank"))
        self.command("entities", "cancel", "../nodes", code=2)

    def test_a_page_without_tls_is_another_origin(self):
        for scheme, status in (("https", 200), ("http", 403)):
            self.expect(status, "", "GET", "status", headers={"Origin": f"{scheme}://127.0.0.1:{self.cluster.ports['a']}"})

    def test_a_reply_that_has_waited_needs_the_rights_of_now(self):
        for name, change, outcome in (("gone", ["remove"], "unknown"), ("moved", ["set", "--role=write", "--prefix=x"], "unknown"),
                                      ("kept", ["set", "--role=write", "--prefix=kept"], "shipped")):
            secret = self.cluster.add_user(name, "--role", "write")
            self.restock("gold")
            self.restock("gold")
            with concurrent.futures.ThreadPoolExecutor() as pool:
                waiting = pool.submit(self.api, "POST", f"services/orders/order/{name}/Place", {"sku": "gold", "count": 2, "total": 2000},
                                      {"Prefer": "wait=100"}, secret=secret)
                self.cluster.wait_until("the approval", lambda: "Timeout" in self.command("entities", "inspect", "order", name))
                self.command("users", *change, name)
                self.command("entities", "send", "order", "Decide", '{"approve":true}', "--key", name)
                self.assertEqual(waiting.result()[1]["outcome"], outcome)

    def test_set_prints_the_old_and_the_new_rights(self):
        self.cluster.add_user("peek", "--role", "read", "--prefix", "shop:")
        self.assertRegex(self.command("users", "set", "peek", "--role", "write"), "read for the prefixes shop:\n.*write for the prefixes shop:")

    def test_the_certificates_of_a_removed_user_stay_revoked(self):
        without_bob = self.api("GET", "users")[1]["text"]
        self.cluster.add_user("bob", "--role", "read")
        self.command("certs", "user", "bob")
        self.command("status", certificate="certs/bob")
        for text in (without_bob, self.api("GET", "users")[1]["text"]):
            self.expect(200, "done", "POST", "users", self.edited("users", lambda _: text))
        self.command("status", certificate="certs/bob", code=1)
        self.command("certs", "user", "bob")
        self.command("status", certificate="certs/bob")
        table = "[certificates_revoked]\n"
        self.expect(200, "done", "POST", "users", self.edited("users", lambda text: text.replace(table, table + "eve = 5\n")))
        self.expect_output("action=POST /api/v1/users revoke_certificates:eve:5\n")

    def test_the_last_operator_stays(self):
        self.expect(409, "last user", "POST", "users", self.edited("users", lambda text: text.replace('"operate"', '"read"')))
        self.expect(409, "last user", "POST", "users", self.edited("users", lambda text: re.sub('"sha256:.*"', "", text)))
        self.assertIn("--force", self.command("users", "remove", "ann", code=2))
        secret = self.cluster.add_user("zoe", "--role", "operate")
        self.expect(200, "done", "POST", "users", self.edited("users", lambda text: text.partition("[user.zoe]")[0]), secret=secret)

    def test_a_misspelled_name_is_refused(self):
        self.expect(409, "typo", "POST", "nodes/typo/revoke")
        self.command("nodes", "revoke", "typo", code=2)
        self.command("dead-letters", "discard", "typo", "0-1", code=2)
        self.command("dead-letters", "--cursor", "typo", code=2)
        for host in ("ann.user.test", "example.com:80"):
            self.command("certs", "node", "a", "--host", host, code=2)
        self.expect(404, "typo", "POST", "pending/orders/typo/park?all_types=true&all_keys=true")
        for path in ("settings", "settings/check"):
            for table in ("[typo]\nkey = 1", "[service.typo]", "[singleton.typo]"):
                self.expect(409, "typo", "POST", path, self.edited("settings", lambda text: f"{text}\n{table}\n"))
        self.expect(200, "", "POST", "settings/check?new_tables=true", self.edited("settings", lambda text: text + "\n[service.next]\n"))

    def test_a_dry_run_refuses_what_the_change_refuses(self):
        text, shown = self.cluster.config.read_text(), self.command("settings")
        self.addCleanup(self.cluster.config.write_text, text)
        self.cluster.config.write_text(text.replace('users = "users.toml"', ""))
        self.assertIn("everybody could operate", self.command("settings", "apply", "--dry-run", code=1))
        self.cluster.config.write_text(text + "[moves]\nbytes_per_second = 12345678\n")
        self.command("settings", "apply", "--dry-run")
        self.assertEqual(self.command("settings"), shown)

    def test_a_group_with_a_majority_is_not_recovered(self):
        self.expect(409, "no group lacks a majority", "POST", "nodes/recover", {"lost": []})

    def test_the_openapi_document_has_the_parameters_of_the_routes(self):
        document = self.api("GET", "openapi.json")[1]
        for path, operations in document["paths"].items():
            for method, operation in operations.items():
                parameters = [document["components"]["parameters"][each["$ref"].split("/")[-1]] for each in operation["parameters"]]
                names = {each["name"] for each in parameters if each["in"] == "query"}
                target = path.removeprefix("/api/v1/").replace("{key}", "k") + ("?id=1&" if "id" in names else "?")
                declared = set(self.api(method.upper(), target + "typo=1")[1]["error"].partition("valid parameters are ")[2].split(", "))
                # The document has the key in the path. The row for reads also serves queries, which this program lacks.
                self.assertEqual(names, declared - {"key"} - ({"request", "cursor"} if path.endswith("{key}") else set()), path)

    def test_a_body_of_the_program_has_no_unknown_fields(self):
        for path in ("services/orders/product/k/Restock", "entities/orders/product/Restock?id=x", "backup"):
            self.expect(400, "", "POST", path, {"key": "o1"})

    def test_a_key_forges_no_audit_line(self):
        self.restock("ink")
        self.command("call", "order", "x\naudit: forged", "Place", '{"sku":"ink","count":1,"total":1000}')
        self.expect_output("ship for x")
        self.assertNotIn("\naudit: forged", self.cluster.output("a"))


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
