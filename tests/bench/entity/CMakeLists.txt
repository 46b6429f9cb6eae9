# The program is not in the directory bench, because only report.py runs it.
understudy_executable(parallel_handlers SOURCES parallel_handlers.cpp LINK understudy::app counter_schemas)
set_target_properties(parallel_handlers PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
