understudy_test(http_test LABEL unit SOURCES request_parsing_test.cpp connection_test.cpp client_limits_test.cpp
                LINK understudy::live)
