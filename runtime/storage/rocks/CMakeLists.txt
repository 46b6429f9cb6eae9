file(GLOB rocks_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(rocks SOURCES ${rocks_sources}
                   LINK understudy::runtime
                   LINK_PRIVATE understudy::rocksdb fmt::fmt)
