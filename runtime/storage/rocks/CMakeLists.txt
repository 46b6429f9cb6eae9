find_library(ROCKSDB_LIBRARY rocksdb REQUIRED)
file(GLOB rocks_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(rocks SOURCES ${rocks_sources}
                   LINK understudy::runtime
                   LINK_PRIVATE ${ROCKSDB_LIBRARY} fmt::fmt)
