# Installs the libraries, headers, schemas and CMake functions, so that a user's project can write:
#   find_package(understudy REQUIRED)
#   understudy_schemas(TARGET my_schemas FILES my.capnp)
#   target_link_libraries(mine PRIVATE understudy::app my_schemas)
include(CMakePackageConfigHelpers)
include(GNUInstallDirs)

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME development)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/understudy)

foreach(library messages runtime crdt json live client rocks simulator checkers actors node app testkit compare)
  if(TARGET us_${library})
    set_target_properties(us_${library} PROPERTIES EXPORT_NAME ${library})
    list(APPEND package_targets us_${library})
  endif()
endforeach()
foreach(schemas us_schemas us_node_schemas us_compare_schemas)
  if(TARGET ${schemas})
    list(APPEND package_targets ${schemas})
  endif()
endforeach()

# Every other library links us_messages, so these options reach every program that uses the package.
target_compile_options(us_messages INTERFACE "$<INSTALL_INTERFACE:${hardening_compile_options}>")
target_link_options(us_messages INTERFACE "$<INSTALL_INTERFACE:${hardening_link_options}>")

add_custom_target(package_libraries DEPENDS ${package_targets})  # Builds every installed library.

install(TARGETS ${package_targets} EXPORT understudyTargets
        ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR})
install(TARGETS lab RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(EXPORT understudyTargets NAMESPACE understudy:: DESTINATION ${package_dir})

# Installs the public headers and the headers that they include. The staging step runs at install time, when the
# generated schema headers exist.
set(staged_headers ${CMAKE_BINARY_DIR}/staged_headers/understudy)
install(CODE "execute_process(COMMAND \"${CMAKE_COMMAND}\" \"-DSCHEMAS=${CMAKE_BINARY_DIR}/schemas\"
                              \"-DOUTPUT=${staged_headers}\" -P \"${CMAKE_CURRENT_LIST_DIR}/StageHeaders.cmake\"
                              COMMAND_ERROR_IS_FATAL ANY)")
install(DIRECTORY ${staged_headers} DESTINATION include)

configure_package_config_file(cmake/understudyConfig.cmake.in
                              ${CMAKE_BINARY_DIR}/understudyConfig.cmake
                              INSTALL_DESTINATION ${package_dir})
# Before 1.0, a minor version may change everything.
write_basic_package_version_file(${CMAKE_BINARY_DIR}/understudyConfigVersion.cmake
                                 COMPATIBILITY SameMinorVersion)
install(FILES ${CMAKE_BINARY_DIR}/understudyConfig.cmake
              ${CMAKE_BINARY_DIR}/understudyConfigVersion.cmake
              cmake/FindCAF.cmake cmake/UnderstudyEmbed.cmake cmake/UnderstudySchemas.cmake
        DESTINATION ${package_dir})
