understudy_schemas(TARGET archive_schemas FILES archive.capnp)
understudy_test_program(archive SOURCES archive_main.cpp LINK understudy::app understudy::kv_parts archive_schemas)
set(here ${CMAKE_CURRENT_SOURCE_DIR})
understudy_test_run(frozen_schemas LABEL unit COMMAND ${here}/schemas_test.py)
understudy_test_run(golden_clusters LABEL cluster COST 150
                    COMMAND ${here}/golden_test.py $<TARGET_FILE:archive> $<TARGET_FILE:wrong_clock>)
