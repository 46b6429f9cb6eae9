if(TARGET guard)
  understudy_benchmark(failover_bench
                       SOURCES failover_bench.cpp keepalived_hosts.cpp ../../system/namespaces/guard_hosts.cpp ../../system/namespaces/probed_hosts.cpp
                               ../../support/network_namespaces.cpp
                       LINK GTest::gtest)
  target_compile_definitions(failover_bench PRIVATE GUARD_PROGRAM="$<TARGET_FILE:guard>")
  add_dependencies(failover_bench guard)
endif()
