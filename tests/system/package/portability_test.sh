#!/bin/sh
# Looks for a construct that breaks the sanitizer builds, which use clang and take too long for each push.
# usage: portability_test.sh SOURCE_DIRECTORY
set -eu
cd "$1"
if grep -rn 'views::' --include='*.cpp' --include='*.hpp' actors apps messages runtime tests; then
  echo "clang 14 cannot compile the range adaptors of libstdc++: write a loop, or use an algorithm of std::ranges" >&2
  exit 1
fi
