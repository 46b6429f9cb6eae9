# The program is not in the directory bench, because only a script runs it.
understudy_executable(counter_lines SOURCES counter_lines.cpp LINK understudy::app counter_schemas)
set_target_properties(counter_lines PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
