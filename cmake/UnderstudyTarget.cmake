# Every target of this project is made here, so that warnings, sanitizers and
# groups of sources are decided in one place.

find_program(CCACHE_PROGRAM ccache)
if(CCACHE_PROGRAM)
  # CCACHE_DEPEND: a file that the cache lacks is not preprocessed a second time, which would cost a tenth more.
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env CCACHE_DEPEND=1
      CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 ${CCACHE_PROGRAM})
endif()

# Internal headers are included by their path from the root, and public headers as <understudy/NAME.hpp>.
set(UNDERSTUDY_PUBLIC_DIRS ${PROJECT_SOURCE_DIR}/runtime/include ${PROJECT_SOURCE_DIR}/actors/include
                           ${PROJECT_SOURCE_DIR}/apps/lab/include)
set(UNDERSTUDY_INCLUDE_DIRS ${PROJECT_SOURCE_DIR} ${UNDERSTUDY_PUBLIC_DIRS})

if(UNDERSTUDY_SANITIZE)
  add_link_options(-fsanitize=${UNDERSTUDY_SANITIZE})
endif()

function(understudy_compile_options target)
  target_compile_options(${target} PRIVATE -Wall -Wextra -Wpedantic -Wconversion -Werror $<$<CXX_COMPILER_ID:GNU>:-Wshadow=local>
                         $<$<CXX_COMPILER_ID:GNU>:-Wno-error=maybe-uninitialized -Wno-subobject-linkage>)
  if(UNDERSTUDY_SANITIZE)
    target_compile_options(${target} PRIVATE -fsanitize=${UNDERSTUDY_SANITIZE}
                           -fno-omit-frame-pointer -fno-sanitize-recover=all -Wno-error)
  endif()
endfunction()

# Sources are compiled in groups: most of the time a compiler takes for one of these files goes into the headers
# of CAF and Cap'n Proto, which a group reads once. A changed file costs its group, so groups stay small.
# Not CMake's own unity builds: their absolute paths would make the compiler cache useless in another clone.
option(UNDERSTUDY_GROUPS "Compile sources in groups; OFF: a command for each file, as clang-tidy wants" ON)
set(group_size_max 10)

# understudy_groups(name size result sources...): source files that include up to `size` of `sources` each; `sources`
# themselves when groups are off.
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

# understudy_library(messages SOURCES a.cpp LINK x::y): target us_messages, alias understudy::messages
# GROUP 5: a changed file costs less, the first build more.
function(understudy_library name)
  cmake_parse_arguments(arg "" "GROUP" "SOURCES;LINK;LINK_PRIVATE" ${ARGN})
  if(NOT arg_GROUP)
    set(arg_GROUP ${group_size_max})
  endif()
  understudy_groups(${name} ${arg_GROUP} groups ${arg_SOURCES})
  add_library(us_${name} STATIC ${groups})
  add_library(understudy::${name} ALIAS us_${name})
  target_include_directories(us_${name} PUBLIC "$<BUILD_INTERFACE:${UNDERSTUDY_INCLUDE_DIRS}>"
                             $<INSTALL_INTERFACE:include/understudy>)
  target_link_libraries(us_${name} PUBLIC ${arg_LINK} PRIVATE ${arg_LINK_PRIVATE})
  target_compile_features(us_${name} PUBLIC cxx_std_20)
  understudy_compile_options(us_${name})
endfunction()

# Programs allocate with mimalloc: a node's actors all allocate on one thread, which is not the first, and there
# glibc takes a third of a busy leader's time. The libraries do not depend on it; sanitizers bring their own.
# LIBC_ALLOCATOR: not this one, since mimalloc asks for the time now and then.
if(NOT UNDERSTUDY_SANITIZE)
  find_package(mimalloc REQUIRED)
endif()

function(understudy_executable name)
  cmake_parse_arguments(arg "LIBC_ALLOCATOR" "" "SOURCES;LINK" ${ARGN})
  understudy_groups(${name} ${group_size_max} groups ${arg_SOURCES})
  add_executable(${name} ${groups})
  target_link_libraries(${name} PRIVATE ${arg_LINK})
  if(TARGET mimalloc AND NOT arg_LIBC_ALLOCATOR)
    target_link_libraries(${name} PRIVATE -Wl,--push-state,--no-as-needed mimalloc -Wl,--pop-state)
  endif()
  target_include_directories(${name} PRIVATE ${UNDERSTUDY_INCLUDE_DIRS})
  understudy_compile_options(${name})
endfunction()
