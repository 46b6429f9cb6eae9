find_package(GTest REQUIRED)
understudy_precompile(us_precompiled_for_tests ${common_headers} <gmock/gmock.h> <gtest/gtest.h>)
target_link_libraries(us_precompiled_for_tests PRIVATE GTest::gmock)

# understudy_test(name LABEL unit|sim|cluster|net SOURCES ... LINK ... [TIMEOUT s])
# Creates a GoogleTest executable and registers the executable as one ctest test with the given label.
function(understudy_test name)
  cmake_parse_arguments(arg "LIBC_ALLOCATOR" "LABEL;TIMEOUT" "SOURCES;LINK;ENVIRONMENT" ${ARGN})
  if(NOT arg_TIMEOUT)
    set(arg_TIMEOUT 600)  # Only catches hangs. No test depends on the speed of the machine.
  endif()
  if(UNDERSTUDY_SANITIZE)
    math(EXPR arg_TIMEOUT "4 * ${arg_TIMEOUT}")
  endif()
  set(allocator)
  if(arg_LIBC_ALLOCATOR)
    set(allocator LIBC_ALLOCATOR)
  endif()
  understudy_executable(${name} ${allocator} PRECOMPILED us_precompiled_for_tests
                        SOURCES ${arg_SOURCES} LINK ${arg_LINK} OpenSSL::SSL GTest::gmock GTest::gtest_main)
  # With -O1, tests compile 20% faster and run equally fast, because most of the work happens in the libraries.
  if(CMAKE_BUILD_TYPE STREQUAL RelWithDebInfo)
    target_compile_options(${name} PRIVATE -O1)
  endif()
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  add_test(NAME ${name} COMMAND ${name})
  set_tests_properties(${name} PROPERTIES LABELS ${arg_LABEL} TIMEOUT ${arg_TIMEOUT}
                       ENVIRONMENT
    "ASAN_OPTIONS=quarantine_size_mb=16;TSAN_OPTIONS=suppressions=${PROJECT_SOURCE_DIR}/tests/tsan.supp;${arg_ENVIRONMENT}")
endfunction()

# understudy_same_test(name OF test LABEL ... ENVIRONMENT variable=value)
# Registers another run of an existing test executable, with an additional environment variable.
function(understudy_same_test name)
  cmake_parse_arguments(arg "" "OF;LABEL;ENVIRONMENT" "" ${ARGN})
  add_test(NAME ${name} COMMAND ${arg_OF})
  get_test_property(${arg_OF} TIMEOUT timeout)
  get_test_property(${arg_OF} ENVIRONMENT environment)
  set_tests_properties(${name} PROPERTIES LABELS ${arg_LABEL} TIMEOUT ${timeout}
                       ENVIRONMENT "${environment};${arg_ENVIRONMENT}")
endfunction()

# understudy_benchmark(name SOURCES ... LINK ...)
# Creates a benchmark executable if UNDERSTUDY_BENCHMARKS is set, as `make bench` does.
if(UNDERSTUDY_BENCHMARKS)
  find_package(benchmark REQUIRED)
endif()
function(understudy_benchmark name)
  if(NOT UNDERSTUDY_BENCHMARKS)
    return()
  endif()
  cmake_parse_arguments(arg "" "" "SOURCES;LINK" ${ARGN})
  understudy_executable(${name} SOURCES ${arg_SOURCES} LINK ${arg_LINK} OpenSSL::SSL)
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endfunction()
