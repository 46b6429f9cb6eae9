#!/bin/sh
# Checks that `make format` would change nothing. Other versions of clang-format break lines differently, so the test is
# skipped without the version that .clang-format names.
# usage: format_test.sh SOURCE_DIRECTORY
set -eu
cd "$1"
formatter=$(command -v "clang-format-$(sed -n '1s/^# clang-format //p' .clang-format)") || exit 77
find messages runtime actors apps tests -name build -prune -o -name '*.[ch]pp' -print0 |
  xargs -0 "$formatter" --dry-run --Werror || { echo "run: make format" >&2; exit 1; }
