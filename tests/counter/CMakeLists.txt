understudy_test(counter_test LABEL sim SOURCES counter_test.cpp
                LINK understudy::testkit counter_schemas)
