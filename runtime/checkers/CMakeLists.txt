# History checkers. The library does not depend on CAF. nlohmann/json is a private dependency that
# no header includes.
file(GLOB_RECURSE checkers_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(checkers SOURCES ${checkers_sources})
