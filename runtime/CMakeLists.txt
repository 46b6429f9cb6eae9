# cmake/folders.txt lists the folders of each library.

# The outside client links neither CAF nor any other library of a node.
understudy_library(core LINK understudy::messages fmt::fmt Threads::Threads
                   LINK_PRIVATE understudy::xxhash CapnProto::kj-http OpenSSL::SSL tomlplusplus::tomlplusplus
                   simdjson::simdjson ${CMAKE_DL_LIBS})
understudy_library(client LINK understudy::core LINK_PRIVATE CapnProto::kj-http tomlplusplus::tomlplusplus)
if(NOT UNDERSTUDY_NODE)
  return()
endif()

understudy_library(runtime LINK understudy::core CAF::io
                   LINK_PRIVATE understudy::xxhash OpenSSL::Crypto prometheus-cpp::core tomlplusplus::tomlplusplus)
if(UNDERSTUDY_FIRST_TYPE_ID)
  target_compile_definitions(us_runtime PUBLIC UNDERSTUDY_FIRST_TYPE_ID=${UNDERSTUDY_FIRST_TYPE_ID})
endif()

find_package(CURL 7.87 REQUIRED)  # Only for the headers: curl_transport.cpp loads the library at run time.
find_path(BEAST_INCLUDE_DIR boost/beast/http/basic_parser.hpp REQUIRED)  # Only for request_parser.cpp.
understudy_library(live LINK understudy::runtime LINK_PRIVATE CapnProto::kj-http OpenSSL::SSL understudy::backtrace
                   ${CMAKE_DL_LIBS})
# The header is named by its path, because the other headers of GCC's directory would break clang.
target_compile_definitions(us_live PRIVATE UNDERSTUDY_BACKTRACE_HEADER="${UNDERSTUDY_backtrace_HEADER}")
target_include_directories(us_live SYSTEM PRIVATE ${BEAST_INCLUDE_DIR} ${CURL_INCLUDE_DIRS})

# The components, which a program gets by linking them (actors/node/components.hpp). A node has only a weak reference to
# each, so the linker would skip the library without the option --undefined.
if(UNDERSTUDY_VIRTUAL_ADDRESSES)
  understudy_library(addresses LINK understudy::live LINK_PRIVATE PkgConfig::NLROUTE)
  target_link_options(us_addresses INTERFACE LINKER:--undefined=understudy_addresses_component)
endif()
if(UNDERSTUDY_ROCKSDB)
  understudy_library(rocks LINK understudy::runtime LINK_PRIVATE understudy::rocksdb)
  target_link_options(us_rocks INTERFACE LINKER:--undefined=understudy_rocks_component)
endif()

understudy_library(simulator LINK understudy::runtime LINK_PRIVATE understudy::xxhash tomlplusplus::tomlplusplus)
understudy_library(checkers LINK_PRIVATE fmt::fmt)
