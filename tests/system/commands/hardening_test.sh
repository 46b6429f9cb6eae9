#!/bin/sh
# Usage: hardening_test.sh PROGRAM
# Checks that an optimized program has full RELRO, stack protectors and the checked functions of _FORTIFY_SOURCE.
set -eu
description=$(readelf --wide --program-headers --dynamic --dyn-syms "$1")
for mark in GNU_RELRO BIND_NOW __stack_chk_fail _chk@; do
  case $description in
    *"$mark"*) ;;
    *) echo "$1 is not hardened: readelf shows no $mark" >&2; exit 1 ;;
  esac
done
