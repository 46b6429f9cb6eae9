# The client for programs outside the cluster. Must not link RocksDB or any library of actors/.
file(GLOB client_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(client SOURCES ${client_sources} LINK understudy::runtime
                   LINK_PRIVATE understudy::json understudy::live CapnProto::kj-http Threads::Threads)
