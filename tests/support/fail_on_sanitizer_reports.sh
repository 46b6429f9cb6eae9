#!/bin/sh
# Usage: fail_on_sanitizer_reports.sh COMMAND...
# Runs COMMAND, prints the sanitizer reports of all its processes, and fails if there is one. A test alone would miss the
# report of a node, because a cluster survives the crash of a node, and few tests check a node's exit status.
reports=$(mktemp -d) || exit
trap 'rm -rf "$reports"' EXIT
chmod 1777 "$reports"  # Some tests run a node as another user.
log=log_path=$reports/report
ASAN_OPTIONS=$ASAN_OPTIONS:$log TSAN_OPTIONS=$TSAN_OPTIONS:$log UBSAN_OPTIONS=print_stacktrace=1:$UBSAN_OPTIONS:$log "$@"
status=$?
find "$reports" -type f -exec cat {} +
# The files may also hold mere warnings, for example from a process that was killed during its leak check.
if grep -rqE 'SUMMARY: |runtime error: ' "$reports"; then exit 1; fi
exit $status
