understudy_test(upgrade_test LABEL sim SOURCES rolling_restart_test.cpp
                LINK understudy::testkit understudy::record_counter)
