understudy_schemas(TARGET test_leader_follower_schemas FILES test_schema.capnp)
understudy_test(leader_follower_rules_test LABEL unit
                SOURCES rules_test.cpp transfer_rules_test.cpp execution_test.cpp idempotency_key_test.cpp large_batches_test.cpp commit_rules_test.cpp staleness_bound_test.cpp lease_test.cpp group_clock_test.cpp sync_lag_test.cpp tail_losses_test.cpp partition_files_test.cpp recovery_state_test.cpp balance_rules_test.cpp candidate_test.cpp follower_test.cpp leader_test.cpp role_supervision_test.cpp configuration_test.cpp ../support/manual_node.cpp
                LINK understudy::testkit test_leader_follower_schemas)
understudy_test(leader_follower_sim_test LABEL sim
                SOURCES cluster_sim_test.cpp catch_up_sim_test.cpp snapshot_rate_sim_test.cpp acknowledge_modes_sim_test.cpp leadership_transfer_sim_test.cpp partitions_sim_test.cpp retention_sim_test.cpp reads_sim_test.cpp lease_sim_test.cpp conf_change_sim_test.cpp witness_sim_test.cpp durability_sim_test.cpp disk_rollback_sim_test.cpp stall_sim_test.cpp sweep_test.cpp sim_cluster.cpp conf_change_driver.cpp list_client.cpp list_history.cpp
                        loss_reconciliation.cpp truncation_observer.cpp
                LINK understudy::testkit test_leader_follower_schemas)
understudy_benchmark(simulated_cluster_bench
                     SOURCES cluster_bench.cpp sim_cluster.cpp conf_change_driver.cpp list_client.cpp list_history.cpp loss_reconciliation.cpp truncation_observer.cpp
                     LINK understudy::testkit test_leader_follower_schemas)
understudy_test(leader_follower_rocks_test LABEL unit SOURCES rocks_store_test.cpp
                LINK understudy::actors understudy::live understudy::rocks)
understudy_test(golden_files_test LABEL unit SOURCES golden_files_test.cpp
                LINK understudy::actors understudy::live
                ENVIRONMENT "UNDERSTUDY_SOURCE_DIR=${PROJECT_SOURCE_DIR}")
understudy_benchmark(restart_bench SOURCES restart_bench.cpp LINK understudy::actors understudy::live understudy::rocks)
