# The programs are not in the directory bench, because only the scripts run them.
foreach(program entity_messages parallel_handlers)
  understudy_executable(${program} SOURCES ${program}.cpp LINK understudy::app counter_schemas)
  set_target_properties(${program} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endforeach()
