understudy_benchmark(kv_throughput_bench
  SOURCES throughput_bench.cpp load_series.cpp closed_loop.cpp
  LINK test_support Threads::Threads)
understudy_benchmark(kv_idle_bench
  SOURCES idle_bench.cpp
  LINK test_support Threads::Threads)

# kv_etcd_load runs the same loads against etcd. The target requires gRPC (Debian: libgrpc++-dev,
# libprotobuf-dev and protobuf-compiler-grpc).
find_package(Protobuf QUIET)
find_package(gRPC CONFIG QUIET)
if(NOT Protobuf_FOUND OR NOT TARGET gRPC::grpc++ OR NOT TARGET gRPC::grpc_cpp_plugin)
  message(STATUS "kv_etcd_load is left out: gRPC or protobuf was not found")
  return()
endif()
set(proto ${CMAKE_CURRENT_SOURCE_DIR}/etcd_kv.proto)
set(generated ${CMAKE_BINARY_DIR}/protos)
set(made ${generated}/tests/bench/kv/etcd_kv)
add_custom_command(
  OUTPUT ${made}.pb.cc ${made}.pb.h ${made}.grpc.pb.cc ${made}.grpc.pb.h
  COMMAND ${CMAKE_COMMAND} -E make_directory ${generated}
  COMMAND protobuf::protoc -I${PROJECT_SOURCE_DIR} --cpp_out=${generated} --grpc_out=${generated}
          --plugin=protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin> ${proto}
  DEPENDS ${proto}
  COMMENT "Schema tests/bench/kv/etcd_kv.proto"
  VERBATIM)
add_library(etcd_kv_calls STATIC ${made}.pb.cc ${made}.grpc.pb.cc)
target_include_directories(etcd_kv_calls SYSTEM PUBLIC ${generated})
target_link_libraries(etcd_kv_calls PUBLIC gRPC::grpc++ protobuf::libprotobuf)
# gRPC adds -pthread, which is incompatible with the shared precompiled header. mimalloc is linked
# by name only, because gRPC uses the same linker options as mimalloc and CMake removes duplicate
# options.
understudy_executable(kv_etcd_load LIBC_ALLOCATOR
                      SOURCES etcd_load.cpp load_series.cpp closed_loop.cpp
                      LINK $<TARGET_NAME_IF_EXISTS:mimalloc> etcd_kv_calls OpenSSL::SSL Threads::Threads)
set_target_properties(kv_etcd_load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
