file(GLOB_RECURSE runtime_sources CONFIGURE_DEPENDS *.cpp)
list(FILTER runtime_sources EXCLUDE REGEX "/runtime/(live|net|posix|simulation|checkers|storage/rocks|crdt|json)/")
understudy_library(runtime SOURCES ${runtime_sources}
                   LINK understudy::messages CAF::io fmt::fmt
                   LINK_PRIVATE ${XXHASH_LIBRARY} ${LDNS_LIBRARY} OpenSSL::Crypto prometheus-cpp::core
                                tomlplusplus::tomlplusplus)
foreach(folder live simulation checkers storage/rocks crdt json net/client)
  add_subdirectory(${folder})
endforeach()
