understudy_test(leaderless_test LABEL sim
                SOURCES placement_test.cpp counter_test.cpp failover_test.cpp sessions_test.cpp divergent_tail_test.cpp sweep_test.cpp
                        standby_requests_test.cpp coordinator_test.cpp quorum_leases_test.cpp slow_replicas_test.cpp tail_truncation_test.cpp load_test.cpp retried_requests_test.cpp
                LINK understudy::testkit understudy::counter_service understudy::kv_service)
# The same with coordinator = "client".
understudy_same_test(leaderless_clients_test OF leaderless_test LABEL sim ENVIRONMENT UNDERSTUDY_COORDINATOR=client)
