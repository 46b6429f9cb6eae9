# Carries Cap'n Proto to the schemas of a parent project, which cannot see the targets that this project has imported.
add_library(us_capnp INTERFACE)
add_library(understudy::capnp ALIAS us_capnp)
target_link_libraries(us_capnp INTERFACE CapnProto::capnp)
target_compile_features(us_capnp INTERFACE cxx_std_20)

understudy_schemas(TARGET us_schemas FILES frame.capnp crash.capnp link.capnp request.capnp leader_follower.capnp
                   active_passive.capnp status.capnp loss.capnp health.capnp
                   http.capnp multi_writer.capnp replica_routing.capnp manifest.capnp snapshot.capnp
                   empty.capnp entity.capnp inspection.capnp cluster.capnp schema_catalog.capnp)
set_target_properties(us_schemas PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
understudy_library(messages LINK us_schemas LINK_PRIVATE understudy::xxhash)
