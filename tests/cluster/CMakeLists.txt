# Starts the nodes of a test as processes.
understudy_library(process_cluster SOURCES process_cluster.cpp LINK understudy::live)

find_library(HIREDIS_LIBRARY hiredis REQUIRED)
if(TARGET kv)
  understudy_test(cluster_failover_test LABEL cluster
                  SOURCES failover_test.cpp idempotency_test.cpp large_requests_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  add_dependencies(cluster_failover_test kv)
  understudy_test(cluster_faults_test LABEL cluster
                  SOURCES faults_test.cpp foreign_cluster_test.cpp durability_test.cpp tls_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  add_dependencies(cluster_faults_test kv)
  understudy_test(cluster_state_test LABEL cluster
                  SOURCES state_test.cpp backup_test.cpp limits_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  add_dependencies(cluster_state_test kv)
  understudy_test(cluster_conf_change_test LABEL cluster
                  SOURCES conf_change_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  add_dependencies(cluster_conf_change_test kv)
  understudy_test(cluster_leader_leader_test LABEL cluster
                  SOURCES leader_leader_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  add_dependencies(cluster_leader_leader_test kv)
  understudy_test(cluster_leaderless_test LABEL cluster
                  SOURCES leaderless_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  add_dependencies(cluster_leaderless_test kv)
  # Runs the leaderless tests again with coordinator = "client".
  understudy_same_test(cluster_leaderless_clients_test OF cluster_leaderless_test LABEL cluster ENVIRONMENT UNDERSTUDY_COORDINATOR=client)
  understudy_test(cluster_users_test LABEL cluster
                  SOURCES users_test.cpp client_tls_test.cpp LINK understudy::process_cluster)
  add_dependencies(cluster_users_test kv)
  understudy_test(cluster_partitions_test LABEL cluster
                  SOURCES partitions_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  add_dependencies(cluster_partitions_test kv)
  understudy_test(cluster_clocks_test LABEL cluster
                  SOURCES clocks_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  target_compile_definitions(cluster_clocks_test PRIVATE WRONG_CLOCK="$<TARGET_FILE:wrong_clock>")
  add_dependencies(cluster_clocks_test kv wrong_clock)
  understudy_executable(slow_service SOURCES slow_service.cpp LINK understudy::app record_counter_schemas)
  set_target_properties(slow_service PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  understudy_test(cluster_slow_handler_test LABEL cluster
                  SOURCES slow_handler_test.cpp LINK understudy::process_cluster Threads::Threads)
  target_compile_definitions(cluster_slow_handler_test PRIVATE SLOW_SERVICE="$<TARGET_FILE:slow_service>")
  add_dependencies(cluster_slow_handler_test slow_service)
  understudy_executable(crashing_kv SOURCES crashing_kv.cpp LINK understudy::app understudy::kv_frontend)
  set_target_properties(crashing_kv PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  understudy_test(cluster_actor_crash_test LABEL cluster
                  SOURCES actor_crash_test.cpp LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  target_compile_definitions(cluster_actor_crash_test PRIVATE CRASHING_KV="$<TARGET_FILE:crashing_kv>")
  add_dependencies(cluster_actor_crash_test crashing_kv)
  # This library is never built with sanitizers, because the library is called before the sanitizer
  # runtime is initialized.
  add_library(failing_files MODULE failing_files.cpp)
  understudy_warnings(failing_files)
  target_link_libraries(failing_files PRIVATE ${CMAKE_DL_LIBS})
  set_target_properties(failing_files PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  understudy_test(cluster_disks_test LABEL cluster
                  SOURCES failing_disk_test.cpp damaged_files_test.cpp failing_rocks_test.cpp disk_rollback_test.cpp
                  LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  target_compile_definitions(cluster_disks_test PRIVATE FAILING_FILES="$<TARGET_FILE:failing_files>")
  add_dependencies(cluster_disks_test kv failing_files)
endif()

understudy_schemas(TARGET tally_schemas FILES tally.capnp)
understudy_executable(tally_program SOURCES tally_program.cpp LINK understudy::app tally_schemas)
set_target_properties(tally_program PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
understudy_test(cluster_outside_client_test LABEL cluster SOURCES outside_client_test.cpp
                LINK understudy::client understudy::process_cluster tally_schemas)
target_compile_definitions(cluster_outside_client_test PRIVATE TALLY_PROGRAM="$<TARGET_FILE:tally_program>")
add_dependencies(cluster_outside_client_test tally_program)
