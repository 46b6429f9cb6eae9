# Defines the functions that create every library and program of this project. Warnings, sanitizers and unity builds
# are configured only here.

find_program(CCACHE_PROGRAM ccache)
if(CCACHE_PROGRAM)
  # CCACHE_DEPEND avoids a second preprocessor run on a cache miss, which would add about 10% to the build time.
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros
      CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 ${CCACHE_PROGRAM})
endif()

# Internal headers are included by their path from the root, and public headers as <understudy/NAME.hpp>.
include(PublicHeaders)
set(UNDERSTUDY_INCLUDE_DIRS ${PROJECT_SOURCE_DIR} ${UNDERSTUDY_PUBLIC_DIRS})

# The precompiled headers and the header-only libraries have no target that would bring their directories along.
find_path(NLOHMANN_JSON_INCLUDE_DIR nlohmann/json.hpp REQUIRED)
include_directories(SYSTEM ${NLOHMANN_JSON_INCLUDE_DIR} $<TARGET_PROPERTY:CapnProto::capnp,INTERFACE_INCLUDE_DIRECTORIES>)
if(UNDERSTUDY_NODE)
  find_path(CLI11_INCLUDE_DIR CLI/CLI.hpp REQUIRED)
  include_directories(SYSTEM ${CLI11_INCLUDE_DIR} ${CAF_INCLUDE_DIR})
  if(CAF_VERSION VERSION_GREATER_EQUAL 1)  # CAF 1.x deprecates functions for which CAF 0.17 has no replacement.
    add_compile_options(-Wno-deprecated-declarations)
  endif()
endif()

if(UNDERSTUDY_SANITIZE)
  add_link_options(-fsanitize=${UNDERSTUDY_SANITIZE})
  # The sources test GCC's macros, which clang 14 lacks.
  if(UNDERSTUDY_SANITIZE MATCHES "address|thread")
    string(TOUPPER ${CMAKE_MATCH_0} sanitizer)
    add_compile_definitions($<$<CXX_COMPILER_ID:Clang>:__SANITIZE_${sanitizer}__>)
  endif()
endif()

# GCC reports the unused alternatives of std::variant and std::optional as maybe uninitialized, depending on what it has inlined.
# The warnings that are off for clang are those that GCC does not give. Sanitizers cause false warnings, so warnings are never
# errors in a sanitizer build.
function(understudy_warnings target)
  target_compile_options(${target} PRIVATE -Wall -Wextra -Wpedantic -Wconversion $<$<CXX_COMPILER_ID:GNU>:-Wshadow=local>
                         $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized -Wno-subobject-linkage>
                         $<$<CXX_COMPILER_ID:Clang>:-Wno-sign-conversion -Wno-gnu-statement-expression
                         -Wno-bitwise-instead-of-logical -Wno-for-loop-analysis>)
  # This warning suspects every reference that a function returns if one of its arguments is a temporary.
  if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 13)
    target_compile_options(${target} PRIVATE -Wno-dangling-reference)
  endif()
  if(UNDERSTUDY_WERROR AND NOT UNDERSTUDY_SANITIZE)
    set_property(TARGET ${target} PROPERTY CXX_COMPILER_LAUNCHER
                 ${PROJECT_SOURCE_DIR}/cmake/fail-on-warnings.sh ${CMAKE_CXX_COMPILER_LAUNCHER})
  endif()
endfunction()

# Hardening, which the installed libraries also pass on to the programs that link them. _FORTIFY_SOURCE needs an
# optimized build, and hides errors from the sanitizers.
set(hardening_compile_options -fstack-protector-strong -fstack-clash-protection)
if(NOT UNDERSTUDY_SANITIZE)
  list(APPEND hardening_compile_options
       "$<$<CONFIG:Quick,Release,RelWithDebInfo,MinSizeRel>:SHELL:-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2>")
endif()
# The build id tells the crashes of one build from those of the next (runtime/live/posix/stack_trace.hpp).
set(hardening_link_options "LINKER:-z,relro,-z,now,--build-id")
add_compile_options(${hardening_compile_options})
add_link_options(${hardening_link_options})

# The libraries are position-independent, so that a node or a client can go into a shared object. Programs and tests get the
# same options, because they share precompiled headers with the libraries. Without the second option, the compiler could
# not inline a function that has external linkage. In a program, the linker replaces the lookups of thread_local variables by
# fixed offsets. All symbols are bound at the start (-z now), so a call to a shared library needs no stub in between.
add_compile_options(-fPIC -fno-semantic-interposition -fno-plt)

