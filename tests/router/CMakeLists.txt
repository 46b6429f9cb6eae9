understudy_schemas(TARGET router_test_schemas FILES echo.capnp)
understudy_test(router_test LABEL unit
                SOURCES balancing_test.cpp health_test.cpp call_test.cpp targets_test.cpp
                LINK understudy::actors router_test_schemas)
understudy_test(router_sim_test LABEL sim
                SOURCES router_sim_test.cpp sweep_test.cpp routed_cluster.cpp
                LINK understudy::actors understudy::testkit router_test_schemas)
understudy_executable(router_echo SOURCES echo_main.cpp LINK understudy::app router_test_schemas)
set_target_properties(router_echo PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
understudy_test(router_cluster_test LABEL cluster
                SOURCES process_test.cpp live_load.cpp ../app/program.cpp
                LINK understudy::app router_test_schemas)
target_compile_definitions(router_cluster_test PRIVATE ECHO_PROGRAM="$<TARGET_FILE:router_echo>")
add_dependencies(router_cluster_test router_echo)
