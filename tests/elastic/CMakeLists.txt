file(GLOB simulated_tests RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cpp)
understudy_test(elastic_test LABEL sim SOURCES ${simulated_tests} LINK understudy::testkit understudy::checkers understudy::record_counter courier_schemas)

file(GLOB process_tests RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS cluster/*.cpp)
if(TARGET kv AND process_tests)
  find_library(HIREDIS_LIBRARY hiredis REQUIRED)
  understudy_test(elastic_cluster_test LABEL cluster SOURCES ${process_tests} ../app/program.cpp
                  LINK understudy::process_cluster understudy::app ${HIREDIS_LIBRARY} Threads::Threads)
  target_compile_definitions(elastic_cluster_test PRIVATE KV_PROGRAM="$<TARGET_FILE:kv>"
                             WRONG_CLOCK="$<TARGET_FILE:wrong_clock>")
  add_dependencies(elastic_cluster_test kv wrong_clock)
endif()
