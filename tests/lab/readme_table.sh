#!/bin/sh
# Usage: readme_table.sh LAB README [--write]
# Checks that the README block that starts with "$ build/bin/lab" matches the output of that
# command. With --write, replaces the block with the current output.
set -eu
lab=$1 readme=$2 write=${3:-}
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
command=$(sed -n 's/^\$ build\/bin\/lab //p' "$readme")
test -n "$command" || { echo "$readme shows no output of build/bin/lab"; exit 1; }
sh -c "$lab $command" >"$folder/printed" 2>"$folder/errors" || { cat "$folder/errors"; exit 1; }
awk -v printed="$folder/printed" '
  /^```$/ && on {on = 0}
  !on {print}
  /^\$ build\/bin\/lab / {on = 1; while ((getline line < printed) > 0) print line}' "$readme" >"$folder/readme"
if [ "$write" = --write ]; then
  cat "$folder/readme" >"$readme"
elif ! diff -u "$readme" "$folder/readme"; then
  echo "The table in the README differs from the lab's output. If the change is intended, run: $0 build/bin/lab README.md --write"
  exit 1
fi