function(understudy_compile_options target)
  understudy_warnings(${target})
  # GCC spends a tenth of its time on garbage collection unless its heap may grow to 768 MB first.
  target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=786432>)
  if(UNDERSTUDY_SANITIZE)
    target_compile_options(${target} PRIVATE -fsanitize=${UNDERSTUDY_SANITIZE}
                           -fno-omit-frame-pointer -fno-sanitize-recover=all)
    if(UNDERSTUDY_SANITIZE MATCHES undefined AND CMAKE_CXX_COMPILER_ID STREQUAL Clang)
      # Clang 14 cannot compile a coroutine with UBSan's check of function types. Only programs and tests have coroutines.
      get_target_property(type ${target} TYPE)
      if(type STREQUAL EXECUTABLE)
        target_compile_options(${target} PRIVATE -fno-sanitize=function)
      endif()
      target_compile_options(${target} PRIVATE -fsanitize-ignorelist=${CMAKE_CURRENT_FUNCTION_LIST_DIR}/ubsan-ignorelist.txt)
    endif()
  endif()
endfunction()

# Unity builds: sources are compiled in groups, because most of the compile time goes to headers and templates, which a group
# compiles once. A change to one file recompiles its whole group, so the presets, which are for development, use small groups.
# CMake's UNITY_BUILD is not used because it writes absolute paths, which prevent ccache hits in another clone.
include(UnderstudyJobs)
option(UNDERSTUDY_GROUPS "Compile sources in groups (unity build). With OFF, each source has a compile command of its own" ON)
set(UNDERSTUDY_GROUP_SIZE "" CACHE STRING "The most source files that are compiled as one unit (default: what suits the machine)")
if(NOT UNDERSTUDY_GROUP_SIZE)
  set(UNDERSTUDY_GROUP_SIZE ${fastest_group_size})
endif()

# Precompiled headers save a further fifth of GCC's time. They contain only third-party headers, so they are built once.
# understudy_precompile(name headers...) creates the target NAME, and understudy_use_precompiled(target name) uses it.
if(UNDERSTUDY_GROUPS AND (CMAKE_CXX_COMPILER_ID STREQUAL GNU OR UNDERSTUDY_SANITIZE))
  set(precompiles_headers ON)
endif()
set(common_headers <capnp/generated-header-support.h> <capnp/message.h> <capnp/schema.h> <capnp/serialize.h> <algorithm>
    <chrono> <deque> <map> <set> <span> <variant>)
if(UNDERSTUDY_NODE)
  list(PREPEND common_headers <caf/actor_system.hpp> <caf/event_based_actor.hpp>)
endif()

function(understudy_precompile name)
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/empty.cpp CONTENT "")
  add_library(${name} OBJECT EXCLUDE_FROM_ALL ${PROJECT_BINARY_DIR}/empty.cpp)
  understudy_compile_options(${name})
  target_precompile_headers(${name} PRIVATE ${ARGN})
  target_compile_options(${name} PRIVATE "$<$<CXX_COMPILER_ID:Clang>:SHELL:-Xclang -fno-pch-timestamp>")  # For ccache.
  # UNDERSTUDY_WERROR must not cause a new precompiled header, which would invalidate every object in ccache.
  set_property(TARGET ${name} PROPERTY CXX_COMPILER_LAUNCHER ${CMAKE_CXX_COMPILER_LAUNCHER})
endfunction()
understudy_precompile(us_precompiled ${common_headers})

function(understudy_use_precompiled target name)
  if(precompiles_headers)
    target_precompile_headers(${target} REUSE_FROM ${name})
    # With other flags than those of the precompiled header, GCC parses the headers as usual. ccache needs the last flag.
    target_compile_options(${target} PRIVATE -Wno-error=invalid-pch $<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>)
  endif()
endfunction()

# understudy_groups(name size result sources...)
# Sets `result` to generated source files that each include up to `size` of `sources`. If groups are disabled, sets
# `result` to `sources`.
function(understudy_groups name size result)
  list(LENGTH ARGN count)
  if(NOT UNDERSTUDY_GROUPS OR count LESS 2)
    set(${result} ${ARGN} PARENT_SCOPE)
    return()
  endif()
  math(EXPR groups "(${count} + ${size} - 1) / ${size}")
  math(EXPR size "(${count} + ${groups} - 1) / ${groups}")
  set(made)
  set(text)
  set(taken 0)
  foreach(source IN LISTS ARGN)
    get_filename_component(path ${source} ABSOLUTE)
    file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${path})
    string(APPEND text "#include \"${path}\"\n")
    math(EXPR taken "${taken} + 1")
    math(EXPR full "${taken} % ${size}")
    if(full EQUAL 0 OR taken EQUAL count)
      list(LENGTH made number)
      set(group ${CMAKE_CURRENT_BINARY_DIR}/groups/${name}_${number}.cpp)
      file(CONFIGURE OUTPUT ${group} CONTENT "${text}" @ONLY)
      list(APPEND made ${group})
      set(text)
    endif()
  endforeach()
  set(${result} ${made} PARENT_SCOPE)
endfunction()

set(folder_table ${CMAKE_CURRENT_LIST_DIR}/folders.txt)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${folder_table})

