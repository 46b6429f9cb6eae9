# These two libraries are preloaded into programs. They are never instrumented, because they are called before the
# sanitizer runtime is initialized.
add_library(wrong_clock MODULE preload/preloaded_clock.cpp)
add_library(failing_files MODULE preload/failing_files.cpp)
target_link_libraries(failing_files PRIVATE ${CMAKE_DL_LIBS})
target_compile_options(failing_files PRIVATE -U_FORTIFY_SOURCE)  # glibc would define pread() in its header.
understudy_warnings(wrong_clock)
understudy_warnings(failing_files)
set_target_properties(wrong_clock failing_files PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests LINK_OPTIONS "")

# What the test programs share: small services, nodes that a test drives by hand, and clusters of processes.
find_library(HIREDIS_LIBRARY hiredis REQUIRED)
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
list(FILTER sources EXCLUDE REGEX "_main\\.cpp$")
understudy_groups(test_support ${UNDERSTUDY_GROUP_SIZE} groups ${sources})
add_library(test_support STATIC ${groups})
target_link_libraries(test_support PUBLIC understudy::app understudy::checkers understudy::kv_parts understudy::testkit test_schemas
                                          understudy::addresses understudy::rocks GTest::gmock ${HIREDIS_LIBRARY})

add_library(test_main STATIC test_main.cpp)
target_link_libraries(test_main PUBLIC test_support)

foreach(library test_support test_main)
  understudy_compile_options(${library})
  understudy_use_precompiled(${library} us_precompiled_for_tests)
  target_compile_options(${library} PRIVATE ${test_compile_options})
endforeach()
