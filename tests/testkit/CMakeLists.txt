understudy_test(simulated_cluster_test LABEL sim
                SOURCES simulated_cluster_test.cpp sweep_test.cpp cluster_invariants_test.cpp
                        partitions_test.cpp balance_test.cpp priority_test.cpp quiescence_test.cpp
                        common_mistakes_test.cpp foreign_cluster_test.cpp disk_rollback_test.cpp trace_test.cpp
                LINK understudy::testkit understudy::record_counter)
understudy_test(operator_visibility_test LABEL sim SOURCES operator_visibility_test.cpp
                LINK understudy::testkit understudy::record_counter understudy::kv_service)
understudy_benchmark(simulation_memory_bench SOURCES memory_bench.cpp
                     LINK understudy::testkit understudy::record_counter)
understudy_test(overload_test LABEL sim SOURCES overload_test.cpp LINK understudy::testkit understudy::record_counter)
