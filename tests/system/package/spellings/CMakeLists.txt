cmake_minimum_required(VERSION 3.22)
project(spellings LANGUAGES CXX)
find_package(understudy REQUIRED)
find_package(GTest REQUIRED)

understudy_schemas(TARGET spellings_schemas FILES spellings.capnp)

add_executable(accepted accepted.cpp typed_actor.cpp)
target_link_libraries(accepted PRIVATE understudy::app understudy::testkit spellings_schemas GTest::gmock_main)

add_library(refused OBJECT refused.cpp)
target_link_libraries(refused PRIVATE understudy::app spellings_schemas)
target_compile_options(refused PRIVATE $<$<CXX_COMPILER_ID:Clang>:-ferror-limit=0>)
