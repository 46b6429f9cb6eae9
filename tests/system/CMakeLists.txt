# Programs that the tests start, beside those in apps/.
understudy_schemas(TARGET tally_schemas FILES actors/tally.capnp)
understudy_test_program(courier SOURCES actors/courier_main.cpp LINK understudy::app test_schemas)
understudy_test_program(echo_actor SOURCES actors/echo_main.cpp LINK understudy::app test_schemas)
understudy_test_program(singleton_desk SOURCES actors/desk_main.cpp LINK understudy::app test_schemas)
understudy_test_program(tally SOURCES actors/tally_main.cpp LINK understudy::app tally_schemas)
understudy_test_program(site SOURCES site/site_main.cpp LINK understudy::app tally_schemas)
understudy_test_program(site_access SOURCES site/access_main.cpp LINK understudy::app tally_schemas)
understudy_test_program(flows SOURCES orders/flows_main.cpp LINK understudy::app test_schemas orders_schemas)
understudy_test_program(crashing_kv SOURCES limits/crashing_kv_main.cpp LINK understudy::app understudy::kv_parts)
understudy_test_program(flooded SOURCES limits/flooded_main.cpp LINK understudy::app understudy::kv_parts test_schemas)
understudy_test_program(fragile SOURCES limits/fragile_main.cpp ../support/faulty_code.cpp LINK understudy::app test_schemas)
understudy_test_program(slow_service SOURCES limits/slow_service_main.cpp LINK understudy::app test_schemas)
understudy_test_program(versioned_bank SOURCES upgrade/versioned_bank_main.cpp
                        LINK understudy::app test_support)
understudy_test_program(configured SOURCES operator/configured_main.cpp LINK understudy::app test_support)
understudy_schemas(TARGET releases_schemas FILES upgrade/releases.capnp)
understudy_test_program(releases SOURCES upgrade/releases_main.cpp LINK understudy::app releases_schemas test_schemas)
understudy_schemas(TARGET export_schemas FILES export/export.capnp)
understudy_test_program(order_export SOURCES export/export_main.cpp LINK understudy::app export_schemas pq)

understudy_test(system_test LABEL cluster FOLDERS actors commands elastic limits namespaces replication security storage upgrade
                LINK understudy::client counter_schemas tally_schemas
                PROGRAMS balance counter courier crashing_kv failing_files guard kv echo_actor singleton_desk slow_service tally
                         versioned_bank wrong_clock)
target_compile_definitions(system_test PRIVATE PROGRAM_DIRECTORY="$<TARGET_FILE_DIR:kv>")
set_tests_properties(system/namespaces PROPERTIES LABELS net)
understudy_test_cost(190 system/security)
understudy_test_cost(130 system/elastic system/replication system/storage system/upgrade)
understudy_test_cost(70 system/actors system/commands system/limits)
understudy_test_cost(100 system/namespaces PROCESSORS 2)
understudy_test_run(leaderless_clients_processes LABEL cluster COST 35 SOAK ENVIRONMENT UNDERSTUDY_COORDINATOR=client
                    COMMAND $<TARGET_FILE:system_test> --gtest_filter=Leaderless*:NodeWithoutReplica.*:Pipelines.*)

if(NOT CMAKE_BUILD_TYPE STREQUAL Debug AND NOT UNDERSTUDY_SANITIZE)
  understudy_test_run(hardening_test LABEL unit
                      COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/commands/hardening_test.sh $<TARGET_FILE:kv>)
endif()
if(NOT UNDERSTUDY_SANITIZE)  # A sanitizer multiplies the resident size.
  set(limits ${CMAKE_CURRENT_SOURCE_DIR}/limits)
  understudy_test_run(hostile_before_login LABEL cluster COST 15
                      COMMAND ${limits}/hostile_test.py $<TARGET_FILE:kv> many-parameters many-arguments)
  understudy_test_run(hostile_inputs LABEL cluster COST 200 PROCESSORS 2 SOAK COMMAND ${limits}/hostile_test.py $<TARGET_FILE:kv>)
  understudy_test_run(hostile_lines LABEL cluster COST 100 PROCESSORS 2 SOAK COMMAND ${limits}/hostile_test.py $<TARGET_FILE:chat> --lines)
  understudy_test_run(hostile_floods LABEL cluster COST 100 PROCESSORS 2 COMMAND ${limits}/hostile_test.py $<TARGET_FILE:flooded> --floods)
  understudy_test_run(chat_lines LABEL cluster COST 20 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chat/lines_test.py $<TARGET_FILE:chat> OnLoopback)
  understudy_test_run(small_memory_limit LABEL cluster COST 25
                      COMMAND ${limits}/memory_limit_test.py $<TARGET_FILE:kv> --replication leader-follower --limit-mib 160)
  understudy_test_run(memory_limit LABEL cluster COST 200 PROCESSORS 2 SOAK COMMAND ${limits}/memory_limit_test.py $<TARGET_FILE:kv>)
  understudy_test_run(site_visitors LABEL cluster COST 20 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/site/visitors_test.py $<TARGET_FILE:site>)
  understudy_test_run(access_table LABEL cluster COST 30 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/site/access_test.py $<TARGET_FILE:site_access>)
  understudy_test_run(site_behind_haproxy LABEL net COST 90 PROCESSORS 2
                      COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/site/haproxy_test.py $<TARGET_FILE:site>)
