# The pages: their links, the settings and programs that they show, and what they tell their reader to type.
understudy_schemas(TARGET docs_schemas FILES bank.capnp)
understudy_test(docs_programs_test LABEL sim SOURCES pages_test.cpp bank_test.cpp
                LINK understudy::testkit understudy::checkers docs_schemas)

add_test(NAME docs_links_test COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/links_test.sh ${PROJECT_SOURCE_DIR})
add_test(NAME docs_settings_test
         COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/settings_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR})
set_tests_properties(docs_links_test docs_settings_test PROPERTIES LABELS unit)

# A page of commands needs namespaces of its own, which some containers forbid: then its test is skipped.
foreach(page README first-service services partitions active-active active-passive checkers conflicts dns faults
             lab leaderless reads singleton testing)
  set(file docs/${page}.md)
  if(page STREQUAL README)
    set(file README.md)
  endif()
  add_test(NAME docs_${page}_test
           COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/page_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${file})
  set_tests_properties(docs_${page}_test PROPERTIES LABELS cluster TIMEOUT 300 SKIP_RETURN_CODE 77)
endforeach()
