# messages/, runtime/, actors/ and apps/ mirror the source tree, and each of their folders is one test program. system/
# tests real processes, the documentation and the package. bench/ holds the benchmarks, which `make benchmarks` builds.
include(UnderstudyTest)
find_library(HIREDIS_LIBRARY hiredis REQUIRED)
foreach(folder support messages runtime actors apps system swarm fuzz tidy)
  add_subdirectory(${folder})
endforeach()
if(UNDERSTUDY_BENCHMARKS)
  add_subdirectory(bench)
endif()
