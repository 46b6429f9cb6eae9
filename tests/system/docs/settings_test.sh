#!/bin/sh
# Usage: settings_test.sh SOURCE BUILD
#
# Checks that the programs accept every configuration snippet of the documentation. The script first
# completes each snippet to a whole file, for example by adding nodes.
set -eu
source=$1 build=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# shellcheck disable=SC2046
awk -v work="$work" '
  /^```toml$/ {on = 1; name = sprintf("%s/%03d.toml", work, ++count); print "# " FILENAME ":" FNR >name; next}
  /^```$/ {on = 0}
  # The starter project is not among the built programs, so kv stands in for it.
  on {sub(/^\[service\.shop\]/, "[service.kv]"); print >name}' $(find "$source/README.md" "$source/docs" -name '*.md')

# Prints the program and the command that parse the tables of a snippet. Prints nothing for other
# kinds of files, such as fault plans, which have separate tests.
program_of() {
  case $(grep -oE '^\[+[a-z.-]+' "$1" | tr -d '[' | tr '\n' ' ') in
    *vip*) echo "guard check" ;;
    *zone*) echo "balance status" ;;
    *service.counter*) echo "counter status" ;;
    *singleton.throttle*) echo throttle status ;;
    *fault* | *generate* | *compare*) ;;
    *cluster* | *service.kv* | *node* | *log* | *timing*) echo "kv status" ;;
  esac
}

make_whole() {
  grep -q '^\[cluster\]' "$1" || printf '\n[cluster]\nname = "x"\ninsecure = true\n' >"$1.whole"
  cat "$1" >>"$1.whole"
  case $2 in kv*) grep -q '^\[service.kv\]' "$1" || needs_service=yes ;; esac
  # If the snippet ends in a [[node]] table that shows only one key, append the required keys.
  if grep -q '^\[\[node\]\]' "$1" && ! grep -q '^name = ' "$1"; then
    printf 'name = "z"\naddress = "127.0.0.1:7109"\ndata = "z"\n' >>"$1.whole"
  fi
  [ -z "${needs_service:-}" ] || printf '\n[service.kv]\n' >>"$1.whole"
  needs_service=
  grep -q '^\[\[node\]\]' "$1" || for node in a b c; do
    printf '\n[[node]]\nname = "%s"\naddress = "127.0.0.1:7%d"\ndata = "%s"\n' $node "$(printf '%d' "'$node")" $node
  done >>"$1.whole"
}

checked=0 wrong=0
for piece in "$work"/*.toml; do
  program=$(program_of "$piece")
  [ -n "$program" ] || continue
  make_whole "$piece" "$program"
  where=$build/bin/${program% *}
  [ -e "$where" ] || where=$build/tests/${program% *}
  code=0
  "$where" "${program#* }" --config "$piece.whole" >"$work/told" 2>&1 || code=$?
  checked=$((checked + 1))
  # A command looks for the certificates only after accepting the configuration.
  if grep -q 'set UNDERSTUDY_TLS' "$work/told"; then continue; fi
  [ $code != 2 ] || { wrong=1; head -n 1 "$piece"; cat "$work/told"; }
done
echo "$checked configuration snippets"
[ $checked -ge 15 ] && exit $wrong
