understudy_test(leaderless_test LABEL sim
                SOURCES placement_test.cpp counter_test.cpp failover_test.cpp sessions_test.cpp unshared_entries_test.cpp sweep_test.cpp
                        copies_test.cpp coordinator_test.cpp leases_test.cpp slow_replicas_test.cpp taken_back_test.cpp load_test.cpp repeated_test.cpp
                LINK understudy::simulation understudy::counter_service understudy::kv_service)
# The same with coordinator = "client".
understudy_same_test(leaderless_clients_test OF leaderless_test LABEL sim ENVIRONMENT UNDERSTUDY_COORDINATOR=client)
