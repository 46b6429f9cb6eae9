understudy_test(multi_writer_test LABEL unit
                SOURCES conflict_resolution_test.cpp executed_requests_test.cpp log_directory_test.cpp
                        store_test.cpp
                LINK understudy::actors understudy::simulator)
