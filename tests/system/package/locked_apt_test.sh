#!/bin/sh
# Checks that `make` waits while another process holds a lock of apt, and for no other error.
# usage: locked_apt_test.sh SOURCE_DIRECTORY
set -eu
source=$1
FAKES=$(mktemp -d)
export FAKES
trap 'rm -rf "$FAKES"' EXIT

# On this fake system, no package is installed, and no time passes. Its sudo runs only the fake apt-get, so nothing on the real
# system changes. That apt-get fails with ERROR for the first COUNT uses of VERB.
printf '#!/bin/sh\necho 1000\n' >"$FAKES/id"
printf '#!/bin/sh\nexit 1\n' >"$FAKES/dpkg-query"
printf '#!/bin/sh\n' >"$FAKES/sleep"
cat >"$FAKES/sudo" <<'END'
#!/bin/sh
case "$*" in
  env*" apt-get "*) exec "$@" ;;
  tee*) cat >/dev/null ;;
esac
END
cat >"$FAKES/apt-get" <<'END'
#!/bin/sh
echo "$1" >>"$FAKES/calls"
if [ "$1" = "$VERB" ] && [ "$(grep -c "$VERB" "$FAKES/calls")" -le "$COUNT" ]; then
  echo "E: $ERROR" >&2
  exit 100
fi
END
chmod +x "$FAKES"/*

# usage: expect EXIT_CODE CALLS VERB COUNT ERROR
expect() {
  : >"$FAKES/calls"
  code=0
  output=$(PATH="$FAKES:$PATH" OS_RELEASE=/dev/null VERB=$3 COUNT=$4 ERROR=$5 "$source/cmake/install-packages.sh" g++ 2>&1) || code=$?
  calls=$(uniq -c "$FAKES/calls" | xargs)
  case "$code, $calls, $output" in
    "$1, $2, "*"$5"*) ;;
    *) echo "with '$5', expected the exit code $1 after '$2', but got $code after '$calls': $output" >&2; exit 1 ;;
  esac
}

held="It is held by process 7 (unattended-upgr)"
expect 0 "4 update 1 check 1 install" update 3 "Could not get lock /var/lib/apt/lists/lock. $held"
expect 0 "1 update 4 check 1 install" check 3 "Could not get lock /var/lib/dpkg/lock-frontend. $held"
expect 0 "1 update 1 check 4 install" install 3 "Could not get lock /var/lib/dpkg/lock-frontend. $held"
expect 0 "1 update 1 check 4 install" install 3 "Could not get lock /var/cache/apt/archives/lock. $held"
expect 1 "181 update" update 1000 "Could not get lock /var/lib/apt/lists/lock. $held"
expect 1 "1 update 1 check 1 install" install 3 "Unable to locate package g++"
