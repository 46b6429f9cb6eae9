#!/bin/sh
# Usage: documented_table.sh LAB PAGE [--write]
# Checks that the block of PAGE that starts with "$ build/bin/lab" matches the output of that
# command. With --write, replaces the block with the current output.
set -eu
lab=$1 page=$2 write=${3:-}
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
command=$(sed -n 's/^\$ build\/bin\/lab //p' "$page")
test -n "$command" || { echo "$page shows no output of build/bin/lab"; exit 1; }
sh -c "$lab $command" >"$folder/printed" 2>"$folder/errors" || { cat "$folder/errors"; exit 1; }
awk -v printed="$folder/printed" '
  /^```$/ && on {on = 0}
  !on {print}
  /^\$ build\/bin\/lab / {on = 1; while ((getline line < printed) > 0) print line}' "$page" >"$folder/page"
if [ "$write" = --write ]; then
  cat "$folder/page" >"$page"
elif ! diff -u "$page" "$folder/page"; then
  echo "The table in $page differs from the lab's output. If the change is intended, run: $0 build/bin/lab $page --write"
  echo "Then take the page's picture again: tests/system/dashboard/pictures.py build/bin docs/images lab"
  exit 1
fi
