file(GLOB raft_harness CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tests/actors/replication/leader_follower/simulated/*.cpp)
list(FILTER raft_harness EXCLUDE REGEX "_test\\.cpp$")
understudy_test(determinism_test LIBC_ALLOCATOR LABEL sim FOLDERS ${CMAKE_CURRENT_SOURCE_DIR} SOURCES ${raft_harness})

# `make sanitize` compares the output of this program in two builds. A golden file of hashes would go stale with every
# change of behaviour.
understudy_test_program(cluster_hashes SOURCES hashes_main.cpp cluster_hashes.cpp ${raft_harness} LINK test_support)
