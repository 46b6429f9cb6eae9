# understudy_fast_rebuilds(target [headers...])
#
# Makes the rebuild of a program after an edit two to three times as fast. Most of that time goes to parsing the headers
# of the framework, so this function precompiles `headers`, by default <understudy/app.hpp>. It also links with lld, if that
# is installed. With RelWithDebInfo, the debug information then has lines but no variables; use Debug to see those.

include(CheckLinkerFlag)

function(understudy_fast_rebuilds target)
  set(headers ${ARGN})
  if(NOT headers)
    set(headers <understudy/app.hpp>)
  endif()
  target_precompile_headers(${target} PRIVATE ${headers})
  target_compile_options(${target} PRIVATE $<$<CONFIG:RelWithDebInfo>:-g1>)
  check_linker_flag(CXX -fuse-ld=lld UNDERSTUDY_HAS_LLD)
  # lld cannot read the objects of GCC's link-time optimization.
  if(UNDERSTUDY_HAS_LLD AND NOT CMAKE_INTERPROCEDURAL_OPTIMIZATION AND NOT CMAKE_CXX_FLAGS MATCHES "-flto")
    target_link_options(${target} PRIVATE -fuse-ld=lld)
  endif()
endfunction()
