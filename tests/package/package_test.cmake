# Installs the build, then builds a project outside the source tree, as a user would. Runs the
# project's service, test and `lab compare` program.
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
file(COPY ${SOURCE}/tests/package/shop DESTINATION ${BUILD}/package)

run(${CMAKE_COMMAND} --install ${BUILD} --prefix ${prefix})
run(${CMAKE_COMMAND} -DCOMPILER=${COMPILER} -DPREFIX=${prefix} -DWORK=${BUILD}/package/headers
    -P ${SOURCE}/tests/package/check_headers.cmake)
set(flags)
if(SANITIZE)
  set(flags "-fsanitize=${SANITIZE}")
endif()
run(${CMAKE_COMMAND} -S . -B build -G ${GENERATOR} -DCMAKE_BUILD_TYPE=${BUILD_TYPE} -DCMAKE_PREFIX_PATH=${prefix}
    "-DCMAKE_CXX_FLAGS=${flags}")
run(${CMAKE_COMMAND} --build build)
run(build/shop_test)
run(build/shop_lab --config cellar.toml)
if(NOT output MATCHES "leader-follower quorum, active-active +[0-9]")
  message(FATAL_ERROR "no table:\n${output}")
endif()
execute_process(COMMAND ${CMAKE_COMMAND} --build build --target wrong_handlers WORKING_DIRECTORY ${shop}
                RESULT_VARIABLE result OUTPUT_VARIABLE told ERROR_VARIABLE told)
foreach(text "a handler names the types of its parameters" "a handler is not 'mutable'"
        "a handler of one record needs a function before it")
  string(FIND "${told}" "${text}" at)
  if(result EQUAL 0 OR at EQUAL -1)
    message(FATAL_ERROR "the compiler does not say \"${text}\":\n${told}")
  endif()
endforeach()
# Exit code 1 means that no node is running. Exit code 2 would mean an invalid configuration file.
execute_process(COMMAND build/shop status --config shop.toml WORKING_DIRECTORY ${shop} RESULT_VARIABLE result
                OUTPUT_VARIABLE told ERROR_VARIABLE told)
if(NOT result EQUAL 1)
  message(FATAL_ERROR "shop.toml: ${told}")
endif()
run(build/shop --version)
message(STATUS "the shop was built outside of the tree, version ${output}")
