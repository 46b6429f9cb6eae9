find_package(GTest REQUIRED)
understudy_precompile(us_precompiled_for_tests ${common_headers} <gmock/gmock.h> <gtest/gtest.h>)
target_link_libraries(us_precompiled_for_tests PRIVATE GTest::gmock)

# With these options, tests compile in little more than half the time. They run about as fast, because most of the
# work happens in the libraries. A failed assertion names its line anyway, but a sanitizer needs the debug information.
if(CMAKE_BUILD_TYPE STREQUAL RelWithDebInfo)
  set(test_compile_options -Og -g0)
  if(UNDERSTUDY_SANITIZE)
    set(test_compile_options -O0)  # For clang, -Og is the same as -O1.
  endif()
endif()
target_compile_options(us_precompiled_for_tests PRIVATE ${test_compile_options})

# lld links a test program in a fifth of the time.
find_program(LLD_PROGRAM ld.lld)
if(LLD_PROGRAM)
  add_link_options(-fuse-ld=lld)
endif()

# understudy_uses_programs(target programs...)
# Builds each program before `target`, and defines the macro NAME_PROGRAM, such as KV_PROGRAM, as the program's path.
function(understudy_uses_programs target)
  foreach(program IN LISTS ARGN)
    string(TOUPPER ${program} name)
    target_compile_definitions(${target} PRIVATE ${name}_PROGRAM="$<TARGET_FILE:${program}>")
    add_dependencies(${target} ${program})
  endforeach()
endfunction()

# understudy_test(name LABEL unit|sim|cluster|net|package [FOLDER folder] [SOURCES ...] [LINK ...] [PROGRAMS ...] [COST s]
#                 [PROCESSORS n])
# Creates a GoogleTest program, and registers it as one ctest test. The program has every source file of FOLDER except
# the files *_main.cpp, and SOURCES. understudy_test_run() explains COST and PROCESSORS.
function(understudy_test name)
  cmake_parse_arguments(arg "LIBC_ALLOCATOR" "LABEL;FOLDER;COST;PROCESSORS" "SOURCES;LINK;PROGRAMS" ${ARGN})
  set(sources)
  set(allocator)
  if(arg_FOLDER)
    file(GLOB sources CONFIGURE_DEPENDS ${arg_FOLDER}/*.cpp)
    list(FILTER sources EXCLUDE REGEX "_main\\.cpp$")
  endif()
  if(arg_LIBC_ALLOCATOR)
    set(allocator LIBC_ALLOCATOR)
  endif()
  understudy_executable(${name} ${allocator} PRECOMPILED us_precompiled_for_tests
                        SOURCES ${sources} ${arg_SOURCES} LINK ${arg_LINK} OpenSSL::SSL GTest::gmock GTest::gtest_main)
  target_compile_options(${name} PRIVATE ${test_compile_options})
  # The linker keeps the first copy of each inline function. With the test's unoptimized copies, a simulation would take
  # twice as long, so the libraries come first.
  if(UNDERSTUDY_SANITIZE AND "understudy::testkit" IN_LIST arg_LINK)
    foreach(library core runtime simulator crdt actors)
      target_link_options(${name} PRIVATE LINKER:--whole-archive,$<TARGET_FILE:us_${library}>,--no-whole-archive)
    endforeach()
  endif()
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  understudy_uses_programs(${name} ${arg_PROGRAMS})
  understudy_test_run(${name} LABEL ${arg_LABEL} COST ${arg_COST} PROCESSORS ${arg_PROCESSORS} COMMAND ${name})
endfunction()

# understudy_test_run(name LABEL label [COST s] [PROCESSORS n] [SOAK] [ENVIRONMENT variable=value] COMMAND program arguments...)
# Registers a ctest test, such as a script or a further run of a test program.
#   COST        The approximate running time of a long test, which ctest then starts early.
#   PROCESSORS  The number of ctest's parallel jobs that the test occupies. `make test` runs two more jobs than there are
#               cores, so give 2 to a test that keeps several cores busy or that watches short timeouts. Needs COST.
#   SOAK        Skips the test except in `make soak`.
function(understudy_test_run name)
  cmake_parse_arguments(arg "SOAK" "LABEL;COST;PROCESSORS;ENVIRONMENT" "COMMAND" ${ARGN})
  set(environment ASAN_OPTIONS=quarantine_size_mb=16 TSAN_OPTIONS=suppressions=${PROJECT_SOURCE_DIR}/tests/tsan.supp
      UNDERSTUDY_SOURCE_DIR=${PROJECT_SOURCE_DIR} ${arg_ENVIRONMENT})
  list(GET arg_COMMAND 0 program)
  if(TARGET ${program})  # add_test() would not resolve the name behind a script.
    list(TRANSFORM arg_COMMAND REPLACE ".+" "$<TARGET_FILE:${program}>" AT 0)
  endif()
  if(UNDERSTUDY_SANITIZE)
    list(PREPEND arg_COMMAND ${PROJECT_SOURCE_DIR}/tests/support/fail_on_sanitizer_reports.sh)
  endif()
  if(arg_SOAK)
    list(PREPEND arg_COMMAND ${PROJECT_SOURCE_DIR}/tests/support/only_in_soak.sh)
  endif()
  add_test(NAME ${name} COMMAND ${arg_COMMAND})
  set_tests_properties(${name} PROPERTIES LABELS ${arg_LABEL} ENVIRONMENT "${environment}")
  if(arg_SOAK)
    set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77)
  endif()
  if(arg_PROCESSORS)
    set_tests_properties(${name} PROPERTIES PROCESSORS ${arg_PROCESSORS})
    # ctest fills a single free job with a narrower test. A wide test that did not start first would run last, and alone.
    math(EXPR arg_COST "${arg_COST} + 1000")
  endif()
  if(arg_COST)
    set_tests_properties(${name} PROPERTIES COST ${arg_COST})
  endif()
endfunction()

# understudy_test_program(name SOURCES ... LINK ...)
# Creates a program that tests start, in the directory of the tests.
function(understudy_test_program name)
  understudy_executable(${name} ${ARGN})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endfunction()

# understudy_benchmark(name SOURCES ... LINK ...)
# Creates an executable in the directory bench.
function(understudy_benchmark name)
  cmake_parse_arguments(arg "" "" "SOURCES;LINK" ${ARGN})
  understudy_executable(${name} SOURCES ${arg_SOURCES} LINK ${arg_LINK} OpenSSL::SSL)
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endfunction()
