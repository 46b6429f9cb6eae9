understudy_schemas(TARGET upgrade_schemas FILES versions.capnp)
understudy_test(upgrade_test LABEL sim
                SOURCES rolling_restart_test.cpp unknown_fields_test.cpp forced_recovery_test.cpp
                LINK understudy::testkit understudy::record_counter upgrade_schemas)

understudy_executable(versioned_bank SOURCES versioned_bank_main.cpp LINK understudy::app understudy::record_counter upgrade_schemas)
set_target_properties(versioned_bank PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
if(TARGET kv)
  find_library(HIREDIS_LIBRARY hiredis REQUIRED)
  understudy_test(upgrade_cluster_test LABEL cluster SOURCES process_test.cpp
                  LINK understudy::process_cluster ${HIREDIS_LIBRARY} Threads::Threads)
  target_compile_definitions(upgrade_cluster_test PRIVATE VERSIONED_BANK="$<TARGET_FILE:versioned_bank>")
  add_dependencies(upgrade_cluster_test kv versioned_bank)
endif()
