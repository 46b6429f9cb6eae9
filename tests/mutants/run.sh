#!/bin/sh
# Mutation testing: for each bug of runtime/core/mutants.def, checks that the listed tests fail with the bug and pass without it.
# Prints one line for each bug, and exits with 1 if a bug survives.
# usage: tests/mutants/run.sh BUILD [BUG...]      BUILD must be configured with -DUNDERSTUDY_MUTANTS=ON
#        tests/mutants/run.sh --programs          prints the test programs that the list names
set -uf
list=$(sed -n 's/^MUTANT(\(.*\), \(.*\), "\(.*\)")$/\1 \2 \3/p' "$(dirname "$0")/../../runtime/core/mutants.def")
[ "${1:-}" != --programs ] || { echo "$list" | cut -d' ' -f2 | sort -u; exit; }
build=${1:?usage: run.sh BUILD [BUG...]}
shift
[ $# -eq 1 ] || { printf '%s\n' ${*:-$(echo "$list" | cut -d' ' -f1)} | xargs -P "$(nproc)" -n 1 "$0" "$build" || exit 1; exit; }

row=$(echo "$list" | grep "^$1 ") || { echo "run.sh: there is no bug $1 in runtime/core/mutants.def" >&2; exit 2; }
set -- $row
export UNDERSTUDY_SOAK=1  # A listed test may need all its seeds to detect the bug.
run() { timeout 900 "$build/tests/$1" --gtest_fail_fast "--gtest_filter=$2" 2>&1; }
output=$(run "$2" "$3") && echo "$output" | grep -q '^\[  PASSED  \] [1-9]' ||
  { echo "$1: BROKEN: without the bug, $2 fails or has no test $3"; exit 1; }
# Only random faults find some bugs. Their sweeps stop at the first seed that fails.
case $3 in '*Sweep*/'*) export UNDERSTUDY_SEEDS=200 ;; esac
export UNDERSTUDY_MUTANT="$1" UNDERSTUDY_SHRINK_RUNS=0
if run "$2" "$3" >/dev/null; then
  echo "$1: SURVIVES $3"
  exit 1
fi
echo "$1: detected by $3"
