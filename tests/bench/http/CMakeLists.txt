# The program is not in the directory bench, because only scripts run it.
understudy_executable(open_loop SOURCES open_loop.cpp)
set_target_properties(open_loop PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
