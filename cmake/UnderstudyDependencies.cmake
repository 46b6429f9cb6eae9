# Finds the libraries that every program links. The build and the installed package both include this file, after setting
# UNDERSTUDY_NODE. Both then use the functions below to find the libraries of the components that they want.

# Defines the imported target understudy::NAME for a library that not every system describes in a CMake package. Defines
# nothing if the library is missing.
function(understudy_find_library name header library)
  find_path(UNDERSTUDY_${name}_INCLUDE_DIR ${header})
  find_library(UNDERSTUDY_${name}_LIBRARY ${library})
  if(UNDERSTUDY_${name}_INCLUDE_DIR AND UNDERSTUDY_${name}_LIBRARY AND NOT TARGET understudy::${name})
    add_library(understudy::${name} UNKNOWN IMPORTED)
    set_target_properties(understudy::${name} PROPERTIES IMPORTED_LOCATION ${UNDERSTUDY_${name}_LIBRARY}
                          INTERFACE_INCLUDE_DIRECTORIES ${UNDERSTUDY_${name}_INCLUDE_DIR})
  endif()
endfunction()

# Defines the imported target PkgConfig::NLROUTE, unless libnl or pkg-config is missing.
function(understudy_find_libnl)
  find_package(PkgConfig QUIET)
  if(PKG_CONFIG_FOUND)
    pkg_check_modules(NLROUTE QUIET IMPORTED_TARGET libnl-route-3.0)
  endif()
endfunction()

# Stops with the message `error` unless `target` exists.
function(understudy_require target error)
  if(NOT TARGET ${target})
    message(FATAL_ERROR "${error}")
  endif()
endfunction()

# CapnProto's package checks for libatomic with the C compiler, which a C++-only project has not enabled. The check can
# be skipped because C++ compilers ship with libatomic.
if(NOT CMAKE_C_COMPILER_LOADED)
  set(FOUND_LIBATOMIC TRUE)
endif()
find_package(Threads REQUIRED)
find_package(CapnProto REQUIRED)
# The refused versions read beyond a list of structs (CVE-2022-46149), and a validated frame has no further bounds checks.
if(CapnProto_VERSION VERSION_LESS 0.9.2 OR (CapnProto_VERSION VERSION_GREATER_EQUAL 0.10 AND CapnProto_VERSION VERSION_LESS 0.10.3))
  message(FATAL_ERROR "Cap'n Proto ${CapnProto_VERSION} is too old; install 0.9.2, or 0.10.3 or later")
elseif(CapnProto_VERSION VERSION_LESS 1 AND CMAKE_CXX_COMPILER_ID MATCHES Clang AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 16)
  message(FATAL_ERROR "clang 16 and later reject the headers of Cap'n Proto ${CapnProto_VERSION}; use GCC, or Cap'n Proto 1")
endif()
find_package(fmt 9 REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(simdjson REQUIRED)
find_package(tomlplusplus REQUIRED)
understudy_find_library(xxhash xxhash.h xxhash)
understudy_require(understudy::xxhash "libxxhash is missing; install it")
if(NOT UNDERSTUDY_NODE)
  return()
endif()

find_package(CAF REQUIRED MODULE)
find_package(prometheus-cpp REQUIRED)

# Debian ships libbacktrace with GCC, in the directory of libgcc, which clang uses too.
execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-libgcc-file-name OUTPUT_VARIABLE understudy_libgcc
                OUTPUT_STRIP_TRAILING_WHITESPACE)
get_filename_component(understudy_gcc_dir "${understudy_libgcc}" DIRECTORY)
find_library(UNDERSTUDY_backtrace_LIBRARY backtrace HINTS ${understudy_gcc_dir})
find_file(UNDERSTUDY_backtrace_HEADER backtrace.h HINTS ${understudy_gcc_dir}/include)
if(NOT UNDERSTUDY_backtrace_LIBRARY OR NOT UNDERSTUDY_backtrace_HEADER)
  message(FATAL_ERROR "libbacktrace is missing; install it (on Debian, it comes with g++)")
elseif(NOT TARGET understudy::backtrace)
  add_library(understudy::backtrace UNKNOWN IMPORTED)
  set_target_properties(understudy::backtrace PROPERTIES IMPORTED_LOCATION ${UNDERSTUDY_backtrace_LIBRARY})
endif()
