understudy_test(replica_interface_test LABEL sim SOURCES replica_interface_test.cpp partition_boundary_test.cpp
                LINK understudy::testkit understudy::record_counter runtime_test_schemas)
