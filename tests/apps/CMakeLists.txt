understudy_test(auction_test LABEL sim FOLDER auction LINK understudy::testkit auction_schemas)
understudy_test(balance_test LABEL unit FOLDER balance LINK understudy::balance_parts)
understudy_test(cli_test LABEL unit FOLDER cli LINK understudy::app understudy::processes runtime_test_schemas)
understudy_test(counter_test LABEL sim FOLDER counter LINK understudy::testkit counter_schemas)
understudy_test(guard_test LABEL unit FOLDER guard SOURCES ../runtime/live/live_cluster.cpp LINK understudy::guard_parts)
understudy_test(kv_test LABEL sim FOLDER kv LINK understudy::kv_service understudy::testkit)
# The comparison with a real redis-server is skipped if redis-server is not installed.
understudy_test(kv_frontend_test LABEL unit FOLDER kv/frontend LINK understudy::kv_frontend understudy::app ${HIREDIS_LIBRARY}
                COST 20)
understudy_test(lab_test LABEL unit FOLDER lab LINK understudy::checkers PROGRAMS lab COST 25)
understudy_test(compare_test LABEL sim FOLDER lab/compare LINK understudy::compare understudy::record_counter)
understudy_test(orders_test LABEL sim FOLDER orders LINK understudy::testkit orders_schemas)
understudy_test(throttle_test LABEL sim FOLDER throttle LINK understudy::testkit throttle_schemas)
understudy_test(workers_test LABEL sim FOLDER workers LINK understudy::testkit workers_schemas)
understudy_test_run(documented_table LABEL sim COST 45 PROCESSORS 2 SOAK
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lab/documented_table.sh $<TARGET_FILE:lab> ${PROJECT_SOURCE_DIR}/docs/start/lab.md)

# The script of the HTML report needs a JavaScript engine, which the project does not require.
find_program(NODE_PROGRAM NAMES node nodejs)
if(NODE_PROGRAM)
  understudy_test_run(html_report LABEL unit COMMAND ${NODE_PROGRAM} ${CMAKE_CURRENT_SOURCE_DIR}/lab/html_report_test.js
                                                     ${PROJECT_SOURCE_DIR}/actors/testkit/lab/report)
endif()
