understudy_schemas(TARGET courier_schemas FILES courier.capnp shop.capnp)
understudy_test(entity_test LABEL sim SOURCES messages_sim_test.cpp actors_sim_test.cpp outbox_test.cpp guide_test.cpp
                backup_sim_test.cpp memory_limit_test.cpp handler_api_test.cpp request_limits_test.cpp slow_work_sim_test.cpp
                LINK understudy::testkit understudy::record_counter courier_schemas)

understudy_executable(courier SOURCES courier_main.cpp LINK understudy::app courier_schemas)
set_target_properties(courier PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
understudy_test(entity_cluster_test LABEL cluster SOURCES process_test.cpp LINK understudy::process_cluster)
target_compile_definitions(entity_cluster_test PRIVATE COURIER_PROGRAM="$<TARGET_FILE:courier>")
add_dependencies(entity_cluster_test courier)
