# cmake/folders.txt lists the folders of each library.

# The patterns, and the parts that they share. This code reaches the outside only through ports.
understudy_library(actors APART actors/application LINK understudy::runtime)

# The assembly of a node, and the subsystems that every node runs beside its services.
understudy_schemas(TARGET us_node_schemas
                   FILES admin/dashboard/node_report.capnp admin/http/api.capnp admin/status/cluster_status.capnp
                         entity/status/operator_api.capnp admin/tracing/otlp.capnp cluster/backup/backup.capnp)
set_target_properties(us_node_schemas PROPERTIES UNITY_BUILD ON)
target_link_libraries(us_node_schemas PUBLIC us_schemas)
understudy_library(node LINK understudy::actors understudy::live us_node_schemas)
target_compile_definitions(us_node PRIVATE UNDERSTUDY_VERSION="${PROJECT_VERSION}"
                           UNDERSTUDY_VERSION_MAJOR=${PROJECT_VERSION_MAJOR}
                           UNDERSTUDY_VERSION_MINOR=${PROJECT_VERSION_MINOR}
                           UNDERSTUDY_VERSION_PATCH=${PROJECT_VERSION_PATCH})

# The dashboard's page is served from the program, with the system's copy of Chart.js (version 3 or 4).
if(UNDERSTUDY_CHARTS)
  find_file(UNDERSTUDY_CHART_JS NAMES chart.umd.min.js chart.umd.js chart.min.js
            PATH_SUFFIXES share/javascript/chart.js share/nodejs/chart.js/dist PATHS /usr /usr/local
            DOC "The browser bundle of Chart.js (Debian: libjs-chart.js)")
  if(NOT UNDERSTUDY_CHART_JS)
    message(FATAL_ERROR "Chart.js is missing; set UNDERSTUDY_CHART_JS to its bundle, or build with UNDERSTUDY_CHARTS=OFF")
  endif()
else()
  set(UNDERSTUDY_CHART_JS ${CMAKE_CURRENT_BINARY_DIR}/no_charts.js)
  file(CONFIGURE OUTPUT ${UNDERSTUDY_CHART_JS} CONTENT "// Built with UNDERSTUDY_CHARTS=OFF.\n")
endif()
file(GLOB web_files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS admin/dashboard/web/*)
understudy_embed(TARGET us_node FUNCTION understudy::embedded_web_file FILES ${web_files} ${UNDERSTUDY_CHART_JS})
target_compile_definitions(us_node PRIVATE UNDERSTUDY_CHART_JS="${UNDERSTUDY_CHART_JS}")

# Only guard and balance use these libraries, so they are neither linked into other nodes nor installed.
understudy_library(health_checks LINK understudy::actors understudy::live LINK_PRIVATE CapnProto::kj-http tomlplusplus::tomlplusplus)
understudy_library(hooks LINK understudy::health_checks)
if(UNDERSTUDY_DNS)
  understudy_library(dns LINK understudy::health_checks LINK_PRIVATE understudy::ldns understudy::xxhash CapnProto::kj-async)
endif()

understudy_library(testkit LINK understudy::node understudy::simulator)
add_subdirectory(testkit/lab)
