if(TARGET kv AND TARGET guard AND TARGET balance)
  understudy_test(containers_test LABEL net
                  SOURCES containers_test.cpp address_forms_test.cpp pod_fixture.cpp ../support/network_namespaces.cpp
                  LINK understudy::process_cluster)
  target_compile_definitions(containers_test PRIVATE PROGRAM_DIRECTORY="$<TARGET_FILE_DIR:kv>")
  add_dependencies(containers_test kv guard balance)
endif()
