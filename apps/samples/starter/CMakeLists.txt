cmake_minimum_required(VERSION 3.22)
project(shop LANGUAGES CXX)
# For state = "rocksdb", add COMPONENTS rocks here, and link shop with understudy::rocks.
find_package(understudy REQUIRED)

understudy_schemas(TARGET shop_schemas FILES shop.capnp)

add_executable(shop main.cpp)
target_link_libraries(shop PRIVATE understudy::app shop_schemas)
understudy_fast_rebuilds(shop)

add_executable(shop_lab shop_lab.cpp)
target_link_libraries(shop_lab PRIVATE understudy::compare shop_schemas)
understudy_fast_rebuilds(shop_lab <understudy/entity.hpp> <understudy/lab.hpp>)

find_package(GTest REQUIRED)
add_executable(shop_test shop_test.cpp)
target_link_libraries(shop_test PRIVATE understudy::testkit understudy::compare shop_schemas GTest::gtest_main)
understudy_fast_rebuilds(shop_test <understudy/alone.hpp> <understudy/lab.hpp> <understudy/testing.hpp>)
