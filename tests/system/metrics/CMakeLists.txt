set(rules ${PROJECT_SOURCE_DIR}/deploy/prometheus)
add_test(NAME alert_rules_check COMMAND promtool check rules --lint-fatal ${rules}/alerts.yml)
add_test(NAME alert_rules_test COMMAND promtool test rules ${rules}/alerts_test.yml)
set_tests_properties(alert_rules_check alert_rules_test PROPERTIES LABELS unit)

understudy_test_run(live_metrics LABEL cluster
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/live_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction> $<TARGET_FILE:guard>
                            $<TARGET_FILE:router_echo> $<TARGET_FILE:singleton_desk> $<TARGET_FILE:balance>)
set_tests_properties(live_metrics PROPERTIES TIMEOUT 600)
