# Defines the functions that create and register the tests. Each test has a label, which decides its tier:
#
#   make test          unit      no cluster, or nodes inside the test's process
#                      sim       clusters in virtual time
#                      smoke     each pattern and each sample, with real processes on loopback
#                      package   compiles against an installation
#   make test-system   cluster   real processes under faults and abuse, or with a browser
#                      net       network namespaces, which need root
#                      tools     checks of files by clang-format, the linters, Doxygen, promtool and the compiler
#
# The targets test_programs and system_test_programs build what the tests of a tier run. ThreadSanitizer runs only the
# unit tests, which unit_test_programs builds.
add_custom_target(unit_test_programs)
add_custom_target(test_programs)
add_custom_target(system_test_programs)

# For testing::TempDir(). In /tmp, a file with a fixed name could belong to another user or another build.
set(test_scratch ${CMAKE_BINARY_DIR}/tests/tmp/)
file(MAKE_DIRECTORY ${test_scratch})

find_package(GTest REQUIRED)
understudy_precompile(us_precompiled_for_tests ${common_headers} <gmock/gmock.h> <gtest/gtest.h>)
target_link_libraries(us_precompiled_for_tests PRIVATE GTest::gmock)

# Tests are not optimized, because most of their work happens in the libraries. A failed assertion names its line anyway, but a
# sanitizer needs the debug information.
if(NOT CMAKE_BUILD_TYPE STREQUAL Debug)
  set(test_compile_options -O0 -U_FORTIFY_SOURCE)
  if(NOT UNDERSTUDY_SANITIZE)
    list(APPEND test_compile_options -g0)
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

