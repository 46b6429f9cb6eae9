understudy_test(health_test LABEL unit
                SOURCES phi_accrual_test.cpp heartbeat_monitor_test.cpp check_test.cpp
                LINK understudy::actors)
understudy_test(checker_test LABEL unit SOURCES checker_test.cpp ../support/manual_node.cpp
                LINK understudy::actors)
