understudy_test(http_test LABEL unit SOURCES request_reader_test.cpp LINK understudy::live)
