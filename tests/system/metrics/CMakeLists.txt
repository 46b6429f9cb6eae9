set(rules ${PROJECT_SOURCE_DIR}/deploy/prometheus)
understudy_test_run(alert_rules_check LABEL tools COMMAND promtool check rules --lint-fatal ${rules}/alerts.yml)
understudy_test_run(alert_rules_test LABEL tools COMMAND promtool test rules ${rules}/alerts_test.yml)

understudy_test_run(live_metrics LABEL cluster
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/live_test.py $<TARGET_FILE:kv> $<TARGET_FILE:auction> $<TARGET_FILE:guard>
                            $<TARGET_FILE:echo_actor> $<TARGET_FILE:singleton_desk> $<TARGET_FILE:balance>)
set_tests_properties(live_metrics PROPERTIES TIMEOUT 600)
