#!/bin/sh
# Runs a compile command as if the command had the option -Werror: fail-on-warnings.sh COMMAND...
#
# The script adds the option only after the compiler has warned. ccache therefore sees the same command with and without
# UNDERSTUDY_WERROR, and `make test` reuses the objects of `make run`. ccache replays the warnings of a cached object.

output=$("$@" 2>&1)
status=$?
# UnderstudyTarget.cmake exempts invalid-pch with -Wno-error, so that warning needs no second compilation. GCC 13 and later
# also report dangling references and frees of non-heap objects in correct code.
if [ $status = 0 ] && printf '%s\n' "$output" | grep -e 'warning: ' -e '\[-W' | \
  grep -qv -e invalid-pch -e dangling-reference -e free-nonheap-object; then
  "$@" -Werror && exit 0
  echo "Warnings are errors in this build directory. CONTRIBUTING.md explains how to allow warnings." >&2
  exit 1
fi
[ -z "$output" ] || printf '%s\n' "$output" >&2
exit $status
