# Fits the compiler jobs to the machine. Limits their number by its memory, and sets two numbers of source files per unit:
# `fastest_group_size` gives the shortest first build, and `test_files_in_memory` is the most that a unit of tests can hold.

include(ProcessorCount)
ProcessorCount(cores)
cmake_host_system_information(RESULT memory_mb QUERY TOTAL_PHYSICAL_MEMORY)
foreach(container_limit /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes)
  if(EXISTS ${container_limit})
    file(STRINGS ${container_limit} bytes REGEX "^[0-9]+$")
    if(bytes)
      math(EXPR megabytes "${bytes} >> 20")
      if(megabytes LESS memory_mb)
        set(memory_mb ${megabytes})
      endif()
    endif()
  endif()
endforeach()

# Sets `result` to the value of `expression`, but to at most `highest` and at least `lowest`.
function(understudy_clamp result expression lowest highest)
  math(EXPR value "${expression}")
  if(value GREATER highest)
    set(value ${highest})
  endif()
  if(value LESS lowest)
    set(value ${lowest})
  endif()
  set(${result} ${value} PARENT_SCOPE)
endfunction()

# The peak memory of GCC 12 for a unit, measured with the largest library. A test file needs as much as three of the product.
set(unit_mb 1400)
set(file_mb 15)
if(CMAKE_BUILD_TYPE STREQUAL Debug OR UNDERSTUDY_SANITIZE)  # A margin for the debug information and the instrumentation.
  set(file_mb 30)
endif()
set(smallest_group 30)

understudy_clamp(jobs "${memory_mb} / (${unit_mb} + ${smallest_group} * ${file_mb})" 1 ${cores})
if(PROJECT_IS_TOP_LEVEL AND CMAKE_GENERATOR MATCHES Ninja)
  list(APPEND CMAKE_JOB_POOLS within_memory=${jobs})
  set(CMAKE_JOB_POOL_COMPILE within_memory)
  set(CMAKE_JOB_POOL_LINK within_memory)
else()  # The user or the parent project chooses the jobs, so expect one for each core.
  set(jobs ${cores})
endif()

# Larger units take less CPU time in total, but each job needs several, or cores are idle at the end. A node has about 600 files.
math(EXPR files_in_memory "(${memory_mb} / ${jobs} - ${unit_mb}) / ${file_mb}")
understudy_clamp(fastest_group_size "600 * 2 / (3 * ${jobs})" ${smallest_group} ${files_in_memory})
math(EXPR test_files_in_memory "${files_in_memory} / 3")
