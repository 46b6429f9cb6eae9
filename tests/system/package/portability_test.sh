#!/bin/sh
# Looks for constructs that break the sanitizer builds, which use clang and take too long for each push.
# usage: portability_test.sh SOURCE_DIRECTORY
set -eu
cd "$1"

# refuse PATTERN ADVICE
refuse() {
  if grep -rnE "$1" --include='*.cpp' --include='*.hpp' actors apps messages runtime tests; then
    echo "clang 14 cannot compile $2" >&2
    exit 1
  fi
}

refuse 'views::' "the range adaptors of libstdc++: write a loop, or use an algorithm of std::ranges"
refuse 'using enum ([A-Za-z_]+::)*[A-Z]' "'using enum' for an enum of Cap'n Proto, which is a typedef: qualify its names"
