# For users' tests: a cluster of their service under virtual time.
file(GLOB testkit_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(testkit SOURCES ${testkit_sources}
                   LINK understudy::node understudy::simulator LINK_PRIVATE fmt::fmt)
