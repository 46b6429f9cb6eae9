# The program is not in the directory bench, because only report.py and counts.py run it.
understudy_schemas(TARGET actor_calls_schemas FILES actor_calls.capnp)
understudy_executable(actor_calls SOURCES actor_calls.cpp LINK understudy::app actor_calls_schemas)
set_target_properties(actor_calls PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
