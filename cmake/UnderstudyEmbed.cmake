# understudy_embed(TARGET target FUNCTION [namespace::]name FILES file...)
#
# Compiles text or binary files into the existing `target`, so that the program needs no files at run time. Defines
#   std::string_view name(std::string_view file);
# which returns the bytes of a file, and throws std::out_of_range unless `file` is spelled as in FILES. The sources of
# `target` include the declaration as "dir/name.hpp", where dir is the current directory relative to the project root.
function(understudy_embed)
  cmake_parse_arguments(arg "" "TARGET;FUNCTION" "FILES" ${ARGN})
  if(NOT TARGET "${arg_TARGET}" OR NOT arg_FILES OR NOT arg_FUNCTION MATCHES "^((.+)::)?([A-Za-z0-9_]+)$")
    message(FATAL_ERROR "understudy_embed needs an existing TARGET, a FUNCTION name and at least one file in FILES")
  endif()
  set(name ${CMAKE_MATCH_3})
  set(declaration "std::string_view ${name}(std::string_view file);")
  if(CMAKE_MATCH_2)
    set(declaration "namespace ${CMAKE_MATCH_2} {\n${declaration}\n}")
  endif()

  set(cases)
  foreach(file IN LISTS arg_FILES)
    get_filename_component(path ${file} ABSOLUTE)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
    file(READ ${path} bytes HEX)
    string(REGEX REPLACE "(..)" "'\\\\x\\1'," bytes "${bytes}")
    string(APPEND cases "  if (file == \"${file}\") {\n    static const char bytes[] = {${bytes}0};\n"
                        "    return {bytes, sizeof bytes - 1};\n  }\n")
  endforeach()

  set(root ${PROJECT_BINARY_DIR}/embedded_files)
  file(RELATIVE_PATH stem ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/${name})
  file(GENERATE OUTPUT ${root}/${stem}.hpp CONTENT "#pragma once\n#include <string_view>\n\n${declaration}\n")
  file(GENERATE OUTPUT ${root}/${stem}.cpp CONTENT "#include \"${name}.hpp\"

#include <stdexcept>
#include <string>

std::string_view ${arg_FUNCTION}(std::string_view file) {
${cases}  throw std::out_of_range{\"no embedded file is named \" + std::string{file}};
}
")
  target_sources(${arg_TARGET} PRIVATE ${root}/${stem}.cpp)
  target_include_directories(${arg_TARGET} PRIVATE ${root})
endfunction()
