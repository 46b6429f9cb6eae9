# Programs that the tests start, beside those in apps/.
understudy_schemas(TARGET tally_schemas FILES actors/tally.capnp)
understudy_test_program(courier SOURCES actors/courier_main.cpp LINK understudy::app courier_schemas)
understudy_test_program(router_echo SOURCES actors/echo_main.cpp LINK understudy::app router_test_schemas)
understudy_test_program(singleton_desk SOURCES actors/desk_main.cpp LINK understudy::app singleton_test_schemas)
understudy_test_program(tally SOURCES actors/tally_main.cpp LINK understudy::app tally_schemas)
understudy_test_program(flows SOURCES orders/flows_main.cpp LINK understudy::app flows_schemas orders_schemas)
understudy_test_program(crashing_kv SOURCES limits/crashing_kv_main.cpp LINK understudy::app understudy::kv_frontend)
understudy_test_program(slow_service SOURCES limits/slow_service_main.cpp LINK understudy::app record_counter_schemas)
understudy_test_program(versioned_bank SOURCES upgrade/versioned_bank_main.cpp
                        LINK understudy::app understudy::record_counter upgrade_schemas)
understudy_schemas(TARGET releases_schemas FILES upgrade/releases.capnp)
understudy_test_program(releases SOURCES upgrade/releases_main.cpp LINK understudy::app releases_schemas crdt_test_schemas)

# system_test(folder COST s PROGRAMS ... [LINK ...]) creates the program system_FOLDER_test.
function(system_test folder)
  understudy_test(system_${folder}_test LABEL cluster FOLDER ${folder} LINK understudy::app understudy::processes ${ARGN})
endfunction()

system_test(actors COST 65 PROGRAMS courier router_echo singleton_desk tally
            LINK understudy::client router_test_schemas singleton_test_schemas tally_schemas)
system_test(commands COST 75 PROGRAMS balance counter guard kv wrong_clock LINK counter_schemas)
system_test(elastic COST 150 PROGRAMS kv wrong_clock)
system_test(limits COST 60 PROGRAMS crashing_kv kv slow_service)
system_test(replication COST 130 PROGRAMS kv wrong_clock)
understudy_test_run(system_leaderless_clients_test LABEL cluster COST 35 SOAK ENVIRONMENT UNDERSTUDY_COORDINATOR=client
                    COMMAND $<TARGET_FILE:system_replication_test> --gtest_filter=Leaderless*:NodeWithoutReplica.*:Pipelines.*)
system_test(security COST 190 PROGRAMS kv)
system_test(storage COST 130 PROGRAMS failing_files kv)
system_test(upgrade COST 110 PROGRAMS kv versioned_bank)
system_test(namespaces LABEL net COST 100 PROCESSORS 2 PROGRAMS balance guard kv SOURCES ../support/network_namespaces.cpp)
target_compile_definitions(system_namespaces_test PRIVATE PROGRAM_DIRECTORY="$<TARGET_FILE_DIR:kv>")

if(CMAKE_BUILD_TYPE MATCHES "Rel" AND NOT UNDERSTUDY_SANITIZE)
  understudy_test_run(hardening_test LABEL unit
                      COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/commands/hardening_test.sh $<TARGET_FILE:kv>)
endif()
understudy_test_run(auction_page LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/auction/page_test.py $<TARGET_FILE:auction>)
understudy_test_run(auction_callers LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/auction/callers_test.py $<TARGET_FILE:auction>)
understudy_test_run(chat_page LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chat/chat_test.py $<TARGET_FILE:chat>)
understudy_test_run(workers_processes LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/workers/workers_test.py $<TARGET_FILE:workers>)
understudy_test_run(orders_processes LABEL cluster
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/orders_test.py $<TARGET_FILE:orders> $<TARGET_FILE:flows>)
understudy_test_run(operator_commands LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/operator_test.py $<TARGET_FILE:flows>)
understudy_test_run(flow_repair LABEL cluster
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/repair_test.py $<TARGET_FILE:orders> $<TARGET_FILE:flows>)
understudy_test_run(order_traces LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/traces_test.py $<TARGET_FILE:orders>)
understudy_test_run(release_checks LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/upgrade/releases_test.py $<TARGET_FILE:releases>)
set(operator ${CMAKE_CURRENT_SOURCE_DIR}/operator)
understudy_test_run(operator_options LABEL cluster COMMAND ${operator}/options_test.py $<TARGET_FILE:orders> $<TARGET_FILE:guard>)
understudy_test_run(operator_overload LABEL unit COMMAND ${operator}/overload_test.py $<TARGET_FILE:orders>)
understudy_test_run(http_threads LABEL cluster COST 20 COMMAND ${operator}/http_threads_test.py $<TARGET_FILE:orders>)
understudy_test_run(operator_rules LABEL cluster COMMAND ${operator}/rules_test.py $<TARGET_FILE:orders>)
understudy_test_run(operator_procedures LABEL cluster COST 300 PROCESSORS 4 SOAK
                    COMMAND ${operator}/procedures_test.py $<TARGET_FILE:orders> 1000)
understudy_test_run(openapi_and_origins LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/orders/openapi_test.py $<TARGET_FILE:orders>)
understudy_test(embedded_test LABEL unit FOLDER embedded COST 70 LINK understudy::app understudy::client flows_schemas)
if(TARGET embedded)
  understudy_test_run(embedded_sample LABEL cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/embedded/sample_test.py $<TARGET_FILE:embedded>)
endif()
file(GLOB app_folders RELATIVE ${PROJECT_SOURCE_DIR}/apps ${PROJECT_SOURCE_DIR}/apps/*)
foreach(folder IN LISTS app_folders)
  if(TARGET ${folder})
    list(APPEND bundled_programs $<TARGET_FILE:${folder}>)
  endif()
endforeach()
understudy_test_run(program_restarts LABEL cluster COST 25 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/programs/restarts_test.py ${bundled_programs})
understudy_test_run(demos LABEL cluster COST 20 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/programs/demo_test.py $<TARGET_FILE:kv> OnLoopback)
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
set_tests_properties(demo_in_namespaces repair_causes repair_resources PROPERTIES SKIP_RETURN_CODE 77)

foreach(folder dashboard determinism docs formats metrics package soak)
  add_subdirectory(${folder})
endforeach()
