#!/bin/sh
# Checks that two builds of cluster_hashes print the same trace hashes.
# usage: compare_hashes.sh PROGRAM OTHER_PROGRAM SEEDS
set -eu
one=$(mktemp) && other=$(mktemp)
trap 'rm -f "$one" "$other"' EXIT
"$1" "$3" >"$one" && "$2" "$3" >"$other"
[ "$(wc -l <"$one")" = "$3" ] || { echo "only $(wc -l <"$one") runs" >&2; exit 1; }
diff "$one" "$other" && echo "$3 runs are the same in both builds"
