# The library behind `lab compare`. Applications link the library to compare failover and
# replication patterns with their own service.
understudy_schemas(TARGET us_compare_schemas FILES clients/tracked.capnp real/baselines/etcd.capnp)

# Embed the built-in fault plans and the HTML report's assets in the library, so that programs need
# no data directory at run time.
file(GLOB data_files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS faults/*.toml report/*.html report/*.css report/*.js)
set(cases)
foreach(name IN LISTS data_files)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${name})
  file(READ ${name} text)
  string(APPEND cases "  if (name == \"${name}\") return R\"~~~(${text})~~~\";\n")
endforeach()
set(data_source ${CMAKE_CURRENT_BINARY_DIR}/data_files.cpp)
file(GENERATE OUTPUT ${data_source} CONTENT "#include \"apps/lab/compare/data_files.hpp\"

#include <stdexcept>
#include <string>

namespace understudy::compare {

std::string_view data_file(std::string_view name) {
${cases}  throw std::out_of_range{\"no embedded file is named \" + std::string{name}};
}

}  // namespace understudy::compare
")

file(GLOB_RECURSE compare_sources CONFIGURE_DEPENDS *.cpp)
understudy_library(compare SOURCES ${compare_sources}
                   LINK understudy::testkit understudy::app us_compare_schemas LINK_PRIVATE fmt::fmt)
target_sources(us_compare PRIVATE ${data_source})
