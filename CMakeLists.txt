cmake_minimum_required(VERSION 3.22)
project(understudy VERSION 0.1.0 LANGUAGES C CXX)  # CapnProto's package needs C to check for libatomic.

# -g1 is enough for function names and line numbers in backtraces. Full debug information (preset "debug") doubles the
# build time.
if(CMAKE_CXX_FLAGS_RELWITHDEBINFO STREQUAL "-O2 -g -DNDEBUG")  # CMake's default, so the user has not set any flags.
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1 -DNDEBUG")
endif()

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
list(APPEND CMAKE_MODULE_PATH ${CMAKE_CURRENT_SOURCE_DIR}/cmake)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "" FORCE)
endif()

option(UNDERSTUDY_TESTS "Build the tests" ON)
option(UNDERSTUDY_WERROR "Treat compiler warnings as errors" OFF)
option(UNDERSTUDY_BENCHMARKS "Build the benchmarks" OFF)
option(UNDERSTUDY_FUZZERS "Build the libFuzzer targets (needs clang)" OFF)
option(UNDERSTUDY_MUTANTS "Compile the deliberate bugs of runtime/mutants.hpp for mutation testing" OFF)
set(UNDERSTUDY_SANITIZE "" CACHE STRING "Sanitizers for every target: 'address,undefined' or 'thread'")

include(UnderstudyTarget)   # Compiler options, and the functions that define libraries and programs.
include(UnderstudySchemas)  # understudy_schemas(), which compiles .capnp files into a library.
include(UnderstudyEmbed)    # understudy_embed(), which compiles other files into a program.
set(UNDERSTUDY_SCHEMAS ${PROJECT_SOURCE_DIR}/runtime/include)  # The import path for "/understudy/merge.capnp".

if(UNDERSTUDY_MUTANTS)
  add_compile_definitions(UNDERSTUDY_MUTANTS)
endif()

find_package(Threads REQUIRED)
find_package(CAF 0.17 REQUIRED)
find_package(CapnProto REQUIRED)
find_package(fmt REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(prometheus-cpp REQUIRED)
find_library(LDNS_LIBRARY ldns REQUIRED)
find_package(tomlplusplus REQUIRED)

add_subdirectory(messages)
add_subdirectory(runtime)
add_subdirectory(actors)
add_subdirectory(apps)
include(UnderstudyPackage)  # Installation, and support for find_package(understudy).
include(UnderstudyDebian)   # The Debian packages.
if(UNDERSTUDY_TESTS OR UNDERSTUDY_BENCHMARKS)
  enable_testing()
  add_subdirectory(tests)
endif()
