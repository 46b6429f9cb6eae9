# The client for programs outside the cluster. Must link neither CAF nor any other library of a node.
file(GLOB client_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(client SOURCES ${client_sources} LINK understudy::core
                   LINK_PRIVATE CapnProto::kj-http tomlplusplus::tomlplusplus)
