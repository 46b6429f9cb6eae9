# The library that implements understudy::main(): the subcommands and the launcher for local
# clusters.
file(GLOB_RECURSE app_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(app SOURCES ${app_sources} LINK understudy::node LINK_PRIVATE fmt::fmt)
add_library(understudy::embedded ALIAS us_app)  # Differs from understudy::app only in the installed package.
