# The sweep that draws everything at random. ctest runs its fixed seeds, and `make swarm` runs fresh ones.
understudy_schemas(TARGET swarm_schemas FILES work.capnp)
set(UNDERSTUDY_GROUP_SIZE 4)
understudy_test(swarm_test LABEL sim FOLDER . COST 60
                LINK understudy::app understudy::testkit understudy::checkers understudy::kv_service
                     understudy::record_counter swarm_schemas)
