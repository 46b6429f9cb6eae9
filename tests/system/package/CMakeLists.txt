understudy_test_run(old_releases LABEL package
                    COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/old_releases_test.sh ${PROJECT_SOURCE_DIR})
understudy_test_run(locked_apt LABEL package
                    COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/locked_apt_test.sh ${PROJECT_SOURCE_DIR})
understudy_test_run(portability LABEL package
                    COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/portability_test.sh ${PROJECT_SOURCE_DIR})

# Builds apps/samples/starter with find_package(understudy) against an installation.
if(TARGET us_app AND TARGET counter)
  understudy_test_run(package_test LABEL package COST 90 PROCESSORS 2 NEEDS lab package_libraries
                      COMMAND ${CMAKE_COMMAND} -DBUILD=${CMAKE_BINARY_DIR} -DSOURCE=${PROJECT_SOURCE_DIR}
                              -DCOMPILER=${CMAKE_CXX_COMPILER} "-DSANITIZE=${UNDERSTUDY_SANITIZE}"
                              -P ${CMAKE_CURRENT_SOURCE_DIR}/package_test.cmake)
  set_tests_properties(package_test PROPERTIES FIXTURES_SETUP starter)
  understudy_test_run(installed_headers LABEL tools COST 50 NEEDS lab package_libraries
                      COMMAND ${CMAKE_COMMAND} -DCOMPILER=${CMAKE_CXX_COMPILER} -DBUILD=${CMAKE_BINARY_DIR}
                              -DWORK=${CMAKE_BINARY_DIR}/package/headers -P ${CMAKE_CURRENT_SOURCE_DIR}/check_headers.cmake)
  set_tests_properties(package_test installed_headers PROPERTIES RESOURCE_LOCK staged_headers)
  understudy_test_run(starter_restarts LABEL package
                      COMMAND ${PROJECT_SOURCE_DIR}/tests/system/programs/restarts_test.py ${CMAKE_BINARY_DIR}/package/shop/build/shop)
  set_tests_properties(starter_restarts PROPERTIES FIXTURES_REQUIRED starter)
endif()

if(DEFINED CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME AND NOT UNDERSTUDY_SANITIZE)
  understudy_test_run(debian_dependencies LABEL tools NEEDS lab package_libraries
                      COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/debian_test.py ${CMAKE_BINARY_DIR} ${PROJECT_SOURCE_DIR})
  set_tests_properties(debian_dependencies PROPERTIES RESOURCE_LOCK staged_headers)
endif()

# Builds spellings/ with AddressSanitizer and with both compilers, whose coroutines differ.
if(TARGET us_app AND NOT UNDERSTUDY_SANITIZE)
  foreach(compiler g++ clang++)
    understudy_test_run(spellings_${compiler} LABEL tools COST 60 NEEDS lab package_libraries
                        COMMAND ${CMAKE_COMMAND} -DCOMPILER=${compiler} -DBUILD=${CMAKE_BINARY_DIR} -DSOURCE=${PROJECT_SOURCE_DIR}
                                "-DPREFIX_PATH=${CMAKE_PREFIX_PATH}" -P ${CMAKE_CURRENT_SOURCE_DIR}/spellings_test.cmake)
    set_tests_properties(spellings_${compiler} PROPERTIES RESOURCE_LOCK staged_headers)
  endforeach()
endif()

# Builds a project in each of the ways to add the library.
if(NOT UNDERSTUDY_SANITIZE)
  foreach(way FetchContent add_subdirectory node)  # These ways compile the libraries a second time.
    set(${way}_options SOAK)
  endforeach()
  foreach(way find_package components FetchContent add_subdirectory node)
    understudy_test_run(package_${way}_test LABEL package COST 60 ${${way}_options}
                        COMMAND ${CMAKE_COMMAND} -DWAY=${way} -DBUILD=${CMAKE_BINARY_DIR} -DSOURCE=${PROJECT_SOURCE_DIR}
                                -DCOMPILER=${CMAKE_CXX_COMPILER} "-DPREFIX_PATH=${CMAKE_PREFIX_PATH}"
                                -P ${CMAKE_CURRENT_SOURCE_DIR}/ways_test.cmake)
  endforeach()
  set_tests_properties(package_find_package_test package_components_test PROPERTIES FIXTURES_REQUIRED starter)
  set_tests_properties(package_FetchContent_test package_add_subdirectory_test PROPERTIES RESOURCE_LOCK subproject)
endif()
