understudy_schemas(TARGET crdt_test_schemas FILES merges.capnp)
understudy_test(crdt_test LABEL unit
                SOURCES hybrid_clock_test.cpp entry_test.cpp records_test.cpp request_view_test.cpp convergence_test.cpp
                        cells_test.cpp formats_test.cpp merging_test.cpp merging_convergence_test.cpp counter_convergence_test.cpp
                        expiry_test.cpp
                LINK understudy::crdt crdt_test_schemas)
