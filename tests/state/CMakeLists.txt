understudy_test(state_test LABEL unit
                SOURCES state_contract.cpp memory_state_test.cpp rocks_state_test.cpp snapshot_test.cpp
                LINK understudy::testkit understudy::rocks understudy::live)
understudy_benchmark(state_memory SOURCES state_memory.cpp LINK understudy::runtime)
