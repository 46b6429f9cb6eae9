understudy_test(leaderless_test LABEL sim
                SOURCES quorum_rules_test.cpp placement_test.cpp consistency_levels_test.cpp availability_test.cpp
                        at_most_once_test.cpp disks_test.cpp background_work_test.cpp sweep_test.cpp
                        append_sweep_test.cpp
                LINK understudy::testkit understudy::record_counter understudy::kv_service)
# The same tests with coordinator = "client".
understudy_same_test(leaderless_clients_test OF leaderless_test LABEL sim ENVIRONMENT UNDERSTUDY_COORDINATOR=client)
