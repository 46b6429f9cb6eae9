understudy_schemas(TARGET singleton_test_schemas FILES tickets.capnp)
understudy_test(singleton_test LABEL unit
                SOURCES execution_table_test.cpp pending_requests_test.cpp
                LINK understudy::actors)
understudy_test(singleton_sim_test LABEL sim
                SOURCES singleton_sim_test.cpp request_sim_test.cpp app_sim_test.cpp sweep_test.cpp ticket_cluster.cpp
                LINK understudy::testkit singleton_test_schemas)
understudy_executable(singleton_desk SOURCES desk_main.cpp LINK understudy::app singleton_test_schemas)
set_target_properties(singleton_desk PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
understudy_test(singleton_cluster_test LABEL cluster
                SOURCES process_test.cpp ../app/program.cpp
                LINK understudy::app)
target_compile_definitions(singleton_cluster_test PRIVATE DESK_PROGRAM="$<TARGET_FILE:singleton_desk>")
add_dependencies(singleton_cluster_test singleton_desk)
