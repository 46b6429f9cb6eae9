# Converts Cap'n Proto structs to and from JSON, for the HTTP API and for its clients.
understudy_library(json SOURCES json.cpp json_diagnostics.cpp LINK understudy::runtime LINK_PRIVATE CapnProto::capnp-json)
