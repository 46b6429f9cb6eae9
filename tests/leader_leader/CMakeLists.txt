understudy_test(leader_leader_test LABEL sim
                SOURCES append_sweep_test.cpp counter_test.cpp disks_test.cpp expiry_merging_test.cpp
                        kv_sweep_test.cpp large_records_test.cpp losses_test.cpp merging_test.cpp
                        known_anomalies_test.cpp sessions_test.cpp sweep_test.cpp
                LINK understudy::testkit understudy::record_counter understudy::kv_service understudy::record_tags
                     crdt_test_schemas)
