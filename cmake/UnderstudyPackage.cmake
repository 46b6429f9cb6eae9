# Installs the libraries, headers, schemas and CMake functions, so that a user's project can write:
#   find_package(understudy REQUIRED)
#   understudy_schemas(TARGET my_schemas FILES my.capnp)
#   target_link_libraries(mine PRIVATE understudy::app my_schemas)
include(CMakePackageConfigHelpers)
include(GNUInstallDirs)

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME development)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/understudy)

# The libraries of the outside client are a set of their own, which a project can load without CAF.
set(client_targets us_capnp us_schemas us_messages us_core us_client)
foreach(library runtime live simulator checkers actors node_schemas node app testkit compare_schemas compare)
  if(TARGET us_${library})
    list(APPEND node_targets us_${library})
  endif()
endforeach()
# Each component is a set of its own too, so that only a project that asks for it needs its third-party library.
foreach(component rocks addresses)
  if(TARGET us_${component})
    list(APPEND component_targets us_${component})
    install(TARGETS us_${component} EXPORT understudy_${component}_targets ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR})
    install(EXPORT understudy_${component}_targets NAMESPACE understudy:: DESTINATION ${package_dir})
  endif()
endforeach()
foreach(target IN LISTS client_targets node_targets component_targets)
  string(REGEX REPLACE "^us_" "" name ${target})
  set_target_properties(${target} PROPERTIES EXPORT_NAME ${name})
endforeach()
if(UNDERSTUDY_NODE)  # understudyConfig.cmake defines understudy::app, which adds the allocator.
  set_target_properties(us_app PROPERTIES EXPORT_NAME embedded)
endif()

# Every other library links us_messages, so these options reach every program that uses the package.
target_compile_options(us_messages INTERFACE "$<INSTALL_INTERFACE:${hardening_compile_options}>")
target_link_options(us_messages INTERFACE "$<INSTALL_INTERFACE:${hardening_link_options}>")

add_custom_target(package_libraries DEPENDS ${client_targets} ${node_targets} ${component_targets})  # All installed libraries.

install(TARGETS ${client_targets} EXPORT understudyClientTargets ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR})
install(EXPORT understudyClientTargets NAMESPACE understudy:: DESTINATION ${package_dir})
if(UNDERSTUDY_NODE)
  install(TARGETS ${node_targets} EXPORT understudyTargets ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR})
  install(EXPORT understudyTargets NAMESPACE understudy:: DESTINATION ${package_dir})
  install(TARGETS lab RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
endif()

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
# Before 1.0, a minor version may change the API.
write_basic_package_version_file(${CMAKE_BINARY_DIR}/understudyConfigVersion.cmake
                                 COMPATIBILITY SameMinorVersion)
install(FILES ${CMAKE_BINARY_DIR}/understudyConfig.cmake
              ${CMAKE_BINARY_DIR}/understudyConfigVersion.cmake
              cmake/FindCAF.cmake cmake/UnderstudyDependencies.cmake cmake/UnderstudyEmbed.cmake cmake/UnderstudyRebuilds.cmake
              cmake/UnderstudySchemas.cmake
        DESTINATION ${package_dir})
