# Adapts a header to Doxygen, and keeps the line numbers so that warnings point to the right line.
#   - The comment below "#pragma once" becomes the documentation of the file.
#   - "@internal" becomes "@private", which hides the whole declaration and not only its text.
#   - Digit separators are removed, because Doxygen takes them for the start of a character literal.
#   - Indented comment lines after an empty comment line or after a colon become a code block, unless they are a list.

function indented(text) { return text ~ /^ *\/\/\/   / }
function empty(text) { return text ~ /^ *\/\/\/$/ }

{
  while (match($0, /[0-9]'[0-9]/)) $0 = substr($0, 1, RSTART) substr($0, RSTART + 2)
  line[NR] = $0
}

END {
  if (line[1] == "#pragma once") line[1] = "/// @file"
  for (i = 2; i <= NR; ++i) {
    if (line[i] ~ /@code|@verbatim/) in_explicit_block = 1
    if (line[i] ~ /@endcode|@endverbatim/) in_explicit_block = 0
    if (in_explicit_block) continue
    sub(/@internal/, "@private", line[i])
    if (!indented(line[i]) || line[i] ~ /^ *\/\/\/ +(-|[0-9]+\.) /) continue
    if (!empty(line[i - 1]) && line[i - 1] !~ /^ *\/\/\/ [^ ].*:$/) continue
    line[i - 1] = line[i - 1] " @code{.unparsed}"
    while (indented(line[i + 1]) || (empty(line[i + 1]) && indented(line[i + 2]))) ++i
    line[i] = line[i] " @endcode"
  }
  for (i = 1; i <= NR; ++i) print line[i]
}
