find_package(SQLite3 REQUIRED)
find_path(RAPIDJSON_INCLUDE_DIR rapidjson/document.h REQUIRED)

understudy_schemas(TARGET features_schemas FILES features.capnp)
understudy_executable(feature_nodes SOURCES feature_nodes.cpp LINK understudy::app features_schemas)
understudy_executable(feature_peers SOURCES feature_peers.cpp LINK understudy::client features_schemas SQLite::SQLite3)
target_include_directories(feature_peers SYSTEM PRIVATE ${RAPIDJSON_INCLUDE_DIR})

# The programs are not in the directory bench, because only measure.py runs them.
set_target_properties(feature_nodes feature_peers PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
