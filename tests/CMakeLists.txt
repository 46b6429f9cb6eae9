# cmake/UnderstudyTest.cmake explains the labels, and which of them belong to `make test` and to `make test-system`.
include(UnderstudyTest)

understudy_schemas(TARGET test_schemas FILES
  actors/entity/courier.capnp actors/entity/flows.capnp actors/entity/shop.capnp
  actors/entity/natural.capnp
  actors/application/plain/plain.capnp actors/application/singleton/tickets.capnp actors/admin/tracing/loops.capnp
  actors/failover/active_active/balancer/echo.capnp actors/node/versions.capnp actors/replication/leader_follower/test_schema.capnp
  apps/docs/bank.capnp messages/evolution_new.capnp messages/evolution_old.capnp runtime/core/json/json_test.capnp
  actors/replication/multi_writer/crdt/merges.capnp actors/replication/multi_writer/crdt/vectors/timeline.capnp runtime/service/ledger.capnp
  support/fragile.capnp support/record_counter.capnp support/record_tags.capnp swarm/work.capnp)
set_target_properties(test_schemas PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
add_subdirectory(support)

understudy_test(runtime_test LABEL unit
                FOLDERS messages runtime/config_file runtime/core runtime/node runtime/service runtime/storage runtime/supervision tidy)
target_compile_definitions(runtime_test PRIVATE SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
understudy_test(ports_test LABEL unit FOLDERS runtime/live runtime/ports runtime/simulation LINK understudy::health_checks)
understudy_test(patterns_test LABEL sim FOLDERS actors/client actors/failover actors/health_checker actors/heartbeat actors/replication
                UNIT actors/client actors/failover/active_active/dns actors/failover/active_active/dns/server
                     actors/health_checker actors/heartbeat actors/replication/leader_follower actors/replication/losses
                     actors/replication/multi_writer actors/replication/multi_writer/crdt actors/replication/multi_writer/crdt/vectors
                LINK understudy::dns understudy::hooks understudy::ldns)
target_compile_definitions(patterns_test PRIVATE VECTORS_FOLDER="${PROJECT_SOURCE_DIR}/tests/data/vectors")
if(UNDERSTUDY_SANITIZE STREQUAL thread)  # The build leaves out the rest of this file's folder.
  set(parallel_threads_source actors/entity/parallel_test.cpp)
endif()
understudy_test(node_test LABEL sim FOLDERS actors/admin actors/application actors/cluster actors/entity actors/node actors/testkit
                UNIT actors/admin/http actors/admin/status actors/cluster/settings actors/node/host SOURCES ${parallel_threads_source}
                LINK understudy::client understudy::compare orders_schemas)
target_compile_definitions(node_test PRIVATE DOCS_FOLDER="${PROJECT_SOURCE_DIR}/docs")
understudy_test(apps_test LABEL sim FOLDERS apps UNIT apps/balance apps/cli apps/guard apps/kv/frontend apps/lab
                SOURCES runtime/live/live_cluster.cpp PROGRAMS lab
                LINK understudy::balance_parts understudy::guard_parts auction_schemas chat_schemas counter_schemas orders_schemas
                     serials_schemas throttle_schemas workers_schemas)
understudy_test(swarm_test LABEL sim FOLDERS swarm OPTIMIZED)

set_tests_properties(runtime/simulation PROPERTIES LABELS sim)
set_tests_properties(runtime/live/net/links PROPERTIES LABELS smoke)

understudy_test_cost(80 actors/entity actors/cluster actors/node/host actors/replication/leader_follower/simulated
                     apps/lab swarm)
understudy_test_cost(30 actors/application/singleton actors/cluster/repair actors/replication/leader_leader
                     actors/replication/leaderless apps/kv apps/kv/frontend runtime/storage/log runtime/storage/state)
understudy_test_cost(25 runtime/live/net/links PROCESSORS 2)

understudy_test_run(leaderless_clients LABEL sim COST 15 ENVIRONMENT UNDERSTUDY_COORDINATOR=client
                    COMMAND $<TARGET_FILE:patterns_test> --folder=actors/replication/leaderless)
# The only threads of this test are those of the handlers, so ThreadSanitizer needs no suppressions.
understudy_test_run(parallel_threads LABEL unit COMMAND env TSAN_OPTIONS= $<TARGET_FILE:node_test>
                                                        --gtest_filter=ParallelHandlers.AddUpOnRealThreads*)
understudy_test_run(documented_table LABEL sim COST 45 PROCESSORS 2 SOAK
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/apps/lab/documented_table.sh $<TARGET_FILE:lab> ${PROJECT_SOURCE_DIR}/docs/start/lab.md)
understudy_test_run(mutants LABEL unit COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/mutants/mutants.py check)
understudy_test_run(format LABEL tools COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/tidy/format_test.sh ${PROJECT_SOURCE_DIR})
understudy_test_run(lint_script LABEL tools COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tidy/lint_test.py)

# The script of the HTML report needs a JavaScript engine, which the project does not require.
find_program(NODE_PROGRAM NAMES node nodejs)
if(NODE_PROGRAM)
  understudy_test_run(html_report LABEL unit COMMAND ${NODE_PROGRAM} ${CMAKE_CURRENT_SOURCE_DIR}/apps/lab/html_report_test.js
                                                     ${PROJECT_SOURCE_DIR}/actors/testkit/lab/report)
endif()

add_subdirectory(fuzz)
add_subdirectory(system)
if(UNDERSTUDY_BENCHMARKS)
  add_subdirectory(bench)
endif()

get_property(built_sources GLOBAL PROPERTY UNDERSTUDY_TEST_SOURCES)
file(GLOB_RECURSE forgotten CONFIGURE_DEPENDS *_test.cpp)
list(REMOVE_ITEM forgotten ${built_sources})
if(forgotten)
  message(FATAL_ERROR "No test program has ${forgotten}; add the folder to one in tests/CMakeLists.txt")
endif()
