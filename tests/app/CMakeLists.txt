understudy_schemas(TARGET app_test_schemas FILES json_test.capnp)
understudy_test(app_test LABEL unit
                SOURCES json_test.cpp line_splitter_test.cpp admin_api_test.cpp admin_requests_test.cpp cluster_status_test.cpp
                        commands_test.cpp program.cpp verdict_test.cpp dashboard_test.cpp
                LINK understudy::app app_test_schemas runtime_test_schemas)
if(TARGET counter)
  understudy_test(app_cluster_test LABEL cluster SOURCES cluster_test.cpp program.cpp
                  LINK understudy::app)
  target_compile_definitions(app_cluster_test PRIVATE COUNTER_PROGRAM="$<TARGET_FILE:counter>"
                                                      KV_PROGRAM="$<TARGET_FILE:kv>")
  add_dependencies(app_cluster_test counter kv)
  if(CMAKE_BUILD_TYPE MATCHES "Rel" AND NOT UNDERSTUDY_SANITIZE)
    add_test(NAME hardening_test COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/hardening_test.sh $<TARGET_FILE:kv>)
    set_tests_properties(hardening_test PROPERTIES LABELS unit)
  endif()
  understudy_test(app_losses_test LABEL cluster SOURCES losses_test.cpp program.cpp
                  LINK understudy::app counter_schemas)
  target_compile_definitions(app_losses_test PRIVATE COUNTER_PROGRAM="$<TARGET_FILE:counter>")
  add_dependencies(app_losses_test counter)
endif()
