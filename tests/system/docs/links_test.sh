#!/bin/sh
# Usage: links_test.sh SOURCE
#
# Checks the cross-references of the documentation:
# - Every link points to an existing page and heading, and docs/README.md lists every page.
# - Every file and metric that a page names exists, and so does every page that the code names.
# - Every metric and configuration key is documented.
set -eu
cd "$1"

pages=$(find README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs apps actors/README.md messages/README.md runtime/README.md tests/README.md -name build -prune -o -name '*.md' -print)

# The first pass collects the anchors of all headings. The second pass checks the links.
awk '
  function name_of(heading) {
    sub(/^#+ /, "", heading)
    heading = tolower(heading)
    gsub(/[^a-z0-9 _-]/, "", heading)
    gsub(/ /, "-", heading)
    return heading
  }
  function whole(from, to,    folder) {
    folder = from
    if (!sub(/[^\/]*$/, "", folder)) folder = ""
    to = folder to
    while (sub(/[^\/]+\/\.\.\//, "", to)) {}
    return to
  }
  FNR == 1 {fenced = 0}
  /^ *```/ {fenced = !fenced; next}
  fenced {next}
  pass == 1 {if (/^#+ /) headings[FILENAME "#" name_of($0)] = 1; next}
  {
    rest = $0
    gsub(/`[^`]*`/, "", rest)  # A C++ lambda looks like a link.
    while (match(rest, /\]\([^)]+\)/)) {
      link = substr(rest, RSTART + 2, RLENGTH - 3)
      rest = substr(rest, RSTART + RLENGTH)
      if (link ~ /^https?:/) continue
      split(link, parts, "#")
      file = parts[1] == "" ? FILENAME : whole(FILENAME, parts[1])
      linked[FILENAME " " file] = 1
      if (system("test -e " file)) {print FILENAME ":" FNR ": " link ": there is no " file; wrong = 1}
      else if (link ~ /#/ && !((file "#" parts[2]) in headings)) {print FILENAME ":" FNR ": " link ": no such heading"; wrong = 1}
    }
  }
  END {
    for (i = 1; i < ARGC; ++i)
      if (ARGV[i] ~ /^docs\// && ARGV[i] != "docs/README.md" && !(("docs/README.md " ARGV[i]) in linked)) {
        print ARGV[i] " is not in docs/README.md"; wrong = 1
      }
    exit wrong
  }' pass=1 $pages pass=2 $pages

grep -rhoE 'docs/[a-z/-]+\.md' messages runtime actors apps tests cmake deploy Makefile | sort -u | while read -r page; do
  [ -e "$page" ] || { echo "the code names $page, which does not exist"; exit 1; }
done

# Collect all file names and all metric names in one string each, then look up every name that a
# page mentions.
files=$(find messages runtime actors apps tests cmake -type f | tr '\n' ' ')
names=$(grep -rhoE 'understudy_[a-z_]+' runtime actors apps cmake | sort -u | tr '\n' ' ')
# shellcheck disable=SC2016,SC2086
grep -ohE '`[a-zA-Z0-9_/]+\.(hpp|cpp|capnp|sh)`|`understudy_[a-z_]+' $pages | tr -d '`' | sort -u | while read -r named; do
  case "/$files $names" in
    *"/$named "* | *" $named "*) ;;
    *) echo "the pages name $named, which does not exist"; exit 1 ;;
  esac
done

# Every metric that the code registers must be listed in docs/reference/metrics.md.
grep -rhozE 'make_(counter|gauge|histogram)\(\s*"understudy_[a-z_]+"' runtime actors apps | tr '\0' '\n' |
  grep -oE 'understudy_[a-z_]+' | sort -u | while read -r metric; do
  grep -q "^| \`$metric\`" docs/reference/metrics.md || { echo "docs/reference/metrics.md lacks $metric"; exit 1; }
done

# Every configuration key must occur on some page.
grep -ohE '"[a-z]+_[a-z_]+"' runtime/core/config/*_config.[ch]pp runtime/config_file/config.cpp runtime/health_checks/check_reader.cpp apps/*/*_config.cpp |
  tr -d '"' | sort -u | while read -r key; do
  grep -rqw -- "$key" docs || { echo "no page documents the key $key"; exit 1; }
done
