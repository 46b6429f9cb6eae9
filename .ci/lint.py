#!/usr/bin/env python3
"""Lints the files that are new since release 0.1.0. Run it from the root of the repository, or through `make tidy`.

C++ gets clang-tidy. Python gets flake8, and outside tests/ also mypy. Only findings in new files are reported.

clang-tidy spends about half a minute on the headers of the libraries, however short the file that includes them. The new files
are therefore concatenated into a few *units*. A unit has their text instead of an #include for each, because some checks, such
as misc-unused-using-decls, look only at the main file.
"""

import argparse
import concurrent.futures
import dataclasses
import json
import math
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable

RELEASE_COMMIT = "b8b5f7d137d30e70cde585a7e14d8e402afe7417"
# Later versions add checks to the families that .clang-tidy enables.
CLANG_TIDY = "clang-tidy-14"
# These projects compile only against an installation, and some of their files are meant not to compile.
OUTSIDE_PROJECTS = ("apps/samples/starter/", "tests/system/package/")
# Bounds the memory of one clang-tidy, and lets several cores share a large change.
UNIT_FILES_MAX = 50
# clang-tidy refuses to run without a check, so a run that only compiles gets a cheap one.
ONLY_COMPILE = "--checks=-*,bugprone-suspicious-semicolon"


def git(*arguments: str, environment: dict[str, str] | None = None) -> str:
    command = ["git", "-c", "core.quotePath=false", *arguments]
    return subprocess.run(command, env=environment, check=True, stdout=subprocess.PIPE, text=True).stdout


def require_history(base: str) -> None:
    has_base = subprocess.run(["git", "merge-base", "--is-ancestor", base, "HEAD"], capture_output=True).returncode == 0
    if not has_base:
        sys.exit(f"cannot tell which files are new, because the git history does not reach the commit {base[:9]}; "
                 "in a shallow clone, run: git fetch --unshallow")


def changes_since(base: str) -> list[str]:
    """Returns the output of `--name-status` for each commit after `base`, oldest first, and then for the working tree."""
    options = ["--name-status", "--find-renames", "-l0"]
    commits = git("log", "--reverse", "--topo-order", "--format=%x00", *options, f"{base}..HEAD").split("\0")

    # git compares only the files in its index. A copy of the index gets the untracked ones, so that the user's stays as it is.
    with tempfile.TemporaryDirectory() as folder:
        index = shutil.copy(git("rev-parse", "--git-path", "index").strip(), folder)
        environment = os.environ | {"GIT_INDEX_FILE": index}
        git("add", "--intent-to-add", ".", environment=environment)
        return [*commits, git("diff", *options, "HEAD", environment=environment)]


def moves_in(change: str) -> dict[str, str]:
    """Maps the former path of each file that `change` moves to its new path."""
    rows = [line.split("\t") for line in change.splitlines() if line]
    moves = {row[1]: row[2] for row in rows if row[0].startswith("R")}

    # git misses the move of a short file whose includes change with it. Such a file still keeps its name.
    deleted = {os.path.basename(row[1]): row[1] for row in rows if row[0] == "D"}
    for added in (row[1] for row in rows if row[0] == "A"):
        if former := deleted.pop(os.path.basename(added), None):
            moves[former] = added
    return moves


def find_new_files(base: str) -> list[str]:
    """Returns the files of the working tree that `base` did not have under any name.

    Follows the moves commit by commit. A single comparison with `base` would lose a file that was moved and later rewritten.
    """
    old = set(git("ls-tree", "-r", "--name-only", base).splitlines())
    for change in changes_since(base):
        moves = moves_in(change)
        old = {moves.get(path, path) for path in old}
    present = git("ls-files", "--cached", "--others", "--exclude-standard").splitlines()
    return sorted(path for path in set(present) - old if os.path.isfile(path))


def read_compiler_options(build: pathlib.Path) -> list[str]:
    """Returns the macros and the include paths of all targets together, because a unit mixes the files of several targets."""
    options = ["-std=c++20"]
    for entry in json.loads((build / "compile_commands.json").read_text()):
        for word in shlex.split(entry["command"].replace("-isystem ", "-isystem")):
            if word.startswith(("-D", "-I", "-isystem")) and word not in options:
                options.append(word)
    return options


@dataclasses.dataclass(frozen=True)
class Diagnostic:
    """A finding or a compiler error, with its notes. Its paths are relative to the repository."""

    text: str

    def path(self) -> str:
        return self.text.partition(":")[0]

    def is_compiler_error(self) -> bool:
        # .clang-tidy enables no warnings of the compiler.
        return "[clang-diagnostic-" in self.text

    def first_mentioned(self, files: list[str]) -> str | None:
        """Returns the file among `files` in which this diagnostic lies, or else the first that one of its notes names."""
        return next((path for path in re.findall(r"^([^:\s]+):\d+:", self.text, re.MULTILINE) if path in files), None)


