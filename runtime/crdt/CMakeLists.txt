# The CRDT merge rules of multi-writer replication. The code is pure logic and must not include CAF.
file(GLOB crdt_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(crdt SOURCES ${crdt_sources} LINK understudy::runtime)
