cmake_minimum_required(VERSION 3.22)
project(understudy VERSION 0.2.0 LANGUAGES C CXX)  # CapnProto's package needs C to check for libatomic.

# The default build type, Quick, compiles in four fifths of the time of Release, and its nodes need a few percent more CPU time.
# -g1 is enough for function names and line numbers in backtraces. Full debug information (Debug) doubles the build time.
if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Quick CACHE STRING "Quick (-O1), Release (-O2) or Debug" FORCE)
endif()
if(NOT CMAKE_CXX_FLAGS_QUICK)
  set(CMAKE_CXX_FLAGS_QUICK "-O1 -g1 -DNDEBUG")
endif()
# Replaces only the defaults of CMake, and no flags of the user.
if(PROJECT_IS_TOP_LEVEL AND CMAKE_CXX_FLAGS_RELEASE STREQUAL "-O3 -DNDEBUG")
  set(CMAKE_CXX_FLAGS_RELEASE "-O2 -g1 -DNDEBUG")
endif()
if(CMAKE_CXX_FLAGS_RELWITHDEBINFO STREQUAL "-O2 -g -DNDEBUG")
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1 -DNDEBUG")
endif()

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ${PROJECT_IS_TOP_LEVEL})
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
list(APPEND CMAKE_MODULE_PATH ${CMAKE_CURRENT_SOURCE_DIR}/cmake)

option(UNDERSTUDY_NODE "Build the libraries of a node. With OFF, builds only understudy::client, which needs no CAF" ON)
option(UNDERSTUDY_ROCKSDB "Build the component understudy::rocks, for state = rocksdb (needs RocksDB)" ${PROJECT_IS_TOP_LEVEL})
option(UNDERSTUDY_DNS "Build the DNS server balance (needs ldns)" ${PROJECT_IS_TOP_LEVEL})
option(UNDERSTUDY_VIRTUAL_ADDRESSES "Build the component understudy::addresses (needs libnl)" ${PROJECT_IS_TOP_LEVEL})
option(UNDERSTUDY_CHARTS "Draw the charts of the dashboard (needs Chart.js)" ON)
set(UNDERSTUDY_FIRST_TYPE_ID "" CACHE STRING "With CAF 1.x, the first of Understudy's CAF type ids (default: 4000)")
option(UNDERSTUDY_TESTS "Build the tests" ${PROJECT_IS_TOP_LEVEL})
option(UNDERSTUDY_WERROR "Treat compiler warnings as errors" OFF)
option(UNDERSTUDY_BENCHMARKS "Build the benchmarks" OFF)
option(UNDERSTUDY_FUZZERS "Build the libFuzzer targets (needs clang)" OFF)
set(UNDERSTUDY_SANITIZE "" CACHE STRING "Sanitizers for every target: 'address,undefined' or 'thread'")

if((UNDERSTUDY_TESTS OR UNDERSTUDY_BENCHMARKS) AND NOT (PROJECT_IS_TOP_LEVEL AND UNDERSTUDY_NODE AND UNDERSTUDY_ROCKSDB AND
                                                        UNDERSTUDY_DNS AND UNDERSTUDY_VIRTUAL_ADDRESSES AND UNDERSTUDY_CHARTS))
  message(FATAL_ERROR "The tests need the top-level project with all optional parts; set UNDERSTUDY_TESTS=OFF")
endif()

include(UnderstudyDependencies)
if(UNDERSTUDY_NODE AND UNDERSTUDY_ROCKSDB)
  understudy_find_library(rocksdb rocksdb/db.h rocksdb)
  understudy_require(understudy::rocksdb "librocksdb is missing; install it, or build with UNDERSTUDY_ROCKSDB=OFF")
endif()
if(UNDERSTUDY_NODE AND UNDERSTUDY_VIRTUAL_ADDRESSES)
  understudy_find_libnl()
  understudy_require(PkgConfig::NLROUTE
                     "libnl-route-3 or pkg-config is missing; install both, or build with UNDERSTUDY_VIRTUAL_ADDRESSES=OFF")
endif()
if(UNDERSTUDY_NODE AND UNDERSTUDY_DNS)
  understudy_find_library(ldns ldns/ldns.h ldns)
  understudy_require(understudy::ldns "libldns is missing; install it, or build with UNDERSTUDY_DNS=OFF")
endif()
include(UnderstudyTarget)   # Compiler options, and the functions that define libraries and programs.
include(UnderstudySchemas)  # understudy_schemas(), which compiles .capnp files into a library.
include(UnderstudyRebuilds) # understudy_fast_rebuilds(), for the programs of users.
include(UnderstudyEmbed)    # understudy_embed(), which compiles other files into a program.
set_property(GLOBAL PROPERTY UNDERSTUDY_SCHEMAS ${PROJECT_SOURCE_DIR}/runtime/include)  # For "/understudy/merge.capnp".

add_subdirectory(messages)
add_subdirectory(runtime)
if(UNDERSTUDY_NODE)
  add_subdirectory(actors)
  add_subdirectory(apps)
endif()
if(PROJECT_IS_TOP_LEVEL)
  include(UnderstudyPackage)  # Installation, and support for find_package(understudy).
endif()
if(TARGET guard AND TARGET balance AND PROJECT_IS_TOP_LEVEL)
  include(UnderstudyDebian)   # The Debian packages.
endif()
if(UNDERSTUDY_TESTS OR UNDERSTUDY_BENCHMARKS)
  enable_testing()
  add_subdirectory(tests)
endif()
