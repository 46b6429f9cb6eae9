# These two libraries are preloaded into programs. They are never instrumented, because they are called before the
# sanitizer runtime is initialized.
add_library(wrong_clock MODULE preloaded_clock.cpp)
add_library(failing_files MODULE failing_files.cpp)
target_link_libraries(failing_files PRIVATE ${CMAKE_DL_LIBS})
understudy_warnings(wrong_clock)
understudy_warnings(failing_files)
set_target_properties(wrong_clock failing_files PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests LINK_OPTIONS "")

# Small services with record-level handlers, which many tests run.
foreach(name record_counter record_tags)
  understudy_schemas(TARGET ${name}_schemas FILES ${name}.capnp)
  understudy_library(${name} SOURCES ${name}.cpp LINK understudy::runtime ${name}_schemas)
endforeach()

# A node whose clock and executor a test drives by hand.
understudy_library(manual_node SOURCES manual_node.cpp LINK understudy::runtime)

# Starts programs, and the nodes of a cluster as processes.
understudy_library(processes SOURCES process_cluster.cpp program.cpp LINK understudy::app ${HIREDIS_LIBRARY} Threads::Threads)
