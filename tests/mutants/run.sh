#!/bin/sh
# Mutation testing: enables each bug of runtime/mutants.hpp and runs tests until one test fails:
# first the test or sweep that docs/internals/testing.md names for the bug, then the fast tests, and
# then the sweeps. Runs one bug per processor in parallel. Prints a table with the bug, the number
# of seeds needed and the failing test. Exits with 1 if a mutant survives.
# usage: tests/mutants/run.sh BUILD [SEEDS=60] [BUG...]
# BUILD must be configured with -DUNDERSTUDY_MUTANTS=ON.
set -u
build=${1:?usage: run.sh BUILD [SEEDS] [BUG...]}
seeds=${2:-60}
[ $# -ge 2 ] && shift 2 || shift
here=$(dirname "$0")
simulation="$build/tests/leader_follower_sim_test"
leader_follower_tests="leader_follower_rules_test client_test loss_test log_test simulated_cluster_test log_property_test leader_follower_sim_test"
multi_writer_tests="multi_writer_test crdt_test leaderless_test leader_leader_test"
tests="$leader_follower_tests $multi_writer_tests entity_test upgrade_test elastic_test"
mutants="$here/../../runtime/mutants.hpp"
table="$here/../../docs/internals/testing.md"

# Prints the table row for bug $1. Returns 0 if a test detects the bug.
is_detected() {
  export UNDERSTUDY_MUTANT=$1
  out=$(mktemp)
  trap 'rm -f "$out"' EXIT
  # The last sections of the list are bugs of the multi-writer patterns, and then of entities.
  sed -n '/^  \/\/ Leaderless/,$p' "$mutants" | grep -q "^  $1," && tests="$multi_writer_tests $leader_follower_tests"
  sed -n '/^  \/\/ Durable actors/,$p' "$mutants" | grep -q "^  $1," && tests=entity_test
  case $1 in unknown_field_executed | ready_while_behind | former_member_accepted) tests=upgrade_test ;; esac
  sed -n '/^  \/\/ Redo log/,$p' "$mutants" | grep -q "^  $1," && tests="elastic_test log_test"
  named_test=$(sed -n "s/^| \`$1\` | \`\([^\`]*\)\` |.*/\1/p" "$table")
  named_sweep=$(sed -n "s/^| \`$1\` | *| \([A-Za-z]*\),.*/\1/p" "$table")
  [ -z "$named_test" ] || fails_a_test "$1" "$named_test" || named_test=
  [ -n "$named_test" ] || fails_a_sweep "$1" $named_sweep || fails_a_test "$1" '-*Sweep*' ||
    fails_a_sweep "$1" $sweeps || { echo "| $1 | over $seeds | nothing: it survives |"; return 1; }
}

# Runs the tests that match the filter $2. If a test fails, prints the row for bug $1 and returns 0.
fails_a_test() {
  for test in $tests; do
    timeout 600 "$build/tests/$test" --gtest_fail_fast "--gtest_filter=$2" >"$out" 2>&1 && continue
    name=$(sed -n 's/^\[  FAILED  \] \([A-Za-z_/0-9]*\.[A-Za-z_/0-9]*\).*/\1/p' "$out" | head -1)
    echo "| $1 | - | test ${name:-$test, which ended with an error} |"
    return 0
  done
  return 1
}

# Runs the sweeps $2 and following. If a sweep fails, prints the row for bug $1 and returns 0.
fails_a_sweep() {
  bug=$1
  shift
  for sweep in "$@"; do
    UNDERSTUDY_SEEDS=$seeds UNDERSTUDY_SHRINK_RUNS=0 timeout 600 "$simulation" \
      --gtest_filter="*Sweep*/$sweep:$sweep.*" >"$out" 2>&1 && continue
    seed=$(sed -n 's/^seed \([0-9]*\) fails:.*/\1/p' "$out" | head -1)
    # Extracts the message of the failed check.
    why=$(sed -n 's/^seed \([0-9]*\) fails: \(.*\)/\2/p' "$out" | head -1 |
      sed -e 's/^seed [0-9]*, event [0-9]*, [0-9.]* s: //' -e 's/|/\\|/g' | cut -c1-110)
    echo "| $bug | ${seed:-?} | $sweep: ${why:-ended with an error} |"
    return 0
  done
  return 1
}

every=$(sed -n '/^enum class bug/,/^};/s/^  \([a-z_]*\),.*/\1/p' "$mutants" | grep -v -e '^none$' -e '^count$')
for bug in "$@"; do
  echo "$every" | grep -qx "$bug" || { echo "run.sh: there is no bug $bug in runtime/mutants.hpp" >&2; exit 2; }
done
sweeps=$("$simulation" --gtest_list_tests --gtest_filter='*Sweep*' |
  sed -n -e 's,^  [A-Za-z]*/\([A-Za-z]*\).*,\1,p' -e 's,^\(StableSweep\)\.$,\1,p')
[ -n "$sweeps" ] || { echo "run.sh: $build has no sweeps: make mutants builds it" >&2; exit 2; }
[ $# -eq 1 ] && { is_detected "$1"; exit; }
printf '%s\n' $tests | xargs -P "$(nproc)" -I{} sh -c \
  '"$0/tests/{}" "--gtest_filter=-*Sweep*" >/dev/null 2>&1 || { echo "run.sh: {} fails without a bug" >&2; exit 1; }' "$build" || exit 2
echo "| bug | seeds | noticed by |"
echo "|---|---|---|"
printf '%s\n' ${*:-$every} | xargs -P "$(nproc)" -I{} "$0" "$build" "$seeds" {} || exit 1
