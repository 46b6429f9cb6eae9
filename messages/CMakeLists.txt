understudy_schemas(TARGET us_schemas FILES frame.capnp link.capnp request.capnp leader_follower.capnp
                   active_passive.capnp status.capnp loss.capnp health.capnp routing.capnp singleton.capnp
                   http.capnp multi_writer.capnp replica_routing.capnp manifest.capnp snapshot.capnp
                   empty.capnp entity.capnp inspection.capnp cluster.capnp schema_catalog.capnp)
find_path(XXHASH_INCLUDE_DIR xxhash.h REQUIRED)
find_library(XXHASH_LIBRARY xxhash REQUIRED)
understudy_library(messages SOURCES flat_copy.cpp frame.cpp memory.cpp wire.cpp LINK us_schemas LINK_PRIVATE ${XXHASH_LIBRARY})
