# The library with which users test their services in a simulated cluster, in virtual time.
file(GLOB testkit_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(testkit SOURCES ${testkit_sources}
                   LINK understudy::node understudy::simulator LINK_PRIVATE fmt::fmt)
