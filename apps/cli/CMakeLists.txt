# The library behind understudy::main(): the subcommands and the launcher of local clusters.
file(GLOB_RECURSE app_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(app SOURCES ${app_sources} LINK understudy::node LINK_PRIVATE CapnProto::capnp-json fmt::fmt)
target_compile_definitions(us_app PRIVATE UNDERSTUDY_VERSION="${PROJECT_VERSION}")
