# Tests of the documentation: links, example configurations, example programs and shell commands.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
understudy_test_run(docs_links_test LABEL unit COMMAND sh ${here}/links_test.sh ${PROJECT_SOURCE_DIR})
understudy_test_run(docs_settings_test LABEL cluster NEEDS balance counter guard kv throttle
                    COMMAND sh ${here}/settings_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR})
understudy_test_run(docs_reference_test LABEL tools
                    COMMAND ${CMAKE_COMMAND} -DOUTPUT=${CMAKE_CURRENT_BINARY_DIR}/reference
                            -P ${PROJECT_SOURCE_DIR}/cmake/BuildReference.cmake)

set(page_timeout 300)
if(UNDERSTUDY_SANITIZE)
  set(page_timeout 1800)
endif()

# page_tests(label pages...) follows the instructions of each page. Such a test needs private Linux namespaces, and is skipped in
# a container that forbids them.
function(page_tests label)
  foreach(page IN LISTS ARGN)
    get_filename_component(name ${page} NAME_WE)
    understudy_test_run(docs_${name}_test LABEL ${label} NEEDS ${page_programs}
                        COMMAND sh ${here}/page_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${page})
    set_tests_properties(docs_${name}_test PROPERTIES TIMEOUT ${page_timeout})
  endforeach()
endfunction()

set(page_programs counter)
page_tests(smoke README.md docs/start/first-service.md)

set(page_programs auction balance counter guard kv lab orders serials singleton_desk tags throttle workers)
set(pages start/lab write/actors write/caf-users write/calling write/flows reference/testing patterns/active-active patterns/conflicts reference/balance
          patterns/leader-follower patterns/leaderless operate/backup reference/deployment operate/monitoring
          operate/scaling operate/security reference/redis)
list(TRANSFORM pages REPLACE ".+" "docs/\\0.md")
page_tests(cluster ${pages})

# package_test installs the package, and builds the starter project against it.
understudy_test_run(docs_examples_test LABEL package NEEDS apps_test export_schemas
                    COMMAND sh ${here}/examples_test.sh ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR}/package/installed
                            ${CMAKE_BINARY_DIR}/schemas ${CMAKE_CXX_COMPILER})
set_tests_properties(docs_first-service_test docs_examples_test PROPERTIES FIXTURES_REQUIRED starter)
