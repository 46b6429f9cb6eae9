include(UnderstudyTest)
# Each test folder mirrors one area of the source tree. bench/ holds the benchmarks, which `make
# bench` builds.
file(GLOB areas RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS */CMakeLists.txt)
list(REMOVE_ITEM areas bench/CMakeLists.txt)
if(UNDERSTUDY_TESTS)
  foreach(area IN LISTS areas)
    get_filename_component(folder ${area} DIRECTORY)
    add_subdirectory(${folder})
  endforeach()
endif()
if(UNDERSTUDY_BENCHMARKS)
  add_subdirectory(bench)
endif()
