understudy_benchmark(router_overhead_bench SOURCES overhead_bench.cpp
                     LINK understudy::actors understudy::live router_test_schemas)
understudy_benchmark(router_failover_bench
  SOURCES failover_bench.cpp ${PROJECT_SOURCE_DIR}/tests/system/actors/live_load.cpp
          ${PROJECT_SOURCE_DIR}/tests/support/program.cpp
  LINK understudy::app router_test_schemas)
target_compile_definitions(router_failover_bench PRIVATE ROUTER_ECHO_PROGRAM="$<TARGET_FILE:router_echo>")
add_dependencies(router_failover_bench router_echo)
