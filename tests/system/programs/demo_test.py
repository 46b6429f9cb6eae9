#!/usr/bin/env python3
"""Runs the demo of each pattern. Usage: demo_test.py KV [unittest arguments]"""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
KV = sys.argv.pop(1)


class Demo(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start(self, pattern, pause=0.5, prefix=()):
        demo = self.enterContext(subprocess.Popen([*prefix, ROOT / "apps/demo/demo.py", "--kv", KV, f"--pause={pause}", pattern], text=True,
                                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env={**os.environ, "TMPDIR": self.directory}))
        self.addCleanup(demo.kill)
        return demo

    def expect_nothing_left(self):
        self.assertEqual(list(self.directory.iterdir()), [])
        for each in pathlib.Path("/proc").glob("[0-9]*/cwd"):
            try:
                self.assertNotIn(str(self.directory), os.readlink(each))
            except OSError:
                pass  # The process has ended, or belongs to another user.

    def expect(self, pattern, *lines, lost=0):
        demo = self.start(pattern)
        output = demo.communicate()[0]
        self.assertEqual(demo.returncode, 0, output)
        self.assertRegex(output, ".*".join(["(?s)dashboard: http://127", *lines, rf"% of [\d,]+ requests; longest gap: .* lost: {lost}\n$"]))
        self.assertNotIn("Traceback", output)
        self.expect_nothing_left()
        return output

    def interrupt(self, pattern):
        """Presses Ctrl-C while node a is stopped."""
        demo = self.start(pattern, pause=1)
        self.assertTrue(any("goes silent" in line for line in demo.stdout))
        demo.send_signal(signal.SIGINT)
        self.assertNotIn("Traceback", demo.communicate()[0])
        self.assertEqual(demo.returncode, 130)
        self.expect_nothing_left()


class OnLoopback(Demo):
    def test_leader_follower_prints_the_lines_of_the_readme(self):
        def shape(text):
            return re.sub(r"node [abc]|is a \w+| *\d[\d.,]*", "_", text).splitlines()
        output = self.expect("leader-follower", "node [bc] has won the election")
        printed = re.search(r"(?s)\$ make demo\n(.*?)```", (ROOT / "README.md").read_text())[1]
        self.assertEqual(shape(output), shape(printed))

    def test_leader_leader_loses_the_older_write(self):
        self.expect("leader-leader", "red at node a, blue at node b", "all nodes return blue", "node a has caught up", lost=1)

    def test_leaderless(self):
        self.expect("leaderless", "hold no election", "node a has caught up")

    def test_active_active(self):
        self.expect("active-active", "goes silent", r"requests: a \d+ %, b \d+ %, c \d+ %; partitions led: b", "starts again")

    def test_ctrl_c_leaves_nothing_behind(self):
        self.interrupt("leader-follower")


class InNamespaces(Demo):
    def test_active_passive_moves_the_address(self):
        self.expect("active-passive", "holds 10.77.0.100", "node [bc] has taken over 10.77.0.100")

    def test_ctrl_c_leaves_nothing_behind(self):
        self.interrupt("active-passive")

    @unittest.skipUnless(os.geteuid() == 0 and shutil.which("setpriv"), "only root can give up the capability")
    def test_missing_rights_are_reported(self):
        demo = self.start("active-passive", prefix=["setpriv", "--bounding-set", "-sys_admin"])
        self.assertIn("needs network namespaces", demo.communicate()[0])
        self.assertEqual(demo.returncode, 1)


if __name__ == "__main__":
    if "InNamespaces" in sys.argv and subprocess.run(["unshare", "--map-root-user", "--net", "true"]).returncode != 0:
        sys.exit(77)
    unittest.main()
