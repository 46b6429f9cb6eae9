# The browser tests of the dashboard. The unit tests are in tests/actors/admin/status.
function(dashboard_test name script)
  understudy_test_run(dashboard_${name} LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${script} ${ARGN})
  set_tests_properties(dashboard_${name} PROPERTIES TIMEOUT 600)
endfunction()

foreach(pattern leader-follower leader-leader leaderless)
  dashboard_test(${pattern} page_test.py ${pattern} $<TARGET_FILE:kv>)
endforeach()
dashboard_test(actor page_test.py actor $<TARGET_FILE:echo_actor>)
dashboard_test(singleton page_test.py singleton $<TARGET_FILE:singleton_desk>)
dashboard_test(tools tools_test.py $<TARGET_FILE:courier>)
