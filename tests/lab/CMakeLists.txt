understudy_test(lab_test LABEL unit
                SOURCES check_command_test.cpp simulate_command_test.cpp compare_command_test.cpp
                LINK Threads::Threads ENVIRONMENT "UNDERSTUDY_SOURCE_DIR=${PROJECT_SOURCE_DIR}")
target_compile_definitions(lab_test PRIVATE LAB_PROGRAM="$<TARGET_FILE:lab>")
add_dependencies(lab_test lab)
add_test(NAME documented_table COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/documented_table.sh $<TARGET_FILE:lab> ${PROJECT_SOURCE_DIR}/docs/lab.md)
set_tests_properties(documented_table PROPERTIES LABELS sim TIMEOUT 300)

# The script of the HTML report needs a JavaScript engine, which the project does not require.
find_program(NODE_PROGRAM NAMES node nodejs)
if(NODE_PROGRAM)
  add_test(NAME html_report COMMAND ${NODE_PROGRAM} ${CMAKE_CURRENT_SOURCE_DIR}/html_report_test.js
                                    ${PROJECT_SOURCE_DIR}/apps/lab/compare/report)
  set_tests_properties(html_report PROPERTIES LABELS unit TIMEOUT 60)
endif()

understudy_test(lab_compare_real_test LABEL cluster SOURCES compare_real_test.cpp LINK Threads::Threads)
target_compile_definitions(lab_compare_real_test PRIVATE LAB_PROGRAM="$<TARGET_FILE:lab>")
add_dependencies(lab_compare_real_test lab)
