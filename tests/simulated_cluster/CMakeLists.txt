understudy_test(simulated_cluster_test LABEL sim
                SOURCES simulated_cluster_test.cpp sweep_test.cpp cluster_checks_test.cpp
                        partitions_test.cpp balance_test.cpp priority_test.cpp quiescence_test.cpp
                        beginner_test.cpp foreign_cluster_test.cpp older_disks_test.cpp trace_test.cpp
                LINK understudy::simulation understudy::counter_service)
understudy_test(told_test LABEL sim SOURCES told_test.cpp
                LINK understudy::simulation understudy::counter_service understudy::kv_service)
understudy_benchmark(simulation_memory_bench SOURCES memory_bench.cpp
                     LINK understudy::simulation understudy::counter_service)
