#!/usr/bin/env python3
"""Walks the table of commands, as `--help` prints it. No mistake in a command line may reach a node or a file.

Usage: options_test.py PROGRAM GUARD
"""

import itertools
import os
import pathlib
import select
import socket
import subprocess
import sys
import tempfile
import unittest

sys.dont_write_bytecode = True
from harness import actions_of

PROGRAM, GUARD = map(os.path.abspath, sys.argv[1:3])


class Options(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.admin = f"127.0.0.1:{self.node.getsockname()[1]}"
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.directory / "orders.toml").write_text('[cluster]\nname = "c"\n[service.orders]\n[[node]]\nname = "a"\n'
                                                    f'address = "127.0.0.1:1"\nadmin = "{self.admin}"\ndata = "a"\n')

    def attempt(self, words, program=PROGRAM):
        return subprocess.run([program, *words], cwd=self.directory, capture_output=True, text=True, timeout=120)

    def expect_refusal(self, words, text, program=PROGRAM):
        ran = self.attempt(words, program)
        self.assertEqual((ran.returncode, ran.stdout), (2, ""), words)
        self.assertIn(text, ran.stderr, words)
        self.assertEqual(select.select([self.node], [], [], 0)[0], [], f"{words} has called a node")
        self.assertEqual(os.listdir(self.directory), ["orders.toml"], words)

    def test_every_action_refuses_foreign_options_and_empty_values(self):
        for program, count in ((PROGRAM, 46), (GUARD, 16)):
            table = dict(actions_of(program))
            self.assertEqual(len(table), count)
            known = {name: takes_value for options in table.values() for name, takes_value in options.items()}
            for words, options in table.items():
                self.expect_refusal([*words, ""], "an argument is empty", program)
                foreign = sorted(known.keys() - options.keys())
                self.expect_refusal([*words, *(word for name in foreign for word in [name, *["1"] * known[name]])],
                                    f"{', '.join(foreign)}: `{' '.join(words)}` has no such option", program)
                for name, takes_value in options.items():
                    self.expect_refusal([*words, *([name, ""] if takes_value else [name + "=false"])], f"{name}: ", program)

    def test_options_that_contradict_each_other_are_refused(self):
        admin, revoke = "--admin " + self.admin, "--revoke 0123456789ab"
        for command, *options in (
                ("entities send product Restock", "--all", "--prefix a", "--key a"), ("entities send product Restock", "--key a", "--rate 5"),
                ("entities list order", "--stuck 1s", "--unfinished", "--step a", "--needs-step a"),
                ("users remove bob", "--file f", "--data d", admin), ("settings apply", "--data d", admin),
                ("restore --from f", "--verify-only", admin), ("losses --data d", "--json", "--replay"), ("losses", "--data d", admin),
                ("restore --from f", "--verify-only", "--resume"),
                ("backup", "--unfreeze", "--to f"), ("backup --to f", "--freeze", "--best-effort"),
                ("dead-letters discard", "0-1", "--all"), ("pending park partners", "--key a", "--key b"), ("nodes token", "--uses 2", "--replace b"),
                *(("nodes token", each, "--list", "--revoke-all", revoke) for each in ("--authority d", "--uses 2", "--host h", "--replace b"))):
            for first, second in itertools.combinations(options, 2):
                self.expect_refusal(f"{command} {first} {second}".split(), second.split()[0])

    def test_an_incomplete_command_is_refused(self):
        for command, text in (("entities send product Restock", "exactly one"), ("pending list --key a", "--key"), ("recover --lost b,", "--lost"),
                              ("dead-letters replay", "--all"), ("nodes pause c", "c"), ("nodes drian c", "drain"), ("entities", "inspect"),
                              ("entities fail order o", "--reason"), ("backup --freeze", "--to"), ("restore", "--from"),
                              ("lead -n a --partition 010", "zeros"), ("pending park partners --key -cf", "--key"),
                              ("pending park partners --key --discard", "--key"), ("pending park --key= partners", "--key")):
            self.expect_refusal(command.split(), text)

    def test_options_may_precede_the_action_and_a_name_may_look_like_one(self):
        self.assertEqual(self.attempt("users --file remove add list --role read".split()).returncode, 0)
        self.assertRegex(self.attempt("users --file remove".split()).stdout, "list +read")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
