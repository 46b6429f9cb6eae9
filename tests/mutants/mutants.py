#!/usr/bin/env python3
"""Mutation testing: inserts deliberate bugs into a copy of the sources, and checks that the tests detect each.

Usage: mutants.py check                          checks that each entry still applies
       mutants.py apply COPY                     copies the sources to COPY, and applies all entries there
       mutants.py programs                       prints the programs to build in COPY/build
       mutants.py run COPY [MUTANT...]           checks that the tests of each mutant fail with it, and pass without it
       mutants.py swarm COPY SECONDS [MUTANT...] measures the swarm: runs it alone against each mutant, on fresh seeds

The entries stand in the TOML files of this folder. An entry names the GoogleTest `program` and the filter for the `tests` that
detect its bug. In `file`, the text `find` must occur once. `replace` adds the bug under the condition mutant("NAME"), so one
build holds all bugs, and the environment selects one.
"""

import concurrent.futures
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
import tomllib

FOLDER = pathlib.Path(__file__).resolve().parent
ROOT = FOLDER.parents[1]
MUTANTS = {name: entry for table in sorted(FOLDER.glob("*.toml")) for name, entry in tomllib.loads(table.read_text()).items()}


def locate(name, text):
    """Returns (begin, end, replacement, name) for the part of `text` that differs, so that two entries can quote one line."""
    find, replace = MUTANTS[name]["find"], MUTANTS[name]["replace"]
    if text.count(find) != 1 or f'mutant("{name}")' not in replace:
        sys.exit(f"the mutant {name} no longer applies to {MUTANTS[name]['file']}: update its entry in {FOLDER.relative_to(ROOT)}")
    head = len(os.path.commonprefix([find, replace]))
    tail = len(os.path.commonprefix([find[head:][::-1], replace[head:][::-1]]))
    begin = text.index(find)
    return begin + head, begin + len(find) - tail, replace[head:len(replace) - tail], name


def mutated_files():
    """Returns the text of each file that has an entry, with all its bugs."""
    files = {}
    for path in {entry["file"] for entry in MUTANTS.values()}:
        text = (ROOT / path).read_text()
        unchanged_end = len(text)
        for begin, end, replacement, name in sorted((locate(name, text) for name in MUTANTS if MUTANTS[name]["file"] == path), reverse=True):
            if end > unchanged_end:
                sys.exit(f"the mutant {name} overlaps another one in {path}")
            text, unchanged_end = text[:begin] + replacement + text[end:], begin
        files[path] = '#include "tests/mutants/mutant.hpp"\n' + text
    return files


def apply(copy):
    """Writes only the files that differ, so that a second build is short."""
    mutated = mutated_files()
    listed = subprocess.check_output(["git", "ls-files", "--cached", "--others", "--exclude-standard"], cwd=ROOT, text=True)
    paths = {path for path in listed.splitlines() if (ROOT / path).is_file()}
    for stale in {*copy.glob("*/**/*.[ch]pp")} - {*copy.glob("build/**/*.[ch]pp"), *(copy / path for path in paths)}:
        stale.unlink()
    for path in paths:
        content, target = mutated[path].encode() if path in mutated else (ROOT / path).read_bytes(), copy / path
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)
            shutil.copymode(ROOT / path, target)


def run_tests(copy, program, tests, **variables):
    """Returns whether the tests have passed, and their output. A test that hangs counts as failed."""
    environment = os.environ | {f"UNDERSTUDY_{name.upper()}": str(value) for name, value in (variables | {"shrink_runs": 0}).items()}
    ran = subprocess.run(["timeout", "900", copy / "build/tests" / program, "--gtest_fail_fast", f"--gtest_filter={tests}"],
                         env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    return ran.returncode == 0 and bool(re.search(r"^\[  PASSED  \] [1-9]", ran.stdout, re.M)), ran.stdout


def test(copy, name):
    """Returns whether the mutant is detected, and the verdict."""
    program, tests = MUTANTS[name]["program"], MUTANTS[name]["tests"]
    # A test may need all its seeds to detect the bug. A sweep stops at the first seed that fails.
    if not run_tests(copy, program, tests, soak=1)[0]:
        return False, f"BROKEN: without the bug, {program} fails or has no test {tests}"
    survives = run_tests(copy, program, tests, soak=1, mutant=name, **({"seeds": 200} if "Sweep" in tests else {}))[0]
    return not survives, f"{'SURVIVES' if survives else 'detected by'} {tests}"


def swarm(copy, seconds, name):
    """Like test(). A finding counts only if the same seed passes without the bug."""
    end = time.monotonic() + seconds
    while (left := int(end - time.monotonic())) > 0:
        finding = re.search(r"^seed (\d+).*", run_tests(copy, "swarm_test", "Swarm.*", mutant=name, swarm_seconds=left)[1], re.M)
        if finding and run_tests(copy, "swarm_test", "Swarm.*", seed=finding[1])[0]:
            return True, f"detected after {seconds - int(end - time.monotonic())} s, {finding[0]}"
    return False, "MISSED"


def report(judge, names):
    if unknown := set(names) - set(MUTANTS):
        sys.exit(f"there is no mutant {', '.join(unknown)}")
    names, detected = names or list(MUTANTS), 0
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for name, (is_detected, verdict) in zip(names, pool.map(judge, names)):
            print(f"{name}: {verdict}", flush=True)
            detected += is_detected
    print(f"{detected} of {len(names)} mutants detected")
    sys.exit(detected < len(names))


match sys.argv[1:]:
    case ["check"]:
        mutated_files()
    case ["apply", copy]:
        apply(pathlib.Path(copy))
    case ["programs"]:
        print("swarm_test", *{entry["program"] for entry in MUTANTS.values()})
    case ["run", copy, *names]:
        report(lambda name: test(pathlib.Path(copy), name), names)
    case ["swarm", copy, seconds, *names] if seconds.isdigit():
        report(lambda name: swarm(pathlib.Path(copy), int(seconds), name), names)
    case _:
        sys.exit(__doc__)
