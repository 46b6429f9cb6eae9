set(cluster_sources cluster_hashes.cpp ../leader_follower/sim_cluster.cpp
    ../leader_follower/list_client.cpp ../leader_follower/list_history.cpp ../leader_follower/loss_reconciliation.cpp ../leader_follower/truncation_observer.cpp ../leader_follower/conf_change_driver.cpp)
understudy_test(determinism_test LIBC_ALLOCATOR LABEL sim TIMEOUT 900
                SOURCES determinism_test.cpp syscall_counter.cpp ${cluster_sources}
                LINK understudy::testkit test_leader_follower_schemas)
understudy_executable(cluster_hashes SOURCES print_hashes.cpp ${cluster_sources}
                      LINK understudy::testkit test_leader_follower_schemas)
set_target_properties(cluster_hashes PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# Builds the same simulation without optimisation, so that a test can compare the trace hashes of
# both builds. A golden file of hashes would go stale with every change of behaviour. The sources
# that a simulation executes are recompiled at -O0, and the linker prefers these definitions to
# those in the libraries.
if(NOT UNDERSTUDY_SANITIZE AND NOT UNDERSTUDY_MUTANTS)
  set(executed)
  foreach(folder actors/client actors/leader_follower actors/replica messages actors/health runtime/storage/log runtime/loss_journal runtime/node
                 runtime/cluster runtime/service runtime/simulation runtime/storage/snapshot runtime/storage/state runtime/supervision)
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${folder}/*.cpp)
    if(NOT sources)
      message(FATAL_ERROR "${folder} has no source files; update the list of folders whose code the simulation executes")
    endif()
    list(APPEND executed ${sources})
  endforeach()
  understudy_executable(cluster_hashes_unoptimised SOURCES print_hashes.cpp ${cluster_sources} ${executed}
                        LINK understudy::testkit test_leader_follower_schemas)
  target_compile_options(cluster_hashes_unoptimised PRIVATE -O0 -g0 -UNDEBUG)
  set_target_properties(cluster_hashes_unoptimised PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
  target_link_options(cluster_hashes_unoptimised PRIVATE -Wl,-z,muldefs)
  set_target_properties(cluster_hashes_unoptimised PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  add_test(NAME determinism_in_two_build_types
           COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/compare_hashes.sh $<TARGET_FILE:cluster_hashes> $<TARGET_FILE:cluster_hashes_unoptimised> 20)
  set_tests_properties(determinism_in_two_build_types PROPERTIES LABELS sim TIMEOUT 600)
endif()
