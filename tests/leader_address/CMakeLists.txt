understudy_test(leader_address_sim_test LABEL sim
                SOURCES leader_address_sim_test.cpp vip_cluster.cpp
                LINK understudy::testkit understudy::record_counter)
if(TARGET kv)
  find_library(HIREDIS_LIBRARY hiredis REQUIRED)
  understudy_test(leader_address_net_test LABEL net
                  SOURCES leader_address_net_test.cpp kv_hosts.cpp ../active_passive/probed_hosts.cpp ../support/network_namespaces.cpp
                  LINK ${HIREDIS_LIBRARY} Threads::Threads)
  target_compile_definitions(leader_address_net_test PRIVATE KV_PROGRAM="$<TARGET_FILE:kv>")
  add_dependencies(leader_address_net_test kv)
endif()
