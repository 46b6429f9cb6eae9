#!/bin/sh
# Usage: page_test.sh SOURCE BUILD PAGE
#
# Follows the instructions of a documentation page in an empty directory. An HTML comment before a
# code block selects the action for the block:
#   <!-- file: NAME -->       Writes the block to the file NAME.
#   <!-- run -->              Runs the commands. All commands must succeed.
#   <!-- run: exit code 1 --> Runs the commands and expects that exit code.
#   <!-- run: background -->  Starts a cluster in the background and waits until every node is up.
#   <!-- run: 4711 is the process of a --> Runs the commands with 4711 replaced by the pid of node a.
#   <!-- prints -->           The previous commands must have printed these lines. Numbers may differ.
#
# The test runs in private network, pid and mount namespaces, so the test neither collides with
# another cluster nor leaves processes behind.
set -eu

if [ -z "${OWN_WORLD:-}" ]; then
  as_root=$([ "$(id -u)" = 0 ] || echo --map-root-user)
  # shellcheck disable=SC2086
  # Skip the test if the container forbids namespaces.
  unshare $as_root --net --pid --fork true || exit 77
  # Remove the directory from outside the namespace, once no node of the page can write to it.
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  # shellcheck disable=SC2086
  OWN_WORLD=$work unshare $as_root --net --pid --fork --kill-child --mount-proc sh "$0" "$@"
  exit
fi
ip link set lo up
mount -t tmpfs none /run

source=$1 build=$2 page=$3 work=$OWN_WORLD
cluster=

finish() {
  status=$?
  if [ -n "$cluster" ]; then
    kill -TERM "$cluster" 2>/dev/null || true
    wait "$cluster" || true
  fi
  [ $status = 0 ] || tail -n 50 "$work/cluster.log"
  exit $status
}
trap finish EXIT

# The commands of a page assume the project's root directory and a finished build.
cd "$work"
mkdir build steps
ln -s "$build/bin" "$build/tests" build/
# A node keeps its data beside its configuration file, so the files must be copies.
tar -C "$source" --exclude=data -cf - apps | tar -xf -
# The tutorial works in a copy of the starter project, which the package test has built.
[ "$page" != docs/start/first-service.md ] || { ln -s "$build/package/shop/build/shop" build/ && cp apps/samples/starter/shop.toml .; }
# The rotation of the authority in the security reference continues the example of the guide.
sequel=
[ "$page" != docs/operate/security.md ] || sequel=$source/docs/reference/security.md
: >cluster.log
last=

awk '/^<!-- (file|run|prints)/ {mark = substr($0, 6, length($0) - 9); next}
     /^```/ && !on && mark != "" {on = 1; step = sprintf("steps/%03d", ++count); print mark >step ".mark"; printf "" >step; next}
     /^```/ && on {on = 0; mark = ""; next}
     on {print >step}' "$source/$page" ${sequel:+"$sequel"}

# Removes the `make` commands from a step, because the project is already built.
without_make() {
  sed -e 's,^make run$,build/bin/kv cluster --config apps/demo/demo.toml,' -e '/^make /d' "$1"
}
numbers_aside() {
  sed -E -e 's/[0-9]+/N/g' -e 's/[[:space:]]+/ /g' -e 's/^ //' -e 's/ $//'
}
process_of() {
  sed -n "s/^$1 | $1 is up, process \([0-9]*\)$/\1/p" cluster.log | tail -n 1
}

# Stops the page's previous cluster, if any, so that its log does not count for the new one.
start_cluster() {
  if [ -n "$cluster" ]; then
    kill -TERM "$cluster" 2>/dev/null || true
    wait "$cluster" || true
    : >cluster.log
  fi
  sh -c "exec $(without_make "$1")" >cluster.log 2>&1 &
  cluster=$!
  until grep -q '^every node is up$' cluster.log; do
    kill -0 "$cluster" || { echo "the cluster exited"; exit 1; }
    sleep 0.1
  done
}

# run STEP CODE: runs the commands of STEP and expects the exit code CODE.
run() {
  code=0
  without_make "$1" >"$1.sh"
  sh -eux "$1.sh" >"$1.out" 2>"$1.log" </dev/null || code=$?
  last=$1
  cat "$1.out"
  [ "$code" = "$2" ] || { cat "$1.log"; echo "$page: exit code $code instead of $2:"; cat "$1"; exit 1; }
}

printed() {
  numbers_aside <"$1" >expected
  { cat "$last.out" && echo && cat "$last.log"; } | numbers_aside >found
  while read -r line; do
    # A verdict may end with the error of a link, depending on the moment.
    [ -z "$line" ] || sed 'p; s/; [a-z]: .*//' found | grep -xF -e "$line" >/dev/null ||
      { echo "$page: missing output line: $line"; exit 1; }
  done <expected
}

[ -n "$(ls steps)" ] || { echo "$page has no marked code blocks"; exit 1; }
for mark in steps/*.mark; do
  step=${mark%.mark}
  what=$(cat "$mark")
  case $what in
    'file: '*) mkdir -p "$(dirname "${what#file: }")" && cp "$step" "${what#file: }" ;;
    'run: background') start_cluster "$step" ;;
    'run: exit code '*) run "$step" "${what##* }" ;;
    'run: '*' is the process of '*)
      number=${what#run: }
      sed -i "s/\b${number%% *}\b/$(process_of "${what##* }")/" "$step"
      run "$step" 0
      ;;
    run) run "$step" 0 ;;
    prints) printed "$step" ;;
    *) echo "$page: unknown marker \"$what\"" && exit 1 ;;
  esac
done
