#!/bin/sh
# Usage: examples_test.sh SOURCE PREFIX SCHEMAS COMPILER
#
# Checks that every C++ example of the documentation compiles against the package that is installed
# in PREFIX. SCHEMAS holds the generated headers of the examples' schemas.
#
# Each example quotes a source file, which the comment <!-- in: FILE --> before the code block names.
# The lines of the block must occur in FILE in the same order, apart from their indentation. A line
# that starts with "..." marks an omission. Blocks in other languages may have such a comment too.
set -eu
cd "$1"
prefix=$2 schemas=$3 compiler=$4
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# shellcheck disable=SC2046
awk '
  function trimmed(text) {sub(/^ +/, "", text); return text}
  function fail(text) {print FILENAME ":" FNR ": " text >"/dev/stderr"; wrong = 1}
  /^ *```/ && fenced {fenced = 0; close(file); file = ""; next}
  /^ *```/ {
    fenced = 1
    if (!/```(cpp|c\+\+)$/) next
    if (file == "") fail("name the source file of this example in <!-- in: FILE -->")
    else print file
    next
  }
  !fenced {file = $1 == "<!--" && $2 == "in:" ? $3 : ""; next}
  file != "" && NF && $1 != "..." {
    while ((status = (getline line <file)) > 0 && trimmed(line) != trimmed($0)) {}
    if (status <= 0) {fail(file " lacks this line, or has it earlier: " $0); close(file)}
  }
  END {exit wrong}' README.md $(find docs -name '*.md') >"$work/quoted"

# One translation unit includes all quoted files, because parsing the headers takes most of the time.
# The compiler sees only copies of these files, so an include of an internal header fails. The
# package test builds apps/samples/starter.
sort -u "$work/quoted" | grep -v '^apps/samples/starter/' | while read -r file; do
  cp --parents "$file" "$work"
  # Several files have a main function.
  sed -i "s/^int main(/int main_of_$(printf %s "$file" | tr -c 'a-z0-9' _)(/" "$work/$file"
  echo "#include \"$file\""
done >"$work/all.cpp"
cd "$work"
"$compiler" -std=c++20 -fsyntax-only -DTOML_HEADER_ONLY=0 -I. -I"$prefix/include" -I"$schemas" all.cpp
echo "$(wc -l <quoted) examples"
