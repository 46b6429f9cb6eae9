file(GLOB raft_harness CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tests/actors/replication/leader_follower/simulated/*.cpp)
list(FILTER raft_harness EXCLUDE REGEX "_test\\.cpp$")
understudy_library(cluster_hashes SOURCES cluster_hashes.cpp ${raft_harness} LINK understudy::testkit raft_test_schemas)
understudy_test(determinism_test LIBC_ALLOCATOR LABEL sim SOURCES determinism_test.cpp syscall_counter.cpp
                LINK understudy::cluster_hashes)

# `make sanitize` compares the output of this program in two builds. A golden file of hashes would go stale with every
# change of behaviour.
understudy_test_program(cluster_hashes SOURCES print_hashes.cpp LINK understudy::cluster_hashes)