endif()
if(NOT UNDERSTUDY_SANITIZE)  # The report of a sanitizer fails a test.
  understudy_test_run(poison_requests LABEL cluster COST 120 COMMAND ${limits}/poison_test.py $<TARGET_FILE:fragile>)
  understudy_test_run(faulty_code LABEL cluster COST 90 COMMAND ${limits}/faulty_code_test.py $<TARGET_FILE:fragile>)
endif()
understudy_test_run(undo_changes LABEL net COST 30 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/operator/undo_test.py $<TARGET_FILE:kv>
                    $<TARGET_FILE:workers>)
understudy_test_run(auction_page LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/auction/page_test.py $<TARGET_FILE:auction>)
understudy_test_run(auction_ports LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/auction/ports_test.py $<TARGET_FILE:auction>)
understudy_test_run(auction_callers LABEL smoke COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/auction/callers_test.py $<TARGET_FILE:auction>)
understudy_test_run(chat_page LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chat/chat_test.py $<TARGET_FILE:chat>)
understudy_test_run(chat_virtual_address LABEL net COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chat/lines_test.py $<TARGET_FILE:chat> InNamespaces)
understudy_test_run(workers_processes LABEL smoke COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/workers/workers_test.py $<TARGET_FILE:workers>)
understudy_test_run(orders_processes LABEL cluster
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/orders_test.py $<TARGET_FILE:orders> $<TARGET_FILE:flows>)
understudy_test_run(operator_commands LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/operator_test.py $<TARGET_FILE:flows>)
understudy_test_run(flow_repair LABEL cluster
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/repair_test.py $<TARGET_FILE:orders> $<TARGET_FILE:flows>)
understudy_test_run(order_traces LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/traces_test.py $<TARGET_FILE:orders>)
understudy_test_run(postgres_export LABEL cluster COST 30
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/export/export_test.py $<TARGET_FILE:order_export>)
understudy_test_run(release_checks LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/upgrade/releases_test.py $<TARGET_FILE:releases>)
set(operator ${CMAKE_CURRENT_SOURCE_DIR}/operator)
understudy_test_run(bad_values LABEL cluster COMMAND ${operator}/bad_value_test.py $<TARGET_FILE:configured>)
understudy_test_run(planted_secret LABEL cluster COST 45
                    COMMAND ${operator}/secrets_test.py $<TARGET_FILE:chat> $<TARGET_FILE:configured>)
understudy_test_run(stricter_files LABEL cluster COST 15 COMMAND ${operator}/stricter_files_test.py $<TARGET_FILE:kv>)
understudy_test_run(operator_options LABEL cluster COMMAND ${operator}/options_test.py $<TARGET_FILE:orders> $<TARGET_FILE:guard>)
understudy_test_run(operator_incident LABEL net COST 90 COMMAND ${operator}/incident_test.py $<TARGET_FILE:orders> $<TARGET_FILE:guard>
                    $<TARGET_FILE:kv>)
understudy_test_run(operator_overload LABEL unit COMMAND ${operator}/overload_test.py $<TARGET_FILE:orders>)
understudy_test_run(http_threads LABEL cluster COST 20 COMMAND ${operator}/http_threads_test.py $<TARGET_FILE:orders>)
understudy_test_run(operator_rules LABEL cluster COMMAND ${operator}/rules_test.py $<TARGET_FILE:orders>)
understudy_test_run(operator_procedures LABEL cluster COST 300 PROCESSORS 4 SOAK
                    COMMAND ${operator}/procedures_test.py $<TARGET_FILE:orders> 1000)
understudy_test_run(openapi_and_origins LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/openapi_test.py $<TARGET_FILE:orders>)
if(TARGET embedded)
  understudy_test_run(embedded_sample LABEL smoke COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/embedded/sample_test.py $<TARGET_FILE:embedded>)
endif()
file(GLOB app_folders ${PROJECT_SOURCE_DIR}/apps/* ${PROJECT_SOURCE_DIR}/apps/samples/*)
list(TRANSFORM app_folders REPLACE ".*/" "")
foreach(folder IN LISTS app_folders)
  if(TARGET ${folder})
    list(APPEND bundled_programs $<TARGET_FILE:${folder}>)
  endif()
endforeach()
understudy_test_run(program_restarts LABEL smoke COST 25 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/programs/restarts_test.py ${bundled_programs})
understudy_test_run(demos LABEL smoke COST 20 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/programs/demo_test.py $<TARGET_FILE:kv> OnLoopback)
understudy_test_run(demo_in_namespaces LABEL net COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/programs/demo_test.py $<TARGET_FILE:kv> InNamespaces)
understudy_test_run(repair_commands LABEL cluster COST 45
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/repair/commands_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction>)
understudy_test_run(repair_damage LABEL cluster COST 20
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/repair/damage_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction>)
understudy_test_run(repair_creation LABEL cluster COST 15
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/repair/creation_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction>)
understudy_test_run(repair_lost_log LABEL cluster COST 15
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/repair/lost_log_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction>)
understudy_test_run(repair_procedures LABEL cluster COST 15
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/repair/procedures_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction>)
understudy_test_run(repair_resources LABEL net COST 55
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/repair/resources_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction>)
understudy_test_run(repair_causes LABEL net COST 20
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/repair/causes_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction>
                    ENVIRONMENT UNDERSTUDY_FAILING_FILES_LIBRARY=$<TARGET_FILE:failing_files>)

foreach(folder dashboard determinism docs formats metrics package soak)
  add_subdirectory(${folder})
endforeach()
