file(GLOB_RECURSE simulation_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(simulator SOURCES ${simulation_sources} LINK understudy::runtime
                   LINK_PRIVATE understudy::xxhash tomlplusplus::tomlplusplus)
