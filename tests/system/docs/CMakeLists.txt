# Tests of the documentation: links, example configurations, example programs and shell commands.
understudy_schemas(TARGET docs_schemas FILES bank.capnp)
understudy_test(docs_programs_test LABEL sim SOURCES pages_test.cpp bank_test.cpp
                LINK understudy::testkit understudy::checkers docs_schemas)

add_test(NAME docs_links_test COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/links_test.sh ${PROJECT_SOURCE_DIR})
add_test(NAME docs_settings_test
         COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/settings_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR})
add_test(NAME docs_reference_test
         COMMAND ${CMAKE_COMMAND} -DOUTPUT=${CMAKE_CURRENT_BINARY_DIR}/reference
                 -P ${PROJECT_SOURCE_DIR}/cmake/BuildReference.cmake)
set_tests_properties(docs_links_test docs_settings_test docs_reference_test PROPERTIES LABELS unit)

set(page_timeout 300)
if(UNDERSTUDY_SANITIZE)
  set(page_timeout 1800)
endif()

# A page test needs private Linux namespaces. The test is skipped in a container that forbids
# namespaces.
foreach(page README start/first-service start/lab write/actors write/testing patterns/active-active patterns/active-passive patterns/conflicts
             patterns/dns patterns/leader-follower patterns/leaderless patterns/singleton operate/backup operate/deploy
             operate/monitoring operate/scaling operate/security reference/redis)
  set(file docs/${page}.md)
  if(page STREQUAL README)
    set(file README.md)
  endif()
  get_filename_component(name ${page} NAME)
  understudy_test_run(docs_${name}_test LABEL cluster
                      COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/page_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${file})
  set_tests_properties(docs_${name}_test PROPERTIES TIMEOUT ${page_timeout} SKIP_RETURN_CODE 77)
endforeach()
# The page's lease lasts 60 ms, so the load of other tests would cause a failover.
set_tests_properties(docs_active-passive_test PROPERTIES RUN_SERIAL ON)

# package_test installs the package, and builds the starter project against it.
add_test(NAME docs_examples_test
         COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/examples_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR}/package/installed
                 ${CMAKE_BINARY_DIR}/schemas ${CMAKE_CXX_COMPILER})
set_tests_properties(docs_examples_test PROPERTIES LABELS package TIMEOUT 300)
set_tests_properties(docs_first-service_test docs_examples_test PROPERTIES FIXTURES_REQUIRED starter)
