understudy_schemas(TARGET runtime_test_schemas FILES ledger.capnp)
understudy_test(runtime_test LABEL unit
                SOURCES record_test.cpp service_test.cpp partition_test.cpp actor_registry_test.cpp node_actor_test.cpp
                        metrics_test.cpp ensure_test.cpp wall_clocks_test.cpp execute_test.cpp ../support/manual_node.cpp
                LINK understudy::runtime runtime_test_schemas)
