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

# A page test needs private Linux namespaces. The test is skipped in a container that forbids
# namespaces.
foreach(page README security first-service services partitions active-active active-passive backup checkers conflicts containers dashboard dns entities faults
             joining lab leaderless proxy reads scaling singleton testing users)
  set(file docs/${page}.md)
  if(page STREQUAL README)
    set(file README.md)
  endif()
  add_test(NAME docs_${page}_test
           COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/page_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${file})
  set_tests_properties(docs_${page}_test PROPERTIES LABELS cluster TIMEOUT 300 SKIP_RETURN_CODE 77)
endforeach()
set_tests_properties(docs_first-service_test PROPERTIES FIXTURES_REQUIRED starter)
