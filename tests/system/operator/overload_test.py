#!/usr/bin/env python3
"""Runs operators' commands against a scripted node that is overloaded.

Usage: overload_test.py PROGRAM
"""

import http.server
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import unittest

PROGRAM = os.path.abspath(sys.argv[1])
OVERLOADED = 503, {"outcome": "rejected", "reason": "overloaded", "text": "too much work"}
UNKNOWN = 504, {"outcome": "unknown", "reason": "timedOut", "text": "in doubt"}
DONE = 200, {}


class Overload(unittest.TestCase):
    def run_command(self, words, script, timeout_ms=60_000):
        """Returns the exit code, the output, and the number of requests. The last response of `script` repeats."""
        requests = []

        class Node(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, body = 404, {"error": "no such path"}
                if "dead-letters" in self.path or self.command == "POST":
                    status, body = script[min(len(requests), len(script) - 1)]
                    requests.append(self.path)
                text = json.dumps(body, separators=(",", ":"))
                self.wfile.write(f"HTTP/1.0 {status} -\r\nContent-Type: application/json\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())

            do_POST = do_GET

        with http.server.HTTPServer(("127.0.0.1", 0), Node) as node, tempfile.TemporaryDirectory() as directory:
            threading.Thread(target=node.serve_forever, args=(0.01,), daemon=True).start()
            pathlib.Path(directory, "orders.toml").write_text(
                f'[cluster]\nname = "c"\n[timing]\nrequest_timeout_ms = {timeout_ms}\n[service.orders]\n[[node]]\nname = "a"\n'
                f'address = "127.0.0.1:1"\nadmin = "127.0.0.1:{node.server_port}"\ndata = "a"\n')
            ran = subprocess.run([PROGRAM, *words.split()], cwd=directory, capture_output=True, text=True, timeout=120)
            node.shutdown()
        return ran.returncode, ran.stdout + ran.stderr, len(requests)

    def test_a_rejected_request_is_repeated(self):
        for words in "dead-letters list", "dead-letters discard 0-1", "dead-letters resume", "nodes pause":
            code, output, count = self.run_command(words, [OVERLOADED, OVERLOADED, DONE])
            self.assertEqual((code, count), (0, 3), f"{words}: {output}")

    def test_a_request_in_doubt_is_not_repeated(self):
        code, _, count = self.run_command("dead-letters replay 0-1", [UNKNOWN, DONE])
        self.assertEqual((code, count), (1, 1))

    def test_a_lasting_overload_is_reported(self):
        code, output, _ = self.run_command("dead-letters discard 0-1", [OVERLOADED], timeout_ms=1000)
        self.assertEqual(code, 1)
        self.assertIn("too much work", output)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
