# The rules of several writers: pure, so no source here includes CAF.
file(GLOB crdt_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(crdt SOURCES ${crdt_sources} LINK understudy::runtime)
