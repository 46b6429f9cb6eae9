#!/usr/bin/env python3
"""Compares the schemas of the files and of the wire with their frozen copies, and fails on an incompatible change.

Usage: schemas_test.py            compares
       schemas_test.py --print    prints the frozen copy for a new release

A frozen copy has one line for each type, field and enumerant, with the id, the type, the default and the position that
the compiler has given it. A compatible change only adds lines. Names are frozen too, because JSON uses them.
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
# No release sends or stores these types, and no other type may take their ids.
DELETED_TYPES = {"HealthCheck": "0xe17ade16c625a537", "HealthReply": "0xce496ef6fe1b6ebf",
                 "Draining": "0x9c221671a839a403", "DrainAck": "0xbb91ae8cde973763",
                 "SingletonLocation": "0xccb549ee2ccb6c80", "SingletonRequest": "0xfe7b47020431cb5e",
                 "SingletonOutcome": "0xa912107b7e592811", "SingletonReply": "0xa938716bf43177cb",
                 "CrashReport": "0xcd84f991bcd81baa", "ResumeTasks": "0x834fad1a08517ae9",
                 "UnreachableNode": "0xbbe4a96f1347f411"}


def describe(files, root=ROOT):
    """Returns the lines of a frozen copy. They omit the file of a type and the size of a struct, which may change."""
    echo = subprocess.run(["capnp", "compile", "-I.", f"-I{ROOT}/runtime/include", "-ocapnp", *files], cwd=root, check=True,
                          env=os.environ | {"PWD": str(root)}, stdout=subprocess.PIPE, text=True).stdout
    lines, scopes = [], []
    for line in echo.splitlines():
        line = re.sub(r'import "[^"]*"\.|  # \d+ bytes.*|\(void\)', "", line.strip())
        if line == "}":
            scopes.pop()
        elif not line.startswith(("#", "@", "$")):
            lines.append(".".join([*scopes, line.replace(" {", "")]))
            if " {" in line:
                scopes.append(re.sub("^(struct|enum) ", "", line).split()[0])
    return lines


def describe_product():
    files = sorted(path.relative_to(ROOT) for folder in ("messages", "actors", "apps/kv") for path in (ROOT / folder).rglob("*.capnp"))
    # The compiler warns if it reaches one file by two paths, as it would reach the public schemas.
    return describe(files) + describe(sorted(path.relative_to(ROOT) for path in (ROOT / "runtime").rglob("*.capnp")))


def is_deleted(line):
    return re.match(r"(struct |enum )?(\w+)", line)[2] in DELETED_TYPES


class Schemas(unittest.TestCase):
    def test_keep_everything_that_a_release_has_frozen(self):
        current, copies = set(describe_product()), list(ROOT.glob("tests/data/formats/*/schemas.txt"))
        self.assertTrue(copies)
        for copy in copies:
            if lost := [line for line in copy.read_text().splitlines() if line not in current and not is_deleted(line)]:
                self.fail(f"changed or removed since {copy.parent.name}; add a field with a new number instead:\n" + "\n".join(lost))

    def test_reuse_no_name_or_id_of_a_deleted_type(self):
        for line in describe_product():
            self.assertFalse(is_deleted(line) or any(each in line for each in DELETED_TYPES.values()), line)

    def test_comparison_tells_compatible_from_incompatible_changes(self):
        sample = "@0xd1a6f1c0b7394e85; enum E { x @0; y @1; } struct S { a @0 :Int32; b @1 :Int32; union { c @2 :E; d @3 :Text; } e @4 :Text; }"

        def lines(text):
            with tempfile.TemporaryDirectory() as directory:
                pathlib.Path(directory, "sample.capnp").write_text(text)
                return set(describe(["sample.capnp"], directory))

        for old, new in [("y @1;", "y @1; z @2;"), ("e @4", "f @5 :Int64; e @4"), ("d @3", "f @5 :Text; d @3"), ("enum", "struct T {} enum")]:
            self.assertLess(lines(sample), lines(sample.replace(old, new)), new)
        for old, new in [("a @0 :Int32", "a @0 :UInt32"), ("a @0 :Int32", "a @0 :Int32 = 1"), ("@0 :Int32; b @1", "@1 :Int32; b @0"),
                         ("x @0; y @1", "x @1; y @0"), ("e @4 :Text;", ""), ("} e @4 :Text;", "e @4 :Text; }"), ("0xd1", "0xd2")]:
            self.assertTrue(lines(sample) - lines(sample.replace(old, new)), new)


if sys.argv[1:] == ["--print"]:
    print("\n".join(describe_product()))
else:
    unittest.main()
