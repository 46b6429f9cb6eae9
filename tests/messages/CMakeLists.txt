understudy_schemas(TARGET evolution_schemas FILES evolution_old.capnp evolution_new.capnp)
understudy_test(messages_test LABEL unit
                SOURCES ids_test.cpp frame_test.cpp frame_hostile_test.cpp wire_test.cpp wire_hostile_test.cpp
                        handlers_test.cpp evolution_test.cpp memory_test.cpp flat_copy_test.cpp
                LINK understudy::messages evolution_schemas)