# Sets `result` to the source files that folders.txt assigns to `library`.
function(understudy_sources_of library result)
  file(STRINGS ${folder_table} folders REGEX "^[a-z]")
  file(STRINGS ${folder_table} own_folders REGEX "^[a-z].* ${library}$")
  list(TRANSFORM folders REPLACE " .*" "")
  list(TRANSFORM own_folders REPLACE " .*" "")
  set(sources)
  foreach(folder IN LISTS own_folders)
    file(GLOB_RECURSE found RELATIVE ${PROJECT_SOURCE_DIR} CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${folder}/*.cpp)
    foreach(other IN LISTS folders)
      if(other MATCHES "^${folder}/")
        list(FILTER found EXCLUDE REGEX "^${other}/")
      endif()
    endforeach()
    list(APPEND sources ${found})
  endforeach()
  list(FILTER sources EXCLUDE REGEX "/main\\.cpp$")
  list(TRANSFORM sources PREPEND ${PROJECT_SOURCE_DIR}/)
  set(${result} ${sources} PARENT_SCOPE)
endfunction()

# understudy_library(name [APART folder] [LINK ...] [LINK_PRIVATE ...])
# Creates the static library us_NAME from its folders, with the alias understudy::NAME. The sources in `folder` form groups of
# their own, because GCC stops inlining once a large unit has grown by a certain part.
function(understudy_library name)
  cmake_parse_arguments(arg "" "APART" "LINK;LINK_PRIVATE" ${ARGN})
  understudy_sources_of(${name} sources)
  set(apart)
  if(arg_APART)
    set(apart ${sources})
    list(FILTER apart INCLUDE REGEX "/${arg_APART}/")
    list(REMOVE_ITEM sources ${apart})
  endif()
  understudy_groups(${name} ${UNDERSTUDY_GROUP_SIZE} groups ${sources})
  understudy_groups(${name}_apart ${UNDERSTUDY_GROUP_SIZE} apart_groups ${apart})
  add_library(us_${name} STATIC ${groups} ${apart_groups})
  add_library(understudy::${name} ALIAS us_${name})
  target_include_directories(us_${name} PUBLIC "$<BUILD_INTERFACE:${UNDERSTUDY_INCLUDE_DIRS}>"
                             $<INSTALL_INTERFACE:include>)
  target_link_libraries(us_${name} PUBLIC ${arg_LINK} PRIVATE ${arg_LINK_PRIVATE})
  target_compile_features(us_${name} PUBLIC cxx_std_20)
  understudy_compile_options(us_${name})
  # The client's libraries must not see CAF, whose headers alone create references to its symbols.
  if(NOT name MATCHES "^(messages|core|client)$")
    understudy_use_precompiled(us_${name} us_precompiled)
  endif()
endfunction()

# Programs use mimalloc. All actors of a node allocate on one thread that is not the main thread, where glibc's allocator
# takes a third of a busy leader's CPU time. The libraries do not depend on mimalloc, and sanitizers have their own
# allocators.
if(PROJECT_IS_TOP_LEVEL AND UNDERSTUDY_NODE AND NOT UNDERSTUDY_SANITIZE)
  find_package(mimalloc REQUIRED)
endif()

# understudy_executable(name SOURCES ... [LINK ...] [LIBC_ALLOCATOR] [PRECOMPILED target])
# LIBC_ALLOCATOR keeps glibc's allocator. Use the option if a program must not read the clock, which mimalloc does.
# A program of this project that links understudy::app or understudy::embedded also gets all components that are built.
function(understudy_executable name)
  cmake_parse_arguments(arg "LIBC_ALLOCATOR" "PRECOMPILED" "SOURCES;LINK" ${ARGN})
  if(NOT arg_PRECOMPILED)
    set(arg_PRECOMPILED us_precompiled)
  endif()
  if(understudy::app IN_LIST arg_LINK OR understudy::embedded IN_LIST arg_LINK)
    list(APPEND arg_LINK $<TARGET_NAME_IF_EXISTS:us_rocks> $<TARGET_NAME_IF_EXISTS:us_addresses>)
  endif()
  understudy_groups(${name} ${UNDERSTUDY_GROUP_SIZE} groups ${arg_SOURCES})
  add_executable(${name} ${groups})
  target_link_libraries(${name} PRIVATE ${arg_LINK} CAF::core)  # The precompiled headers refer to CAF.
  if(TARGET mimalloc AND NOT arg_LIBC_ALLOCATOR)
    target_link_libraries(${name} PRIVATE -Wl,--push-state,--no-as-needed mimalloc -Wl,--pop-state)
  endif()
  target_include_directories(${name} PRIVATE ${UNDERSTUDY_INCLUDE_DIRS})
  understudy_compile_options(${name})
  understudy_use_precompiled(${name} ${arg_PRECOMPILED})
endfunction()
