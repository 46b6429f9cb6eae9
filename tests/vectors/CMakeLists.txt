understudy_schemas(TARGET vectors_test_schemas FILES timeline.capnp)
understudy_test(vectors_test LABEL unit
                SOURCES vectors_test.cpp cases.cpp replica.cpp suites.cpp timeline.cpp timeline_types.cpp
                LINK understudy::crdt vectors_test_schemas)
target_compile_definitions(vectors_test PRIVATE VECTORS_FOLDER="${PROJECT_SOURCE_DIR}/tests/data/vectors")
