# cmake -DSCHEMAS=build/schemas -DOUTPUT=dir -P StageHeaders.cmake
#
# Replaces OUTPUT with the contents of the installed directory include/understudy:
#   NAME.hpp, NAME.capnp   the public headers and schemas
#   detail/PATH            every header that a public header includes, directly or indirectly
#
# Includes of the form "PATH" become <understudy/detail/PATH>. A user's include path therefore gains only the directory
# understudy/. SCHEMAS is the directory of the headers that Cap'n Proto has generated.
cmake_minimum_required(VERSION 3.22)
include(${CMAKE_CURRENT_LIST_DIR}/PublicHeaders.cmake)

if(NOT SCHEMAS OR NOT OUTPUT)
  message(FATAL_ERROR "StageHeaders.cmake needs -DSCHEMAS and -DOUTPUT")
endif()

# Copies `source` to OUTPUT/`destination` with rewritten includes, then stages the included headers.
function(stage_header source destination)
  if(EXISTS ${OUTPUT}/${destination})
    return()
  endif()
  file(READ ${source} text)
  understudy_quoted_includes(${source} "" includes)
  if(source MATCHES "\\.capnp\\.h$")
    # Generated headers include each other by relative paths, which remain valid below detail/.
    file(RELATIVE_PATH directory ${SCHEMAS} ${source}/..)
    list(TRANSFORM includes PREPEND ${directory}/)
  else()
    string(REGEX REPLACE "\n#include \"([^\"]+)\"" "\n#include <understudy/detail/\\1>" text "${text}")
  endif()
  file(WRITE ${OUTPUT}/${destination} "${text}")

  foreach(path IN LISTS includes)
    cmake_path(NORMAL_PATH path)
    if(EXISTS ${UNDERSTUDY_ROOT}/${path})
      stage_header(${UNDERSTUDY_ROOT}/${path} detail/${path})
    elseif(EXISTS ${SCHEMAS}/${path})
      stage_header(${SCHEMAS}/${path} detail/${path})
    else()
      message(FATAL_ERROR "${source} includes \"${path}\", which is neither in ${UNDERSTUDY_ROOT} nor in ${SCHEMAS}")
    endif()
  endforeach()
endfunction()

file(REMOVE_RECURSE ${OUTPUT})
understudy_public_files(*.hpp headers)
foreach(header IN LISTS headers)
  get_filename_component(name ${header} NAME)
  stage_header(${header} ${name})
endforeach()
understudy_public_files(*.capnp schemas)
file(COPY ${schemas} DESTINATION ${OUTPUT})
