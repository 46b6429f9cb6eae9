#!/bin/sh
# Runs a command only in a soak (soak.hpp), and otherwise exits with the code of a skipped test.
# usage: only_in_soak.sh COMMAND...
[ -n "${UNDERSTUDY_SOAK:-}" ] || exit 77
exec "$@"
