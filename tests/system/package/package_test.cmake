# Installs the build, then builds a copy of apps/samples/starter outside the source tree, as a user would. Runs the
# project's service, tests and `lab compare` program. Checks the compiler's errors for mistakes.cpp, and that the project
# needs no component.
set(prefix ${BUILD}/package/installed)
set(shop ${BUILD}/package/shop)

function(run)
  execute_process(COMMAND ${ARGN} WORKING_DIRECTORY ${shop} RESULT_VARIABLE result OUTPUT_VARIABLE output
                  ERROR_VARIABLE output)
  if(NOT result EQUAL 0)
    message(FATAL_ERROR "${ARGN}\n${output}")
  endif()
  set(output "${output}" PARENT_SCOPE)
endfunction()

file(REMOVE_RECURSE ${prefix} ${shop})
file(COPY ${SOURCE}/apps/samples/starter/ DESTINATION ${shop} PATTERN build EXCLUDE PATTERN data EXCLUDE)

run(${CMAKE_COMMAND} --install ${BUILD} --prefix ${prefix})
set(flags)
if(SANITIZE)
  set(flags "-fsanitize=${SANITIZE}")
endif()
set(make ${CMAKE_COMMAND} -E env CXX=${COMPILER} CXXFLAGS=${flags} UNDERSTUDY_SEEDS=3
         make PREFIX=${prefix} BUILD_TYPE=RelWithDebInfo)
run(${make} shop test lab)
if(NOT output MATCHES "leader-follower quorum, active-active +[0-9]")
  message(FATAL_ERROR "no table:\n${output}")
endif()

execute_process(COMMAND ${CMAKE_COMMAND} -E env LC_ALL=C ${COMPILER} -std=c++20 -fsyntax-only -I${prefix}/include -I.
                        -Ibuild/schemas ${SOURCE}/tests/system/package/mistakes.cpp
                WORKING_DIRECTORY ${shop} OUTPUT_VARIABLE told ERROR_VARIABLE told)
set(expected_errors
    "an entity has no data members"
    "the class lists a message M, but has no public member function"
    "the receiver does not list this message"
    "the class receives nothing"
    "does not list that answer"
    "does not list that M in"
    "a const handler cannot reply later with a responder"
    "an entity receives later results as messages"
    "the second parameter of a handler is Reply::Builder"
    "Reply must be the reply type of the receiver's handler"
    "only an entity receives an answer"
    "list structs of a Cap'n Proto schema"
    "a const handler is a read and cannot call edit"
    "take a Reader and return a new list"
    "the name `allow` belongs to the access check"
    "the access check for one request type M is a public"
    "has no overload for the state"
    "remove `final` from a class with allow"
    "a handler names the types of its parameters"
    "a handler is not 'mutable'"
    "a handler of one record needs a function before it")
foreach(text IN LISTS expected_errors)
  if(NOT told MATCHES " error: [^\n]*${text}")
    message(FATAL_ERROR "the compiler does not say \"${text}\":\n${told}")
  endif()
endforeach()
string(REGEX MATCHALL ": error: " errors "${told}")
list(LENGTH errors error_count)
list(LENGTH expected_errors mistake_count)
if(NOT error_count EQUAL mistake_count)
  message(FATAL_ERROR "${mistake_count} mistakes cause ${error_count} errors:\n${told}")
endif()

# Exit code 1 means that no node is running. Exit code 2 would mean an invalid configuration file.
execute_process(COMMAND build/shop status --config shop.toml WORKING_DIRECTORY ${shop} RESULT_VARIABLE result
                OUTPUT_VARIABLE told ERROR_VARIABLE told)
if(NOT result EQUAL 1)
  message(FATAL_ERROR "shop.toml: ${told}")
endif()

# The starter names no component, so it must neither search for their libraries nor link them.
file(STRINGS ${shop}/build/CMakeCache.txt searches REGEX "^[A-Za-z0-9_]*(rocksdb|NLROUTE)[A-Za-z0-9_]*:")
if(searches)
  message(FATAL_ERROR "the starter has searched for the library of a component: ${searches}")
endif()
run(ldd build/shop)
if(output MATCHES "librocksdb|libnl-")
  message(FATAL_ERROR "the starter links ${CMAKE_MATCH_0}:\n${output}")
endif()

# Expects that a node with `settings` for its service refuses to start, and names `target`.
function(expect_missing_component target settings)
  run(python3 -B -c "import sys\nsys.path.append('${SOURCE}/tests/support')\nfrom cluster import free_port\nprint(free_port(), free_port())")
  string(REGEX MATCH "([0-9]+) ([0-9]+)" ports "${output}")
  file(WRITE ${shop}/component.toml
       "[cluster]\nname = 'shop'\ninsecure = true\n"
       "[service.shop]\nreplication = 'leader-follower'\n${settings}\n"
       "[[node]]\nname = 'a'\naddress = '127.0.0.1:${CMAKE_MATCH_1}'\nadmin = '0.0.0.0:${CMAKE_MATCH_2}'\ndata = 'component'\n")
  execute_process(COMMAND build/shop run --config component.toml --node a WORKING_DIRECTORY ${shop} TIMEOUT 60
                  RESULT_VARIABLE result OUTPUT_VARIABLE told ERROR_VARIABLE told)
  if(result EQUAL 0 OR NOT told MATCHES "link the program with the CMake target ${target},")
    message(FATAL_ERROR "the starter does not ask for ${target}: ${result}\n${told}")
  endif()
endfunction()
expect_missing_component(understudy::rocks "state = 'rocksdb'")
expect_missing_component(understudy::addresses "failover = 'active-passive'\naddresses = ['10.77.0.100/24']\ninterface = 'lo'")

run(build/shop --version)
message(STATUS "the shop was built outside of the tree, version ${output}")
