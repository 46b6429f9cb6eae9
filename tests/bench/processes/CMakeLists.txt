# The program is not in the directory bench, because only scripts run it.
if(UNDERSTUDY_BENCHMARKS)
  understudy_executable(busy_counter SOURCES busy_counter.cpp LINK understudy::app record_counter_schemas)
  set_target_properties(busy_counter PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endif()
