# Converts Cap'n Proto structs to and from JSON, for the HTTP API and for its clients.
understudy_library(json SOURCES json_decoder.cpp json_document.cpp json_encoder.cpp LINK understudy::runtime)
