# understudy_schemas(TARGET name FILES a.capnp b.capnp ... [IMPORTS dir...])
#
# Compiles Cap'n Proto schemas into the library `name`. Include a generated header by the path of its schema relative
# to the project root: "dir/a.capnp.h". IMPORTS adds directories to the search path for absolute imports.

# Debian's CapnProto package records wrong paths for its tools, so this file searches for the tools.
find_program(CAPNP_PROGRAM capnp REQUIRED)
find_program(CAPNPC_CXX_PROGRAM capnpc-c++ REQUIRED)

function(understudy_schemas)
  cmake_parse_arguments(arg "" "TARGET" "FILES;IMPORTS" ${ARGN})
  set(root ${PROJECT_BINARY_DIR}/schemas)
  get_property(own_imports GLOBAL PROPERTY UNDERSTUDY_SCHEMAS)  # The directory of understudy/merge.capnp.
  set(sources)
  foreach(file IN LISTS arg_FILES)
    get_filename_component(path ${file} ABSOLUTE)
    file(RELATIVE_PATH relative ${PROJECT_SOURCE_DIR} ${path})
    set(out ${root}/${relative})
    set(imports)
    foreach(dir IN LISTS arg_IMPORTS own_imports)
      list(APPEND imports -I${dir})
    endforeach()
    add_custom_command(
      OUTPUT ${out}.c++ ${out}.h
      COMMAND ${CMAKE_COMMAND} -E make_directory ${root}
      COMMAND ${CAPNP_PROGRAM} compile -o${CAPNPC_CXX_PROGRAM}:${root}
              --src-prefix=${PROJECT_SOURCE_DIR} -I${PROJECT_SOURCE_DIR} ${imports} ${path}
      DEPENDS ${path}
      COMMENT "Schema ${relative}"
      VERBATIM)
    list(APPEND sources ${out}.c++)
  endforeach()
  add_library(${arg_TARGET} STATIC ${sources})
  set_target_properties(${arg_TARGET} PROPERTIES POSITION_INDEPENDENT_CODE ON)  # For shared objects.
  target_include_directories(${arg_TARGET} SYSTEM PUBLIC $<BUILD_INTERFACE:${root}>)
  target_link_libraries(${arg_TARGET} PUBLIC understudy::capnp)
  if(UNDERSTUDY_SANITIZE)
    target_compile_options(${arg_TARGET} PRIVATE -fsanitize=${UNDERSTUDY_SANITIZE})
  endif()
endfunction()
