#!/usr/bin/env python3
"""Checks that the Debian package libunderstudy-dev brings every system file that a user's project needs.

A developer's machine has more packages than a user's, so a successful build proves nothing. This test instead lists the files that
CMake finds for the starter, and those that the public headers include. Each must belong to a package that apt would install.

Usage: debian_test.py BUILD SOURCE
"""

import pathlib
import re
import subprocess
import sys
import tempfile


def output_of(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def names_in(relations):
    """Returns the package names in a field such as "libc6 (>= 2.34), gcc | c-compiler"."""
    return {re.match(r"[^ :]+", each.strip())[0] for each in re.split("[,|]", relations) if each.strip()}


def with_dependencies(packages):
    needs = {}
    for line in output_of("dpkg-query", "--show", "--showformat=${Package};${Provides};${Depends},${Pre-Depends}\n").splitlines():
        name, provides, depends = line.split(";")
        needs.setdefault(name, set()).update(names_in(depends))
        for virtual in names_in(provides):
            needs.setdefault(virtual, set()).add(name)

    found, unvisited = set(), set(packages)
    while unvisited:
        found |= unvisited
        unvisited = {needed for each in unvisited for needed in needs.get(each, ())} - found
    return found


def used_system_files(build, source, work):
    prefix, project = work / "installed", work / "starter"
    output_of("cmake", "--install", build, "--prefix", prefix)
    output_of("cmake", "-S", source / "apps/samples/starter", "-B", project, "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={prefix}")
    found = re.findall(r"^[\w-]+:(?:FILE)?PATH=(/.*)", (project / "CMakeCache.txt").read_text(), re.MULTILINE)

    headers = prefix / "include/understudy"
    program = "".join(f"#include <understudy/{each.name}>\n" for each in headers.glob("*.hpp"))
    included = output_of("g++", "-std=c++20", "-M", f"-I{headers.parent}", f"-I{headers}/detail", "-xc++", "-", input=program).split()
    return {each for each in found + included if each.startswith("/usr/")}


def main(build, source):
    declared = re.findall(r'DEVELOPMENT_PACKAGE_(?:DEPENDS|RECOMMENDS) "(.*)"', (build / "CPackConfig.cmake").read_text())
    installed = with_dependencies(names_in(",".join(declared)))
    with tempfile.TemporaryDirectory(prefix="understudy-debian-") as work:
        files = used_system_files(build, source, pathlib.Path(work))

    # The search skips files that no package owns, such as the links of update-alternatives.
    owners = subprocess.run(["dpkg-query", "--search", *files], capture_output=True, text=True).stdout
    rows = [line.split(": ") for line in owners.splitlines() if not line.startswith("diversion")]
    missing = {packages: file for packages, file in rows if not names_in(packages) & installed}
    for packages, file in missing.items():
        print(f"{file} belongs to {packages}: add it to the dependencies in cmake/UnderstudyDebian.cmake")
    print(f"{len(rows)} files were checked")
    return 1 if missing or not rows else 0


if __name__ == "__main__":
    sys.exit(main(*map(pathlib.Path, sys.argv[1:])))
