understudy_test(kv_test LABEL unit
  SOURCES commands_test.cpp connection_test.cpp glob_test.cpp key_scan_test.cpp numbers_test.cpp routing_test.cpp resp_parser_test.cpp
          resp_writer_test.cpp scripts_test.cpp
  LINK understudy::kv_service)
understudy_test(kv_scans_sim_test LABEL sim SOURCES scans_sim_test.cpp
  LINK understudy::kv_service understudy::testkit)
if(TARGET us_app)
  understudy_test(kv_gateway_test LABEL unit SOURCES fake_replica.cpp gateway_test.cpp
    LINK understudy::kv_service understudy::app)
endif()
# Compares kv with a real redis-server. The tests are skipped if redis-server is not installed.
understudy_test(kv_redis_differential_test LABEL unit
  SOURCES differential_cases.cpp frontend_cases.cpp key_cases.cpp raw_client.cpp redis_differential_test.cpp
          redis_process.cpp transaction_cases.cpp value_cases.cpp
  LINK understudy::kv_service understudy::live)
find_library(HIREDIS_LIBRARY hiredis REQUIRED)
understudy_test(kv_redis_frontend_test LABEL unit
  SOURCES frontend_node.cpp fake_replica.cpp idle_clients.cpp raw_client.cpp redis_frontend_load_test.cpp
          redis_frontend_test.cpp redis_errors_test.cpp redis_pipelines_test.cpp
  LINK understudy::kv_frontend ${HIREDIS_LIBRARY})
understudy_benchmark(kv_commands_bench SOURCES commands_bench.cpp
  LINK understudy::kv_service benchmark::benchmark)
understudy_test(kv_expiry_sim_test LABEL sim SOURCES expiry_sim_test.cpp
  LINK understudy::testkit understudy::kv_service)
