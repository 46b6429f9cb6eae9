# speed.py builds this project against an installation, as a user would.
cmake_minimum_required(VERSION 3.22)
project(race LANGUAGES CXX)
find_package(understudy REQUIRED)
understudy_schemas(TARGET race_schemas FILES race.capnp)
add_executable(race main.cpp)
target_link_libraries(race PRIVATE understudy::app race_schemas)
