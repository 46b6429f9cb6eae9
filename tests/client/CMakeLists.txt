understudy_test(client_test LABEL unit SOURCES reply_cache_test.cpp request_scheduler_test.cpp service_client_test.cpp partitioned_client_test.cpp ../support/manual_node.cpp LINK understudy::actors)
