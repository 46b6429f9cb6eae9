# Builds the project spellings/ against an installation, with COMPILER and AddressSanitizer. Runs accepted.cpp, and checks that
# the compiler reports each comment "// error: TEXT" of refused.cpp as an error that contains TEXT.
set(work ${BUILD}/package/spellings-${COMPILER})
set(project ${SOURCE}/tests/system/package/spellings)
file(MAKE_DIRECTORY ${work})

function(run)
  execute_process(COMMAND ${ARGN} WORKING_DIRECTORY ${work} RESULT_VARIABLE result OUTPUT_VARIABLE output ERROR_VARIABLE output)
  if(NOT result EQUAL 0)
    message(FATAL_ERROR "${ARGN}\n${output}")
  endif()
endfunction()

run(${CMAKE_COMMAND} --install ${BUILD} --prefix ${work}/installed)
run(${CMAKE_COMMAND} -S ${project} -B . -G Ninja -DCMAKE_CXX_COMPILER=${COMPILER} -DCMAKE_CXX_FLAGS=-fsanitize=address
    "-DCMAKE_PREFIX_PATH=${work}/installed\;${PREFIX_PATH}")
run(${CMAKE_COMMAND} --build . --target accepted)
run(${CMAKE_COMMAND} -E env ASAN_OPTIONS=detect_stack_use_after_return=1 ./accepted)

execute_process(COMMAND ${CMAKE_COMMAND} -E env LC_ALL=C ${CMAKE_COMMAND} --build . --target refused WORKING_DIRECTORY ${work}
                OUTPUT_VARIABLE told ERROR_VARIABLE told)
# A list of CMake would split at these characters.
string(REGEX REPLACE "[][;]" "" told "${told}")
string(REGEX MATCHALL ": error: [^\n]*" errors "${told}")
file(READ ${project}/refused.cpp source)
string(REGEX MATCHALL "\n *// error: [^\n]*" expectations "${source}")
foreach(expectation IN LISTS expectations)
  string(REGEX REPLACE ".*// error: " "" text "${expectation}")
  set(matches ${errors})
  list(FILTER matches INCLUDE REGEX "${text}")
  if(NOT matches)
    message(FATAL_ERROR "the compiler does not say \"${text}\" often enough:\n${told}")
  endif()
  # Each expectation needs an error of its own.
  list(GET matches 0 match)
  list(FIND errors "${match}" position)
  list(REMOVE_AT errors ${position})
endforeach()
