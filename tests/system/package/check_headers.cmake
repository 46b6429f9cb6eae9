# cmake -DCOMPILER=g++ -DBUILD=build -DWORK=dir -P check_headers.cmake
#
# Checks that an installation holds only the public headers and their includes, and that each public header compiles
# without a preceding include.
cmake_minimum_required(VERSION 3.22)
include(${CMAKE_CURRENT_LIST_DIR}/../../../cmake/PublicHeaders.cmake)
set(PREFIX ${WORK}/installed)
file(REMOVE_RECURSE ${WORK})
execute_process(COMMAND ${CMAKE_COMMAND} --install ${BUILD} --prefix ${PREFIX} OUTPUT_QUIET COMMAND_ERROR_IS_FATAL ANY)
set(installed ${PREFIX}/include/understudy)

file(GLOB top_level RELATIVE ${PREFIX}/include ${PREFIX}/include/*)
if(NOT top_level STREQUAL "understudy")
  message(FATAL_ERROR "the installation adds more than understudy/ to the include path: ${top_level}")
endif()

foreach(internal actors/node/frontend.hpp runtime/node/context.hpp runtime/node/node_actor.hpp)
  if(NOT EXISTS ${UNDERSTUDY_ROOT}/${internal})
    message(FATAL_ERROR "${internal} no longer exists; name another internal header in this test")
  elseif(EXISTS ${installed}/detail/${internal} OR EXISTS ${installed}/${internal})
    message(FATAL_ERROR "the internal header ${internal} is installed")
  endif()
endforeach()

# Users compile each installed header, and come to depend on it. Declare a type instead of including its header.
file(GLOB_RECURSE internal_headers RELATIVE ${installed}/detail ${installed}/detail/*)
list(LENGTH internal_headers count)
if(count GREATER 79)
  message(FATAL_ERROR "the public headers include ${count} internal headers, but the limit is 79: ${internal_headers}")
endif()

# One compiler run checks a chain of headers in which each header includes the previous header. A header in a chain sees
# only declarations that the header would have included anyway.
understudy_public_files(*.hpp unchecked)
list(TRANSFORM unchecked REPLACE ".*/" "")
foreach(name IN LISTS unchecked)
  file(STRINGS ${installed}/${name} includes_of_${name} REGEX "^#include <understudy/[a-z_]+\\.hpp>")
  list(TRANSFORM includes_of_${name} REPLACE ".*/(.*)>.*" "\\1")
  list(APPEND included ${includes_of_${name}})
endforeach()
# Starting at the headers that no other header includes gives the longest chains.
set(roots ${unchecked})
list(REMOVE_ITEM roots ${included})
list(PREPEND unchecked ${roots})

while(unchecked)
  list(GET unchecked 0 next)
  set(source ${WORK}/${next}.cpp)
  set(text)
  while(next)
    list(REMOVE_ITEM unchecked ${next})
    string(PREPEND text "#include <understudy/${next}>\n")
    set(candidates ${includes_of_${next}})
    set(next)
    foreach(candidate IN LISTS candidates)
      if(candidate IN_LIST unchecked)
        set(next ${candidate})
      endif()
    endforeach()
  endwhile()
  file(WRITE ${source} "${text}")
  execute_process(COMMAND ${COMPILER} -std=c++20 -fsyntax-only -DTOML_HEADER_ONLY=0 -I${PREFIX}/include ${source}
                  COMMAND_ERROR_IS_FATAL ANY)
endwhile()
