# Builds apps/starter with find_package(understudy) against an installation.
if(TARGET us_app AND TARGET counter)
  understudy_test_run(package_test LABEL unit COST 90 PROCESSORS 2
                      COMMAND ${CMAKE_COMMAND} -DBUILD=${CMAKE_BINARY_DIR} -DSOURCE=${PROJECT_SOURCE_DIR}
                              -DBUILD_TYPE=${CMAKE_BUILD_TYPE}
                              -DCOMPILER=${CMAKE_CXX_COMPILER} "-DSANITIZE=${UNDERSTUDY_SANITIZE}"
                              -P ${CMAKE_CURRENT_SOURCE_DIR}/package_test.cmake)
  set_tests_properties(package_test PROPERTIES FIXTURES_SETUP starter)
endif()
