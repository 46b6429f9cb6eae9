file(GLOB_RECURSE actor_sources CONFIGURE_DEPENDS active_passive/*.cpp client/*.cpp dns/*.cpp entity/*.cpp
     leader_follower/*.cpp leader_leader/*.cpp leaderless/*.cpp multi_writer/*.cpp node/health/*.cpp replica/*.cpp router/*.cpp
     singleton/*.cpp stateless/*.cpp)
understudy_library(actors SOURCES ${actor_sources} LINK understudy::runtime understudy::crdt)
add_subdirectory(node)
add_subdirectory(testkit)