# understudy_test(name LABEL label FOLDERS ... [UNIT ...] [SOURCES ...] [LINK ...] [PROGRAMS ...] [LIBC_ALLOCATOR] [OPTIMIZED])
# Creates a GoogleTest program from SOURCES and from the files in and below FOLDERS, except for those named *_main.cpp. Registers
# one ctest test for each folder that has a file *_test.cpp. The name of that test is the folder's path below tests/.
# The folders in UNIT have the label unit instead of LABEL. A ThreadSanitizer build leaves out the test files of the other folders.
# OPTIMIZED is for a program that spends much of its time in its own code.
function(understudy_test name)
  cmake_parse_arguments(arg "LIBC_ALLOCATOR;OPTIMIZED" "LABEL" "FOLDERS;UNIT;SOURCES;LINK;PROGRAMS" ${ARGN})
  list(TRANSFORM arg_FOLDERS APPEND /*.cpp)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${arg_FOLDERS})
  list(FILTER sources EXCLUDE REGEX "_main\\.cpp$")
  set(test_files ${sources})
  list(FILTER test_files INCLUDE REGEX "_test\\.cpp$")
  set_property(GLOBAL APPEND PROPERTY UNDERSTUDY_TEST_SOURCES ${test_files})
  foreach(file IN LISTS test_files)
    cmake_path(RELATIVE_PATH file BASE_DIRECTORY ${PROJECT_SOURCE_DIR}/tests OUTPUT_VARIABLE folder)
    cmake_path(GET folder PARENT_PATH folder)
    set(label ${arg_LABEL})
    if(folder IN_LIST arg_UNIT)
      set(label unit)
    elseif(arg_UNIT AND UNDERSTUDY_SANITIZE STREQUAL thread)
      list(REMOVE_ITEM sources ${file})
    endif()
    if(NOT TEST ${folder})
      understudy_test_run(${folder} LABEL ${label} COMMAND $<TARGET_FILE:${name}> --folder=${folder})
    endif()
  endforeach()

  if(arg_LIBC_ALLOCATOR)
    set(allocator LIBC_ALLOCATOR)
  endif()
  understudy_clamp(UNDERSTUDY_GROUP_SIZE "${UNDERSTUDY_GROUP_SIZE} / 2" 5 ${test_files_in_memory})  # Test files are larger.
  if(arg_OPTIMIZED AND NOT UNDERSTUDY_SANITIZE)
    set(precompiles_headers OFF)  # They were compiled without optimization.
    list(TRANSFORM test_compile_options REPLACE -O0 -Og)
  endif()
  understudy_executable(${name} ${allocator} PRECOMPILED us_precompiled_for_tests SOURCES ${sources} ${arg_SOURCES}
                        LINK ${arg_LINK} test_main test_support OpenSSL::SSL)
  target_compile_options(${name} PRIVATE ${test_compile_options})
  # The linker keeps the first copy of each inline function. With the test's unoptimized copies, a simulation would take
  # twice as long, so the libraries come first.
  foreach(library core runtime simulator actors node)
    target_link_options(${name} PRIVATE LINKER:--whole-archive,$<TARGET_FILE:us_${library}>,--no-whole-archive)
  endforeach()
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  understudy_uses_programs(${name} ${arg_PROGRAMS})
endfunction()

# understudy_test_run(name LABEL label [COST s] [PROCESSORS n] [SOAK] [ENVIRONMENT variable=value] [NEEDS targets...]
#                     COMMAND program arguments...)
# Registers a ctest test, such as a script. understudy_test_cost() explains COST and PROCESSORS.
#   SOAK    Lists the test only in `make soak`.
#   NEEDS   The targets that the test runs, beside those that it names in $<TARGET_FILE:...>.
function(understudy_test_run name)
  cmake_parse_arguments(arg "SOAK" "LABEL;COST;PROCESSORS;ENVIRONMENT" "NEEDS;COMMAND" ${ARGN})
  set(environment ASAN_OPTIONS=quarantine_size_mb=16 TSAN_OPTIONS=suppressions=${PROJECT_SOURCE_DIR}/tests/tsan.supp
      TEST_TMPDIR=${test_scratch} UNDERSTUDY_SOURCE_DIR=${PROJECT_SOURCE_DIR} ${arg_ENVIRONMENT})
  if(UNDERSTUDY_SANITIZE)
    list(PREPEND arg_COMMAND ${PROJECT_SOURCE_DIR}/tests/support/fail_on_sanitizer_reports.sh)
  endif()
  if(arg_SOAK)
    set(only_in CONFIGURATIONS soak)
  endif()
  add_test(NAME ${name} COMMAND ${arg_COMMAND} ${only_in})
  set_tests_properties(${name} PROPERTIES LABELS ${arg_LABEL} ENVIRONMENT "${environment}" SKIP_RETURN_CODE 77)
  if(arg_COST)
    understudy_test_cost(${arg_COST} ${name} PROCESSORS ${arg_PROCESSORS})
  endif()

  string(REGEX MATCHALL "TARGET_FILE:[a-z_]+" programs "${arg_COMMAND};${arg_ENVIRONMENT}")
  list(TRANSFORM programs REPLACE ".*:" "")
  list(APPEND programs ${arg_NEEDS})
  if(programs AND NOT arg_SOAK)
    if(arg_LABEL STREQUAL unit)
      add_dependencies(unit_test_programs ${programs})
    endif()
    if(arg_LABEL MATCHES "^(unit|sim|smoke|package)$")
      add_dependencies(test_programs ${programs})
    else()
      add_dependencies(system_test_programs ${programs})
    endif()
  endif()
endfunction()

# understudy_test_cost(seconds tests... [PROCESSORS n])
# Tells ctest the approximate running time of long tests, which it then starts early. PROCESSORS is the number of ctest's
# parallel jobs that a test occupies. The Makefile runs two more jobs than there are cores, so give 2 to a test that keeps several
# cores busy or that watches short timeouts.
function(understudy_test_cost seconds)
  cmake_parse_arguments(arg "" "PROCESSORS" "" ${ARGN})
  if(arg_PROCESSORS)
    set_tests_properties(${arg_UNPARSED_ARGUMENTS} PROPERTIES PROCESSORS ${arg_PROCESSORS})
    # ctest fills a single free job with a narrower test. A wide test that did not start first would run last, and alone.
    math(EXPR seconds "${seconds} + 1000")
  endif()
  set_tests_properties(${arg_UNPARSED_ARGUMENTS} PROPERTIES COST ${seconds})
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
