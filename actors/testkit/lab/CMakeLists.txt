# The library behind `lab compare`. Applications link the library to compare failover and
# replication patterns with their own service.
understudy_schemas(TARGET us_compare_schemas FILES clients/tracked.capnp)
understudy_library(compare LINK understudy::testkit us_compare_schemas)

# The built-in fault plans and the assets of the HTML report.
file(GLOB data_files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS faults/*.toml report/*.html report/*.css report/*.js)
understudy_embed(TARGET us_compare FUNCTION understudy::compare::data_file FILES ${data_files})
