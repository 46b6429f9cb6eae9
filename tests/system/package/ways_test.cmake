# Builds the project outside/ in the way WAY, loads its shared object into Python, and lists the libraries that it links.
#   components   The shared object embeds a node of the installation, with both components.
#   node         The shared object embeds a node of a subproject, without the optional parts.
# In the other ways, the shared object is an outside client.
# FetchContent and add_subdirectory share a build directory, so that the libraries are compiled once.
string(REPLACE FetchContent add_subdirectory folder ${WAY})
set(work ${BUILD}/package/${folder})
file(MAKE_DIRECTORY ${work})

function(run)
  execute_process(COMMAND ${ARGN} WORKING_DIRECTORY ${work} RESULT_VARIABLE result OUTPUT_VARIABLE output ERROR_VARIABLE output)
  if(NOT result EQUAL 0)
    message(FATAL_ERROR "${ARGN}\n${output}")
  endif()
  set(output "${output}" PARENT_SCOPE)
endfunction()

function(expect pattern)
  run(${ARGN})
  if(NOT output MATCHES "${pattern}")
    message(FATAL_ERROR "${ARGN} does not print \"${pattern}\":\n${output}")
  endif()
endfunction()

run(${CMAKE_COMMAND} -S ${SOURCE}/tests/system/package/outside -B . -G Ninja -DWAY=${WAY} -DUNDERSTUDY=${SOURCE}
    -DCMAKE_CXX_COMPILER=${COMPILER} "-DCMAKE_PREFIX_PATH=${BUILD}/package/installed\;${PREFIX_PATH}")
run(${CMAKE_COMMAND} --build . -j 2)

set(visit python3 -B ${SOURCE}/tests/system/package/outside/load.py ./libcounter.so)
set(unwanted "ldns|mimalloc")
if(WAY MATCHES "^(node|components)$")
  file(REMOVE_RECURSE ${work}/data)
  run(python3 -B -c "import sys\nsys.path.append('${SOURCE}/tests/support')\nprint(__import__('cluster').free_port(), end='')")
  set(config "[cluster]\nname = 'site'\n[[node]]\nname = 'a'\naddress = '127.0.0.1:${output}'\ndata = 'data'\n")
  string(APPEND config "[service.site]\nreplication = 'leader-follower'\n")
endif()
if(WAY STREQUAL components)
  expect("^count 1\n$" ${visit} "${config}state = 'rocksdb'")
  # Holding an address needs root, so this only checks that the linker has kept the component.
  expect(" [DR] understudy_addresses_component" nm --dynamic --defined-only libcounter.so)
elseif(WAY STREQUAL node)
  expect("^[^\n]*service.site.state: [^\n]* understudy::rocks[^\n]*\n$" ${visit} "${config}state = 'rocksdb'")
  expect("^count 1\n$" ${visit} "${config}")
  string(APPEND unwanted "|rocksdb|libnl")
else()
  expect("timed out" ${visit} 127.0.0.1:1)
  string(APPEND unwanted "|rocksdb|libnl|caf|prometheus")
  run(ninja -t deps)
  if(output MATCHES "/caf/[a-z_]+\\.hpp")
    message(FATAL_ERROR "the client includes ${CMAKE_MATCH_0}")
  endif()
endif()
run(ldd libcounter.so)
message(STATUS "${output}")
if(output MATCHES "(${unwanted})[^ /)]*\\.so")  # A random load address can also contain "caf".
  message(FATAL_ERROR "the shared object links ${CMAKE_MATCH_0}")
endif()
