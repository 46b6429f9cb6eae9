# The code that both a node and the outside client need. This library must not depend on CAF.
set(core_sources
    mutants.cpp config/endpoint.cpp config/timing.cpp config/toml_file.cpp config/toml_reader.cpp config/variables.cpp
    entity/call_transport.cpp entity/invocation.cpp net/http/client_credentials.cpp net/http/kj_support.cpp
    net/http/message.cpp net/http/tls_stream.cpp net/tls/pem.cpp net/tls/tls_channel.cpp net/tls/tls_credentials.cpp
    ports/ip_prefix.cpp posix/posix_error.cpp posix/socket.cpp service/key_set.cpp service/partition.cpp
    service/principal.cpp service/read_policy.cpp service/receiver_info.cpp service/record.cpp
    service/record_kinds.cpp service/request_budget.cpp users/user_table.cpp)
list(TRANSFORM core_sources PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
file(GLOB json_sources CONFIGURE_DEPENDS json/*.cpp)
understudy_library(core SOURCES ${core_sources} ${json_sources} LINK understudy::messages fmt::fmt Threads::Threads
                   LINK_PRIVATE understudy::xxhash CapnProto::kj-http OpenSSL::SSL tomlplusplus::tomlplusplus)
add_subdirectory(net/client)
if(NOT UNDERSTUDY_NODE)
  return()
endif()

file(GLOB_RECURSE runtime_sources CONFIGURE_DEPENDS *.cpp)
list(FILTER runtime_sources EXCLUDE REGEX "/runtime/(live|net|posix|simulation|checkers|storage/rocks|crdt|json|dns)/")
list(REMOVE_ITEM runtime_sources ${core_sources})
understudy_library(runtime SOURCES ${runtime_sources} LINK understudy::core CAF::io
                   LINK_PRIVATE understudy::xxhash OpenSSL::Crypto prometheus-cpp::core tomlplusplus::tomlplusplus)
foreach(part ROCKSDB DNS VIRTUAL_ADDRESSES)
  if(NOT UNDERSTUDY_${part})
    target_compile_definitions(us_runtime PUBLIC UNDERSTUDY_WITHOUT_${part})
  endif()
endforeach()
if(UNDERSTUDY_FIRST_TYPE_ID)
  target_compile_definitions(us_runtime PUBLIC UNDERSTUDY_FIRST_TYPE_ID=${UNDERSTUDY_FIRST_TYPE_ID})
endif()

foreach(folder live simulation checkers crdt)
  add_subdirectory(${folder})
endforeach()
if(UNDERSTUDY_ROCKSDB)
  add_subdirectory(storage/rocks)
endif()
