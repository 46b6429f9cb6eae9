# Compares two change log implementations, the segmented log and a RocksDB log, under the same
# contract.
understudy_test(rocks_log_test LABEL unit
                SOURCES rocks_log.cpp rocks_log_test.cpp ${PROJECT_SOURCE_DIR}/tests/runtime/storage/log/change_log_contract.cpp
                        ${PROJECT_SOURCE_DIR}/tests/runtime/storage/log/change_log_compaction.cpp
                LINK understudy::runtime ${ROCKSDB_LIBRARY})
understudy_benchmark(log_bench SOURCES rocks_log.cpp log_bench.cpp log_load.cpp append_cost.cpp
                     LINK understudy::live ${ROCKSDB_LIBRARY})
