# Assembles the actors of a node and serves the admin API. The sources in health/ are built into
# understudy::actors.
understudy_schemas(TARGET us_node_schemas FILES cluster_status.capnp backup/backup.capnp dashboard/node_report.capnp)
target_link_libraries(us_node_schemas PUBLIC us_schemas)
file(GLOB node_sources CONFIGURE_DEPENDS *.cpp admin/*.cpp backup/*.cpp dashboard/*.cpp metadata/*.cpp partitions/*.cpp status/*.cpp)
understudy_library(node SOURCES ${node_sources}
                   LINK understudy::actors understudy::json understudy::live understudy::rocks us_node_schemas
                   LINK_PRIVATE fmt::fmt)
target_compile_definitions(us_node PRIVATE UNDERSTUDY_VERSION="${PROJECT_VERSION}"
                           UNDERSTUDY_VERSION_MAJOR=${PROJECT_VERSION_MAJOR}
                           UNDERSTUDY_VERSION_MINOR=${PROJECT_VERSION_MINOR}
                           UNDERSTUDY_VERSION_PATCH=${PROJECT_VERSION_PATCH})

# The dashboard's page is served from the program, with the system's copy of Chart.js (version 3 or 4).
find_file(UNDERSTUDY_CHART_JS NAMES chart.umd.min.js chart.umd.js chart.min.js
          PATH_SUFFIXES share/javascript/chart.js share/nodejs/chart.js/dist PATHS /usr /usr/local
          DOC "The browser bundle of Chart.js (Debian: libjs-chart.js)" REQUIRED)
file(GLOB web_files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS dashboard/web/*)
understudy_embed(TARGET us_node FUNCTION understudy::embedded_web_file FILES ${web_files} ${UNDERSTUDY_CHART_JS})
target_compile_definitions(us_node PRIVATE UNDERSTUDY_CHART_JS="${UNDERSTUDY_CHART_JS}")
