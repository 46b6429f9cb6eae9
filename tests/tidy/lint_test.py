#!/usr/bin/env python3
"""Runs .ci/lint.py in small repositories, whose first commit stands for the release."""

import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
SKIPPED = 77


def bad_functions(name, count=1):
    """Returns C++ whose names violate .clang-tidy."""
    return "".join(f"inline int {name}{i}() {{ return {i}; }}\n" for i in range(count))


class Lint(unittest.TestCase):
    def setUp(self):
        temporary = tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        self.root = pathlib.Path(temporary.name).resolve() / "repository"
        self.write("compile_commands.json", json.dumps([{"command": f"c++ -I{self.root}"}]))
        self.write("runtime/old.hpp", "#pragma once\n" + bad_functions("OldHeader"))
        self.write("runtime/old.cpp", bad_functions("OldSource", 20))
        self.write("apps/old.py", "import os\n")
        for name in ".clang-tidy", ".flake8":
            shutil.copy(ROOT / name, self.root)
        self.git("init")
        self.commit()
        self.base = self.git("rev-parse", "HEAD").strip()

    def git(self, *arguments):
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false", *arguments]
        return subprocess.run(command, cwd=self.root, check=True, capture_output=True, text=True).stdout

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message", "change")

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def lint(self):
        return subprocess.run([ROOT / ".ci/lint.py", ".", "--base", self.base], cwd=self.root, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def expect_clean(self):
        result = self.lint()
        self.assertEqual(result.returncode, 0, result.stdout)

    def expect_findings(self, *patterns):
        result = self.lint()
        self.assertEqual(result.returncode, 1, result.stdout)
        for pattern in patterns:
            self.assertRegex(result.stdout, pattern)

    def test_reports_a_new_source_at_its_own_line_before_and_after_its_commit(self):
        self.write("runtime/first.cpp", "int first() { return 1; }\n")
        self.write("runtime/second.cpp", "\n" + bad_functions("New"))
        self.expect_findings("runtime/second.cpp:2:12: .*readability-identifier-naming")
        self.assertIn("?? runtime/second.cpp", self.git("status", "--short"))
        self.commit()
        self.expect_findings("runtime/second.cpp:2:12: ")

    def test_reports_a_new_header_that_nothing_includes(self):
        self.write("tests/new.hpp", "#pragma once\n" + bad_functions("New"))
        self.expect_findings("tests/new.hpp:2:12: .*readability-identifier-naming")

    def test_runs_the_checks_that_look_only_at_the_main_file(self):
        self.write("runtime/first.cpp", "int first() { return 1; }\n")
        self.write("runtime/second.cpp", "namespace other { struct thing; }\nusing other::thing;\n")
        self.expect_findings("runtime/second.cpp:2:.*misc-unused-using-decls")

    def test_reports_nothing_in_an_old_header_that_a_new_file_includes(self):
        self.write("runtime/new.cpp", '#include "runtime/old.hpp"\nint twice() { return 2 * OldHeader0(); }\n')
        self.expect_clean()

    def test_checks_files_that_define_the_same_names(self):
        program = "static int helper() { return 0; }\nint main() { return helper(); }\n"
        for name in "abc":
            self.write(f"apps/{name}.cpp", program)
        self.expect_clean()
        self.write("apps/c.cpp", program + bad_functions("New"))
        self.expect_findings("apps/c.cpp:3:")

    def test_reports_a_file_that_does_not_compile(self):
        self.write("runtime/first.cpp", '#include "missing.hpp"\n')
        self.write("runtime/second.cpp", bad_functions("New"))
        self.expect_findings("runtime/first.cpp:1:.*file not found", "runtime/second.cpp:1:")

    def test_takes_no_moved_file_for_new_even_after_a_rewrite(self):
        (self.root / "runtime/old.cpp").rename(self.root / "apps/moved.cpp")
        (self.root / "apps/old.py").rename(self.root / "apps/moved.py")
        self.expect_clean()
        self.commit()
        self.write("apps/moved.cpp", bad_functions("Rewritten"))
        self.commit()
        self.expect_clean()

    def test_recognizes_a_short_file_that_changes_as_it_moves_by_its_name(self):
        (self.root / "runtime/old.hpp").unlink()
        self.write("actors/old.hpp", bad_functions("Rewritten"))
        self.commit()
        self.expect_clean()

    def test_reports_a_new_file_that_has_moved_or_that_takes_the_path_of_a_moved_one(self):
        self.write("runtime/new.cpp", bad_functions("New"))
        self.git("mv", "runtime/old.cpp", "apps/old.cpp")
        self.commit()
        self.git("mv", "runtime/new.cpp", "apps/new.cpp")
        self.write("runtime/old.cpp", bad_functions("Successor"))
        self.expect_findings("apps/new.cpp:1:", "runtime/old.cpp:1:")

    def test_reports_new_python_and_needs_types_only_outside_the_tests(self):
        untyped = "def twice(number):\n    return 2 * number\n"
        self.write("tests/new_test.py", untyped)
        self.expect_clean()
        self.write("apps/new.py", untyped)
        self.expect_findings("apps/new.py:1: .*no-untyped-def")
        (self.root / "apps/new.py").unlink()
        self.write("tests/new_test.py", "import os\n")
        self.expect_findings("tests/new_test.py:1:1: F401")

    def test_names_the_cure_for_a_shallow_clone(self):
        self.write("README.md", "text\n")
        self.commit()
        self.git("clone", "--depth=1", self.root.as_uri(), "../shallow")
        self.root = self.root.parent / "shallow"
        self.expect_findings("git fetch --unshallow")


if not shutil.which("clang-tidy-14"):
    sys.exit(SKIPPED)
unittest.main()
