#!/bin/sh
# Measures the swarm: runs it alone against bugs of runtime/core/mutants.def, on fresh seeds, and prints one line for each bug.
# A finding counts only if the same seed passes without the bug.
# usage: tests/mutants/swarm.sh BUILD SECONDS BUG...      BUILD must be configured with -DUNDERSTUDY_MUTANTS=ON
#        tests/mutants/swarm.sh --list                    prints the bugs in code that the simulator runs
set -uf
if [ "${1:-}" = --list ]; then
  cd "$(dirname "$0")/../.." || exit 2
  git grep -ho 'bug::[a-z_]*' -- actors apps/kv/commands apps/kv/scans 'runtime/*/*' ':!actors/admin/http' ':!runtime/live' \
    ':!runtime/core/net' ':!runtime/storage/rocks' | cut -c6- | sort -u
  exit
fi
[ $# -ge 3 ] || { echo "usage: swarm.sh BUILD SECONDS BUG..." >&2; exit 2; }
swarm=$1/tests/swarm_test seconds=$2
[ -x "$swarm" ] || { echo "swarm.sh: build $swarm first" >&2; exit 2; }
shift 2
export UNDERSTUDY_SHRINK_RUNS=0 GTEST_FILTER='Swarm.*'
for bug; do
  start=$(date +%s) result=MISSED
  while left=$((start + seconds - $(date +%s))) && [ "$left" -gt 0 ]; do
    finding=$(UNDERSTUDY_MUTANT=$bug UNDERSTUDY_SWARM_SECONDS=$left "$swarm" 2>&1 | grep -a '^seed ') || break
    if UNDERSTUDY_SEED=$(echo "$finding" | tr -d : | cut -d' ' -f2) "$swarm" >/dev/null 2>&1; then
      result="detected after $(($(date +%s) - start)) s, $finding"
      break
    fi
    echo "also without a bug: $finding" >&2
  done
  echo "$bug: $result"
done
