understudy_test(vip_packets_test LABEL unit SOURCES neighbour_packets_test.cpp ip_prefix_test.cpp LINK understudy::live)
understudy_test(vip_manager_test LABEL net
                SOURCES vip_manager_test.cpp ../support/network_namespaces.cpp
                LINK understudy::live)
understudy_test(vip_rules_test LABEL unit
                SOURCES rules_test.cpp lease_file_test.cpp ../disk/disk_backends.cpp
                LINK understudy::actors understudy::live understudy::simulator)
understudy_test(vip_sim_test LABEL sim
                SOURCES group_sim_test.cpp role_transition_sim_test.cpp sweep_test.cpp sim_group.cpp
                LINK understudy::actors understudy::testkit)
if(TARGET us_guard_parts)
  understudy_test(guard_config_test LABEL unit SOURCES guard_config_test.cpp LINK understudy::guard_parts)
  understudy_test(guard_commands_test LABEL cluster
                  SOURCES guard_commands_test.cpp ../app/program.cpp LINK understudy::app)
  target_compile_definitions(guard_commands_test PRIVATE GUARD_PROGRAM="$<TARGET_FILE:guard>")
  add_dependencies(guard_commands_test guard)
  understudy_test(guard_net_test LABEL net
                  SOURCES guard_net_test.cpp guard_hosts.cpp probed_hosts.cpp ../support/network_namespaces.cpp)
  target_compile_definitions(guard_net_test PRIVATE GUARD_PROGRAM="$<TARGET_FILE:guard>")
  add_dependencies(guard_net_test guard)
endif()
