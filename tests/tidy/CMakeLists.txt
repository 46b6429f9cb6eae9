understudy_test(tidy_test LABEL unit
                SOURCES source_tree.cpp code_scan.cpp code_scan_test.cpp include_rules_test.cpp
                        banned_words_test.cpp layout_test.cpp determinism_rules.cpp
                        determinism_rules_test.cpp type_names_test.cpp class_size_test.cpp prose_test.cpp
                ENVIRONMENT "UNDERSTUDY_SOURCE_DIR=${PROJECT_SOURCE_DIR}")

# The compiler flags come from a target that links every library. With garbage collection disabled,
# GCC's peak memory is a measure of the compilation work.
if(NOT UNDERSTUDY_SANITIZE)
  set(header_libraries understudy::runtime)
  foreach(library live simulator checkers actors node app testkit kv_service kv_frontend)
    if(TARGET understudy::${library})
      list(APPEND header_libraries understudy::${library})
    endif()
  endforeach()
  set(folders $<REMOVE_DUPLICATES:$<FILTER:$<TARGET_PROPERTY:header_cost_test,INCLUDE_DIRECTORIES>,EXCLUDE,^/usr/include$>>)
  file(GENERATE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/header_flags CONTENT "-I$<JOIN:${folders},\n-I>\n")
  set(never_free)
  if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
    set(never_free " --param ggc-min-heapsize=100000000")
  endif()
  understudy_test(header_cost_test LABEL unit TIMEOUT 1800
                  SOURCES source_tree.cpp code_scan.cpp header_cost_test.cpp
                  LINK ${header_libraries}
                  ENVIRONMENT "UNDERSTUDY_SOURCE_DIR=${PROJECT_SOURCE_DIR}"
                  "UNDERSTUDY_COMPILER=${CMAKE_CXX_COMPILER} -std=c++20 -fsyntax-only${never_free} @${CMAKE_CURRENT_BINARY_DIR}/header_flags")
endif()
