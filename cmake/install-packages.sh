#!/bin/sh
# Installs Debian packages that are missing: install-packages.sh PACKAGE...
#
# The script queries dpkg first, so a machine that has all packages needs neither root nor a network.
# Debian starts redis-server as a service on installation, but the tests start their own servers.
# A temporary policy-rc.d therefore prevents services from starting while apt runs.
# A new cloud machine updates itself after its start, so the script waits for the locks of apt.
# On a system without apt, the script only lists the packages, and CMake then reports the first missing library.
set -eu

if ! command -v apt-get >/dev/null || ! command -v dpkg-query >/dev/null; then
  echo "This system has no apt, so nothing is installed. The build needs the equivalents of these Debian packages:"
  echo "$*" | fold -s -w 100 | sed 's/^/  /'
  echo "CAF must have version 0.17, or 1.x from 1.1 on. docs/reference/dependencies.md lists the libraries and their versions."
  exit 0
fi

missing=
for package; do
  dpkg-query -W -f='${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing="$missing $package"
done
[ -n "$missing" ] || exit 0

# On an old release, apt would install many packages before the build fails on a library's version. Derivatives such as
# Linux Mint name their base in UBUNTU_CODENAME. The test replaces the file through OS_RELEASE.
release=$(cat "${OS_RELEASE:-/etc/os-release}" 2>/dev/null || true)
if echo "$release" | grep -qE '^(VERSION|UBUNTU)_CODENAME="?(buster|bullseye|bionic|focal|jammy)"?$'; then
  echo "This system is too old to build Understudy, so nothing was installed. Ubuntu up to 22.04 and Debian up to 11" >&2
  echo "lack Cap'n Proto 0.9 and fmt 9. Use Debian 12 or 13, for example in a container." >&2
  exit 1
fi

echo "installing with apt:$missing"

sudo=
if [ "$(id -u)" != 0 ]; then
  command -v sudo >/dev/null || { echo "installing packages requires root or sudo" >&2; exit 1; }
  sudo=sudo
fi

log=$(mktemp)
policy=/usr/sbin/policy-rc.d
made=
finish() {
  status=$?
  [ -z "$made" ] || $sudo rm -f "$policy"
  [ $status = 0 ] || { cat "$log" >&2; echo "package installation failed; see the output of apt above" >&2; }
  rm -f "$log"
  exit $status
}
trap finish EXIT
trap 'exit 130' INT TERM

# Runs apt-get, and repeats it while another process holds one of its locks. The option DPkg::Lock::Timeout would cover neither
# the lock of the lists nor that of the archives. All errors have the same exit code, so only the text tells a lock apart.
lock_wait_seconds_max=1800
lock_poll_seconds=10
waited=0
apt_get() {
  until $sudo env LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get "$@" >"$log" 2>&1; do
    holder=$(grep -m1 '^E: Could not get lock' "$log") || exit 1
    [ $waited -lt $lock_wait_seconds_max ] || exit 1
    [ $waited != 0 ] || echo "waiting up to $((lock_wait_seconds_max / 60)) minutes for another use of apt: ${holder#E: }"
    sleep $lock_poll_seconds
    waited=$((waited + lock_poll_seconds))
  done
}

apt_get update -q
# The policy must not stop the services that another installation starts, so wait for the lock of dpkg first.
apt_get check -q
if [ ! -e "$policy" ]; then
  made=yes
  printf '#!/bin/sh\nexit 101\n' | $sudo tee "$policy" >/dev/null
  $sudo chmod 755 "$policy"
fi
# shellcheck disable=SC2086  # one word per package
apt_get install -yq --no-install-recommends $missing
# The tests need only promtool, and start their own haproxy and unbound, as the benchmarks do with etcd. A server that this
# script has installed for them must not start at the next boot.
for package in $missing; do
  case $package in prometheus | etcd-server | haproxy | unbound)
    $sudo update-rc.d "${package%-server}" disable >"$log" 2>&1
    if command -v systemctl >/dev/null; then $sudo systemctl disable "${package%-server}" >"$log" 2>&1; fi ;;
  esac
done
