understudy_test(log_test LABEL unit
                SOURCES record_format_test.cpp entry_index_test.cpp change_log_contract.cpp change_log_compaction.cpp
                        change_log_contract_test.cpp segmented_log_test.cpp full_disk_test.cpp
                        recovery_test.cpp sync_interval_test.cpp sync_journal_test.cpp live_log_test.cpp threaded_log_test.cpp
                LINK understudy::simulator understudy::live)
understudy_test(log_property_test LABEL sim
                SOURCES log_property_test.cpp
                LINK understudy::simulator)
