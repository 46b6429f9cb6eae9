#!/bin/sh
# Checks that `make` stops on a release that cannot build the project before it calls apt, and that it calls apt on others.
# usage: old_releases_test.sh SOURCE_DIRECTORY
set -eu
source=$1
fakes=$(mktemp -d)
trap 'rm -rf "$fakes"' EXIT

# On this fake system, no package is installed, and the first use of sudo or apt fails. Nothing on the real system changes.
printf '#!/bin/sh\necho 1000\n' >"$fakes/id"
for program in dpkg-query sudo apt-get; do printf '#!/bin/sh\nexit 1\n' >"$fakes/$program"; done
chmod +x "$fakes"/*

# usage: expect TEXT LINE_OF_OS_RELEASE
expect() {
  echo "$2" >"$fakes/os-release"
  output=$(PATH="$fakes:$PATH" OS_RELEASE="$fakes/os-release" "$source/cmake/install-packages.sh" g++ 2>&1) || true
  case $output in
    "$1"*) ;;
    *) echo "with $2, the output must begin with '$1', but is: $output" >&2; exit 1 ;;
  esac
}

expect "This system is too old" VERSION_CODENAME=jammy
expect "This system is too old" UBUNTU_CODENAME=jammy
expect "This system is too old" VERSION_CODENAME=bullseye
expect "installing with apt" VERSION_CODENAME=bookworm
expect "installing with apt" VERSION_CODENAME=noble
