# Assembles the actors of a node and serves the admin API. The sources in health/ are built into
# understudy::actors.
understudy_schemas(TARGET us_node_schemas FILES cluster_status.capnp backup/backup.capnp)
target_link_libraries(us_node_schemas PUBLIC us_schemas)
file(GLOB node_sources CONFIGURE_DEPENDS *.cpp admin/*.cpp backup/*.cpp partitions/*.cpp status/*.cpp)
understudy_library(node SOURCES ${node_sources}
                   LINK understudy::actors understudy::json understudy::live understudy::rocks us_node_schemas
                   LINK_PRIVATE CapnProto::capnp-json fmt::fmt)
target_compile_definitions(us_node PRIVATE UNDERSTUDY_VERSION="${PROJECT_VERSION}"
                           UNDERSTUDY_VERSION_MAJOR=${PROJECT_VERSION_MAJOR}
                           UNDERSTUDY_VERSION_MINOR=${PROJECT_VERSION_MINOR}
                           UNDERSTUDY_VERSION_PATCH=${PROJECT_VERSION_PATCH})
