# Derives the extent of the public API from the headers themselves. The build, the installation and the Doxygen
# reference all use these functions, so no list of headers is kept by hand. Also works in script mode (cmake -P).

get_filename_component(UNDERSTUDY_ROOT ${CMAKE_CURRENT_LIST_DIR} DIRECTORY)

# Each of these directories holds public headers as understudy/NAME.hpp.
set(UNDERSTUDY_PUBLIC_DIRS ${UNDERSTUDY_ROOT}/runtime/include ${UNDERSTUDY_ROOT}/actors/include)

# Sets `result` to the absolute paths of the public files that match `pattern`, such as *.hpp.
function(understudy_public_files pattern result)
  list(TRANSFORM UNDERSTUDY_PUBLIC_DIRS APPEND /understudy/${pattern} OUTPUT_VARIABLE patterns)
  file(GLOB files ${patterns})
  set(${result} ${files} PARENT_SCOPE)
endfunction()

# Sets `result` to the paths that `header` includes in quotes. Only lines whose remainder matches the regular
# expression `suffix` count. An empty suffix matches every line.
function(understudy_quoted_includes header suffix result)
  file(STRINGS ${header} lines REGEX "^#include \"[^\"]+\".*${suffix}")
  list(TRANSFORM lines REPLACE "^#include \"([^\"]+)\".*" "\\1")
  set(${result} ${lines} PARENT_SCOPE)
endfunction()

# Sets `result` to the module headers that a public header exports, as paths relative to the project root.
function(understudy_exported_headers header result)
  understudy_quoted_includes(${header} "// IWYU pragma: export" exported)
  set(${result} ${exported} PARENT_SCOPE)
endfunction()
