understudy_test(tidy_test LABEL unit FOLDER .)
understudy_test_run(format_test LABEL unit COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/format_test.sh ${PROJECT_SOURCE_DIR})
set_tests_properties(format_test PROPERTIES SKIP_RETURN_CODE 77)