class Unit:
    """The text of several C++ files as one translation unit."""

    def __init__(self, files: list[str]) -> None:
        self.lines: list[str] = []
        self.origins: list[str] = []  # PATH:LINE for each of the lines.
        for number, path in enumerate(files):
            if path.endswith(".hpp"):
                text = f'#include "{path}"'
            else:
                text = re.sub(r"^int main\(", f"int main_{number}(", pathlib.Path(path).read_text(), flags=re.MULTILINE)
            for line_number, line in enumerate(text.split("\n"), start=1):
                self.lines.append(line)
                self.origins.append(f"{path}:{line_number}")

    def run_clang_tidy(self, compiler_options: list[str], *tidy_options: str) -> list[Diagnostic]:
        with tempfile.NamedTemporaryFile("w", suffix=".cpp") as source:
            source.write("\n".join(self.lines))
            source.flush()
            command = [CLANG_TIDY, "--quiet", "--config-file=.clang-tidy", "--header-filter=.*", *tidy_options, source.name,
                       "--", *compiler_options, "-ferror-limit=0"]
            result = subprocess.run(command, capture_output=True, text=True)

        output = re.sub(re.escape(source.name) + r":(\d+)", lambda found: self.origins[int(found[1]) - 1], result.stdout)
        output = output.replace(os.getcwd() + "/", "")
        blocks = re.split(r"^(?=(?:\S+:\d+:\d+: )?(?:error|warning): )", output, flags=re.MULTILINE)
        diagnostics = [Diagnostic(block.rstrip()) for block in blocks if block.strip()]

        # The exit code 1 stands for findings. After any other failure, the files have not been checked.
        if result.returncode != 0 and not (result.returncode == 1 and diagnostics):
            sys.exit(f"{CLANG_TIDY} has failed with the exit code {result.returncode}:\n{result.stderr}")
        return diagnostics


def split_evenly(files: list[str], count: int) -> list[list[str]]:
    return [files[len(files) * i // count:len(files) * (i + 1) // count] for i in range(count)]


def tidy_together(files: list[str], compiler_options: list[str]) -> list[Diagnostic]:
    """Checks `files` in one unit, or in several if they do not compile together, as when two define the same local name."""
    unit = Unit(files)
    errors = [each for each in unit.run_clang_tidy(compiler_options, ONLY_COMPILE) if each.is_compiler_error()]
    if not errors:
        return unit.run_clang_tidy(compiler_options)
    if len(files) == 1:
        return errors

    blamed = {each.first_mentioned(files) for each in errors}
    parts = [[path for path in files if path not in blamed], [path for path in files if path in blamed]]
    if not all(parts):
        parts = split_evenly(files, 2)
    return [each for part in parts for each in tidy_together(part, compiler_options)]


def plan_units(files: list[str]) -> Iterable[list[str]]:
    """Keeps the tests apart from the product, whose units then need not parse GoogleTest."""
    tests = [path for path in files if is_test(path)]
    product = [path for path in files if not is_test(path)]
    for kind in tests, product:
        yield from split_evenly(kind, math.ceil(len(kind) / UNIT_FILES_MAX))


def is_test(path: str) -> bool:
    return path.startswith("tests/")


def lint_cpp(files: list[str], build: pathlib.Path, jobs: int) -> bool:
    """Prints the findings in `files`. Returns true if there are none."""
    if not files:
        return True
    if not shutil.which(CLANG_TIDY):
        print(f"C++ is NOT checked, because this system lacks {CLANG_TIDY}, for which .clang-tidy is written")
        return True

    compiler_options = read_compiler_options(build)
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        results = pool.map(lambda unit: tidy_together(unit, compiler_options), plan_units(files))
        diagnostics = [each for result in results for each in result]

    # A compiler error counts wherever it lies, because it has kept a new file from being checked.
    # Several units may include one header, so the set drops the repeats.
    reported = {each.text for each in diagnostics if each.path() in files or each.is_compiler_error()}
    for text in sorted(reported):
        print(text)
    return not reported


def lint_python(files: list[str]) -> bool:
    """Prints the findings in `files`. Returns true if there are none."""
    commands = [["flake8", *files]] if files else []
    # Each script gets a run of its own, because mypy refuses two modules of one name.
    mypy = ["mypy", "--strict", "--follow-imports=silent", "--no-error-summary", f"--cache-dir={os.devnull}"]
    commands += [[*mypy, path] for path in files if not is_test(path)]
    exit_codes = [subprocess.run(command).returncode for command in commands]
    return not any(exit_codes)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path, help="a build directory with compile_commands.json and the generated headers")
    parser.add_argument("--base", default=RELEASE_COMMIT, help="the commit whose files are not new")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="how many units to check at once")
    options = parser.parse_args()

    require_history(options.base)
    new_files = find_new_files(options.base)
    cpp_files = [path for path in new_files if path.endswith((".cpp", ".hpp")) and not path.startswith(OUTSIDE_PROJECTS)]
    python_files = [path for path in new_files if path.endswith(".py")]
    print(f"linting the files that are new since {options.base[:9]}: {len(cpp_files)} in C++, {len(python_files)} in Python", flush=True)

    is_python_clean = lint_python(python_files)
    is_cpp_clean = lint_cpp(cpp_files, options.build, options.jobs)
    return 0 if is_python_clean and is_cpp_clean else 1


if __name__ == "__main__":
    sys.exit(main())
