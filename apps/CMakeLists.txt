# understudy::main(), with the host that runs its nodes.
understudy_library(app LINK understudy::node)
add_library(understudy::embedded ALIAS us_app)  # Differs from understudy::app only in the installed package.
if(NOT PROJECT_IS_TOP_LEVEL)  # The names of the programs could collide with those of a parent project.
  return()
endif()

foreach(sample auction chat counter embedded orders serials tags throttle workers)
  add_subdirectory(samples/${sample})
endforeach()
add_subdirectory(kv)
add_subdirectory(lab)
if(UNDERSTUDY_DNS)
  add_subdirectory(balance)
endif()
if(UNDERSTUDY_VIRTUAL_ADDRESSES)
  add_subdirectory(guard)
endif()
