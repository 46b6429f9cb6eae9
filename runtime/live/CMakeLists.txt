find_package(CURL 7.87 REQUIRED)  # Only for the headers: curl_transport.cpp loads the library at run time.
find_path(BEAST_INCLUDE_DIR boost/beast/http/basic_parser.hpp REQUIRED)  # Only for request_parser.cpp.
file(GLOB_RECURSE live_sources CONFIGURE_DEPENDS *.cpp ${PROJECT_SOURCE_DIR}/runtime/net/*.cpp
     ${PROJECT_SOURCE_DIR}/runtime/posix/*.cpp)
list(FILTER live_sources EXCLUDE REGEX "/runtime/net/(client|dns)/")
list(REMOVE_ITEM live_sources ${core_sources})
if(NOT UNDERSTUDY_VIRTUAL_ADDRESSES)
  list(FILTER live_sources EXCLUDE REGEX "/runtime/live/addresses/")
endif()
understudy_library(live SOURCES ${live_sources} LINK understudy::runtime
                   LINK_PRIVATE CapnProto::kj-http OpenSSL::SSL ${CMAKE_DL_LIBS})
target_include_directories(us_live SYSTEM PRIVATE ${BEAST_INCLUDE_DIR} ${CURL_INCLUDE_DIRS})
if(UNDERSTUDY_VIRTUAL_ADDRESSES)
  target_link_libraries(us_live PRIVATE PkgConfig::NLROUTE)
endif()
