find_package(PkgConfig REQUIRED)
pkg_check_modules(NLROUTE REQUIRED IMPORTED_TARGET libnl-route-3.0)
find_package(CURL 7.87 REQUIRED)  # Only for the headers: curl_transport.cpp loads the library at run time.
file(GLOB_RECURSE live_sources CONFIGURE_DEPENDS *.cpp ${PROJECT_SOURCE_DIR}/runtime/net/*.cpp
     ${PROJECT_SOURCE_DIR}/runtime/posix/*.cpp)
list(FILTER live_sources EXCLUDE REGEX "/runtime/net/client/")
understudy_library(live SOURCES ${live_sources}
                   LINK understudy::runtime CAF::io
                   LINK_PRIVATE understudy::json fmt::fmt PkgConfig::NLROUTE CapnProto::kj-http OpenSSL::SSL ${CMAKE_DL_LIBS})
